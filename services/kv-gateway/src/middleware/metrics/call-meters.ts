import type { Labels } from "@quorate/service";
import { rpcSchemaOf, type RpcSchema } from "@quorate/wire";
import { CallMeter, type CallMeterDependencies } from "./call-meter";
import { MessageMeter, type MessageCounters } from "./message-meter";

/** The names of go-grpc-prometheus, which etcd's dashboards and alerts use. */
const RPC_NAMES = { prefix: "grpc_server", codeLabel: "grpc_code", showsAllCodes: true };
const NATS_NAMES = { prefix: "quorate_nats", codeLabel: "code", showsAllCodes: false };

/** The meters of a gateway, one for each method. HTTP/JSON calls count as gRPC calls, because etcd's JSON gateway makes gRPC calls. */
export class CallMeters {
  readonly #rpcs = new Map<string, CallMeter>();
  readonly #bytes: Pick<MessageCounters, "receivedBytes" | "sentBytes">;

  constructor(private readonly dependencies: CallMeterDependencies) {
    const { registry } = dependencies;
    this.#bytes = {
      receivedBytes: registry.counter(
        "etcd_network_client_grpc_received_bytes_total",
        "Bytes of the messages from clients, over gRPC and HTTP/JSON.",
      ),
      sentBytes: registry.counter(
        "etcd_network_client_grpc_sent_bytes_total",
        "Bytes of the messages to clients, over gRPC and HTTP/JSON.",
      ),
    };
  }

  /** @param name `etcdserverpb.KV/Range` */
  ofRpc(name: string): CallMeter {
    let meter = this.#rpcs.get(name);
    if (meter === undefined) {
      meter = new CallMeter(RPC_NAMES, labelsOf(name), this.dependencies);
      this.#rpcs.set(name, meter);
    }
    return meter;
  }

  /** Call it only once for each method. @param name `etcdserverpb.KV/Range` */
  messagesOf(name: string): MessageMeter {
    const { registry } = this.dependencies;
    const labels = labelsOf(name);
    return new MessageMeter({
      ...this.#bytes,
      received: registry.counter("grpc_server_msg_received_total", "Messages from clients.", labels),
      sent: registry.counter("grpc_server_msg_sent_total", "Messages to clients.", labels),
    });
  }

  /** Call it only once for each method: it makes a new meter. */
  ofNats(service: string, method: string): CallMeter {
    return new CallMeter(NATS_NAMES, { service, method }, this.dependencies);
  }
}

function labelsOf(name: string): Labels {
  const [service = "", method = ""] = name.split("/");
  return { grpc_type: typeOf(rpcSchemaOf(name)), grpc_service: service, grpc_method: method };
}

function typeOf({ requestStream, responseStream }: RpcSchema): string {
  if (!responseStream) return requestStream ? "client_stream" : "unary";
  return requestStream ? "bidi_stream" : "server_stream";
}
