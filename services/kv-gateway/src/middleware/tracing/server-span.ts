import { GrpcCode } from "@quorate/grpc";
import { decodeHeaderRevision, findOperation, tryDecode } from "@quorate/protocol";
import { guardTelemetry, type Span, type TraceContext } from "@quorate/telemetry";
import type { CallContext, CallTrace, WatchableRanges } from "../../call/api-method";
import type { ClientOrigin } from "../../call/client-origin";
import {
  grpcStatusOf,
  toClientStatus,
  type FailureCode,
  type RequestFailure,
} from "../../call/request-failure";
import type { CallOutcome } from "../../call/routed-call";
import type { AuditedRequest } from "../audit/audit-entry";
import { DESCRIBED_OPERATIONS } from "../audit/described-operations";
import { formatAuditedKey } from "../audit/key-text";

export interface TracingOptions {
  /** The name of the cluster. */
  readonly cluster: string;
  /** If true, a span records the key of its request. */
  readonly traceKeys: boolean;
}

export interface TracedOperation {
  /** The full name of the method, such as `etcdserverpb.KV/Put`. */
  readonly method: string;
  /** The name of the span, such as `kv.put`. */
  readonly name: string;
}

/**
 * The failure codes of requests that were refused because they are too expensive to decode. Tracing must not
 * decode such a request either.
 */
const TOO_COSTLY_TO_DECODE: ReadonlySet<FailureCode> = new Set(["too-many-operations", "message-too-large"]);

/**
 * The span of one sampled request. Its attributes follow OpenTelemetry's conventions for RPC and databases.
 * The span records only the code of a failure, because the failure's text may quote a key or a value. No
 * method of this class throws.
 */
export class ServerSpan implements CallTrace {
  readonly context: TraceContext;
  readonly name: string;
  readonly #isGrpc: boolean;
  #isEnded = false;

  constructor(
    private readonly span: Span,
    private readonly operation: TracedOperation,
    { client, caller }: CallContext,
    private readonly options: TracingOptions,
  ) {
    this.context = span.context;
    this.name = operation.name;
    this.#isGrpc = client?.protocol === "grpc";
    this.#setAttribute("db.system.name", "quorate");
    this.#setAttribute("db.namespace", options.cluster);
    this.#setAttribute("db.operation.name", operation.name);
    this.#setAttribute("rpc.method", operation.method);
    this.#setAttribute("user.name", caller?.user);
    if (client !== undefined) this.#describeClient(client);
  }

  /** Records the user, once the caller has been identified. */
  identified(user: string): void {
    this.#setAttribute("user.name", user);
  }

  /** Records the request's key in the span, if `traceKeys` is set. */
  received(request: Uint8Array): void {
    if (!this.options.traceKeys) return;
    const { keys, details } = this.#describe(request) ?? {};
    const isLockOrElection = findOperation(this.operation.method)?.permission === "recipe";
    this.#setAttribute("quorate.key", isLockOrElection ? details?.["name"] : keys?.[0]?.key);
  }

  describeWatch(key: Uint8Array, watchable: WatchableRanges | undefined): void {
    guardTelemetry("tracing", () => {
      this.#setAttribute("user.name", watchable?.user());
      if (this.options.traceKeys) this.#setAttribute("quorate.key", formatAuditedKey(key).text);
    });
  }

  endWithOutcome(request: Uint8Array, outcome: CallOutcome): void {
    if (outcome.kind === "ok" || !TOO_COSTLY_TO_DECODE.has(outcome.failure.code)) this.received(request);
    if (outcome.kind === "failed") return this.end(outcome.failure);
    const { kind, hasHeader } = DESCRIBED_OPERATIONS[this.operation.method]!;
    // Record the user name only for a successful login. In a failed login, the name may be a password that
    // was typed into the wrong field.
    if (kind === "login") this.#setAttribute("user.name", this.#describe(request)?.details?.["name"]);
    this.end(
      undefined,
      hasHeader === true ? guardTelemetry("tracing", () => decodeHeaderRevision(outcome.bytes)) : 0,
    );
  }

  end(failure?: RequestFailure, revision?: number): void {
    this.#setAttribute("quorate.revision", revision);
    if (failure === undefined) return this.#finish("OK");
    if (failure.unknownOutcome) this.#setAttribute("quorate.outcome", "unknown");
    const { code } = (this.#isGrpc ? grpcStatusOf : toClientStatus)(failure);
    this.#finish(Object.entries(GrpcCode).find(([, each]) => each === code)?.[0], failure.code);
  }

  endAsAbandoned(): void {
    this.#finish("CANCELLED", "caller-left");
  }

  #finish(status: string | undefined, errorCode?: string): void {
    if (this.#isEnded) return;
    this.#setAttribute("rpc.status_code", status);
    if (errorCode !== undefined) {
      this.#setAttribute("db.response.status_code", status);
      this.span.fail(errorCode);
    }
    this.#isEnded = true;
    this.span.end();
  }

  #describe(request: Uint8Array): AuditedRequest | undefined {
    const { describe } = DESCRIBED_OPERATIONS[this.operation.method]!;
    return guardTelemetry("tracing", () => tryDecode((bytes) => describe?.(bytes, undefined), request));
  }

  #describeClient({ protocol, address, service }: ClientOrigin): void {
    this.#setAttribute("rpc.system.name", protocol);
    this.#setAttribute("client.service.name", service);
    if (protocol === "nats") return; // the broker doesn't reveal the IP addresses of its clients
    const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
    this.#setAttribute("client.address", host);
    this.#setAttribute("client.port", Number(port ?? 0));
  }

  /** Sets an attribute, unless its value is an empty string or 0, which mean that it is unknown. */
  #setAttribute(name: string, value: string | number | undefined): void {
    if (value && !this.#isEnded) this.span.setAttribute(name, value);
  }
}
