import type { Outcome, StoreRequest } from "../checkers/history";
import { CallError, EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { NatsCaller } from "../../harness/nats-caller";
import { decodeStoreResponse, encodeStoreRequest, type StoreMethod } from "./store-messages";

/** A client for the requests of histories. Its calls never throw: the outcome includes errors. */
export interface StoreClient extends AsyncDisposable {
  call(request: StoreRequest): Promise<Outcome>;
}

/** gRPC codes for a request that the store has examined and refused. */
const DEFINITE_CODES = [3, 5, 9, 11];
/** Definite refusals with a code that can also mean an unknown outcome. */
const DEFINITE_TEXTS = ["etcdserver: mvcc: database space exceeded"];

const PATHS: Readonly<Record<StoreMethod, string>> = {
  range: etcdMethods.range.path,
  put: etcdMethods.put.path,
  "delete-range": etcdMethods.deleteRange.path,
  txn: etcdMethods.txn.path,
  "lease-grant": etcdMethods.leaseGrant.path,
  "lease-revoke": etcdMethods.leaseRevoke.path,
};

const SUBJECTS: Readonly<Record<StoreMethod, string>> = {
  range: "kv.range",
  put: "kv.put",
  "delete-range": "kv.deleterange",
  txn: "kv.txn",
  "lease-grant": "lease.grant",
  "lease-revoke": "lease.revoke",
};

/** Calls the gRPC API of a gateway. */
export class GrpcStoreClient implements StoreClient {
  readonly #client: EtcdClient;

  /**
   * @param options.address The gateway, as host:port.
   * @param options.timeoutMs The time after which the outcome of a call is unknown.
   */
  constructor(options: { readonly address: string; readonly timeoutMs: number }) {
    this.#client = new EtcdClient({ address: options.address, deadlineMs: options.timeoutMs });
  }

  async call(request: StoreRequest): Promise<Outcome> {
    const { method, bytes } = encodeStoreRequest(request);
    try {
      return decodeStoreResponse(request, await this.#client.callWithBytes(PATHS[method], bytes));
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      return failedOutcome(error.code, error.text);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#client.close();
  }
}

/** Calls the NATS API, which all gateways share. */
export class NatsStoreClient implements StoreClient {
  private constructor(
    private readonly options: { readonly cluster: string; readonly timeoutMs: number },
    private readonly caller: NatsCaller,
  ) {}

  /**
   * @param options.url The URL of the broker.
   * @param options.timeoutMs The time after which the outcome of a call is unknown.
   */
  static async connect(options: {
    readonly url: string;
    readonly cluster: string;
    readonly timeoutMs: number;
  }): Promise<NatsStoreClient> {
    return new NatsStoreClient(options, await NatsCaller.connect(options.url));
  }

  async call(request: StoreRequest): Promise<Outcome> {
    const { cluster, timeoutMs } = this.options;
    const { method, bytes } = encodeStoreRequest(request);
    const subject = `quorate.${cluster}.${SUBJECTS[method]}`;
    try {
      const response = await this.caller.request(subject, { data: bytes }, timeoutMs);
      if (response.errorCode !== 0) return failedOutcome(response.errorCode, response.errorText);
      return decodeStoreResponse(request, response.data);
    } catch (error) {
      // The broker has reported a timeout or a lost connection. The request may have arrived.
      if ((error as Error).name !== "NatsError") throw error;
      return { kind: "unknown", code: (error as Error).message };
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.caller[Symbol.asyncDispose]();
  }
}

function failedOutcome(code: number, text: string): Outcome {
  const isDefinite = DEFINITE_CODES.includes(code) || DEFINITE_TEXTS.includes(text);
  return { kind: isDefinite ? "refused" : "unknown", code: `${code} ${text}` };
}
