import { EMPTY_BYTES, messageOf } from "@quorate/base";
import type { EndpointConnection, RequestLogin } from "@quorate/client/internal";
import { type RequestOptions, type RequestResult, serviceErrorHeaders } from "@quorate/transport";
import { type CallOptions, type GrpcConnection, type GrpcStatus, GrpcCode } from "@quorate/grpc";
import {
  decodeBatchRequest,
  encodeBatchResponse,
  type BatchCallResult,
  failureNameForText,
  grpcPathOf,
  batchOperation,
  operationForSubject,
} from "@quorate/protocol";
import type { EndpointPool } from "./endpoint-pool";
import { EndpointWatch, type EndpointWatchListener } from "./endpoint-watch";

/** After these codes, a write may have taken effect. */
const UNKNOWN_OUTCOME_CODES: ReadonlySet<number> = new Set([
  GrpcCode.CANCELLED,
  GrpcCode.UNKNOWN,
  GrpcCode.DEADLINE_EXCEEDED,
  GrpcCode.INTERNAL,
  GrpcCode.UNAVAILABLE,
]);
/** After these codes, the next call goes to another address. */
const FAILOVER_CODES: ReadonlySet<number> = new Set([GrpcCode.UNAVAILABLE, GrpcCode.DEADLINE_EXCEEDED]);

const LEADER_NOT_NAMED =
  "none of --endpoints is the leader's: name all members, as `quorate members` lists them";

type CallResult = BatchCallResult & { readonly wasNotSent?: boolean };

/**
 * A transport for the client library that sends its requests, which are addressed to NATS subjects, as gRPC
 * calls to a client address.
 */
export class EndpointTransport implements EndpointConnection {
  /** The encoded bytes of the last response, for `-w protobuf`. */
  lastResponse: Uint8Array = EMPTY_BYTES;

  constructor(private readonly pool: EndpointPool) {}

  request(
    subject: string,
    payload: Uint8Array,
    { timeoutMs, headers }: RequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    const operation = subject.split(".").slice(2).join(".");
    const options = { timeoutMs, token: headers?.["Authorization"] };
    void this.#dispatch(operation, payload, options).then(callback);
  }

  openWatch(listener: EndpointWatchListener, login?: RequestLogin): EndpointWatch {
    return new EndpointWatch(listener, this.pool, login);
  }

  async #dispatch(operation: string, payload: Uint8Array, options: CallOptions): Promise<RequestResult> {
    if (operation === "kv.batch") {
      const calls = decodeBatchRequest(payload).map(({ kind, bytes }) =>
        this.#call(grpcPathOf(batchOperation(kind)), bytes, options),
      );
      const bytes = encodeBatchResponse(await Promise.all(calls));
      return { kind: "answer", payload: bytes, headers: undefined };
    }
    const name = operationForSubject(operation);
    if (name === undefined) {
      return toRequestResult(
        failed(GrpcCode.UNIMPLEMENTED, `${operation} is only served by a broker: give --nats-url`, false),
      );
    }
    const path = grpcPathOf(name);
    const result = await this.#call(path, payload, options);
    const mustFindLeader = operation === "maintenance.moveleader" && isNotLeader(result);
    return toRequestResult(mustFindLeader ? await this.#callLeader(path, payload, options) : result);
  }

  async #call(path: string, request: Uint8Array, options: CallOptions, mayRetry = true): Promise<CallResult> {
    let connection: GrpcConnection;
    try {
      connection = await this.pool.connection();
    } catch (error) {
      return failed(GrpcCode.UNAVAILABLE, messageOf(error), false);
    }
    const result = await this.#callAt(connection, path, request, options);
    if (!result.ok && FAILOVER_CODES.has(result.code)) this.pool.failOver(connection);
    return result.wasNotSent === true && mayRetry ? await this.#call(path, request, options, false) : result;
  }

  /**
   * Tries each address until the leader accepts the call. etcd's members accept some requests only if they
   * are the leader.
   */
  async #callLeader(path: string, request: Uint8Array, options: CallOptions): Promise<CallResult> {
    for (const address of this.pool.addresses) {
      const connection = await this.pool.open(address).catch(() => undefined);
      if (connection === undefined) continue;
      using opened = connection;
      const result = await this.#callAt(opened, path, request, options);
      if (!isNotLeader(result)) return result;
    }
    return { ...failed(GrpcCode.FAILED_PRECONDITION, LEADER_NOT_NAMED, false), name: "not-leader" };
  }

  #callAt(
    connection: GrpcConnection,
    path: string,
    request: Uint8Array,
    options: CallOptions,
  ): Promise<CallResult> {
    return new Promise((resolve) => {
      connection.call(path, request, options, (status, bytes) => {
        this.lastResponse = bytes ?? EMPTY_BYTES;
        resolve(toCallResult(status, bytes));
      });
    });
  }
}

function toCallResult(
  {
    code,
    message,
    name = failureNameForText(message),
    details,
    wasNotSent = false,
    gotResponse = false,
  }: GrpcStatus,
  bytes: Uint8Array | undefined,
): CallResult {
  // A stream that ends without a response is a success without content.
  if (code === 0) return { ok: true, bytes: bytes ?? EMPTY_BYTES };
  return {
    ...failed(
      code,
      message,
      (UNKNOWN_OUTCOME_CODES.has(code) || gotResponse) && !wasNotSent && name !== "no-leader",
    ),
    name,
    details,
    wasNotSent,
  };
}

function isNotLeader(result: CallResult): boolean {
  return !result.ok && result.name === "not-leader";
}

function failed(code: number, message: string, unknownOutcome: boolean): BatchCallResult & { ok: false } {
  return { ok: false, code, message, unknownOutcome };
}

/** Converts a gRPC result to the form in which a gateway would send it through a broker. */
function toRequestResult(result: BatchCallResult): RequestResult {
  if (result.ok) return { kind: "answer", payload: result.bytes, headers: undefined };
  return { kind: "answer", payload: EMPTY_BYTES, headers: serviceErrorHeaders(result) };
}
