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

/** The gRPC status codes after which it is unknown whether a write has taken effect. */
const UNKNOWN_OUTCOME_CODES: ReadonlySet<number> = new Set([
  GrpcCode.CANCELLED,
  GrpcCode.UNKNOWN,
  GrpcCode.DEADLINE_EXCEEDED,
  GrpcCode.INTERNAL,
  GrpcCode.UNAVAILABLE,
]);
/** The gRPC status codes after which the next call goes to another endpoint. */
const FAILOVER_CODES: ReadonlySet<number> = new Set([GrpcCode.UNAVAILABLE, GrpcCode.DEADLINE_EXCEEDED]);

const LEADER_NOT_IN_ENDPOINTS_MESSAGE =
  "none of --endpoints is the leader's: name all members, as `quorate members` lists them";

/**
 * The result of a gRPC call. `wasNotSent` is true if the server has certainly not processed the call, so that
 * even a write may be retried.
 */
type CallResult = BatchCallResult & { readonly wasNotSent?: boolean };

/**
 * A transport that lets the client library use gRPC endpoints. The library addresses its requests to NATS
 * subjects, and this class translates them to gRPC calls.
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
    const operationName = operationForSubject(operation);
    if (operationName === undefined) {
      return toRequestResult(
        failedCallResult(
          GrpcCode.UNIMPLEMENTED,
          `${operation} is only served by a broker: give --nats-url`,
          false,
        ),
      );
    }
    const grpcPath = grpcPathOf(operationName);
    const result = await this.#call(grpcPath, payload, options);
    const mustFindLeader = operation === "maintenance.moveleader" && isNotLeader(result);
    return toRequestResult(mustFindLeader ? await this.#callLeader(grpcPath, payload, options) : result);
  }

  async #call(
    grpcPath: string,
    request: Uint8Array,
    options: CallOptions,
    mayRetry = true,
  ): Promise<CallResult> {
    let connection: GrpcConnection;
    try {
      connection = await this.pool.connection();
    } catch (error) {
      return failedCallResult(GrpcCode.UNAVAILABLE, messageOf(error), false);
    }
    const result = await this.#callOnConnection(connection, grpcPath, request, options);
    if (!result.ok && FAILOVER_CODES.has(result.code)) this.pool.failOver(connection);
    return result.wasNotSent === true && mayRetry
      ? await this.#call(grpcPath, request, options, false)
      : result;
  }

  /**
   * Sends a call to each endpoint in turn, until the leader accepts it. etcd's members accept some requests,
   * such as MoveLeader, only if they are the leader.
   */
  async #callLeader(grpcPath: string, request: Uint8Array, options: CallOptions): Promise<CallResult> {
    for (const address of this.pool.addresses) {
      const connection = await this.pool.open(address).catch(() => undefined);
      if (connection === undefined) continue;
      using ownedConnection = connection;
      const result = await this.#callOnConnection(ownedConnection, grpcPath, request, options);
      if (!isNotLeader(result)) return result;
    }
    return {
      ...failedCallResult(GrpcCode.FAILED_PRECONDITION, LEADER_NOT_IN_ENDPOINTS_MESSAGE, false),
      name: "not-leader",
    };
  }

  #callOnConnection(
    connection: GrpcConnection,
    grpcPath: string,
    request: Uint8Array,
    options: CallOptions,
  ): Promise<CallResult> {
    return new Promise((resolve) => {
      connection.call(grpcPath, request, options, (status, bytes) => {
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
  // A call that ends with status OK but without a message counts as a success with an empty response.
  if (code === 0) return { ok: true, bytes: bytes ?? EMPTY_BYTES };
  return {
    ...failedCallResult(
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

function failedCallResult(
  code: number,
  message: string,
  unknownOutcome: boolean,
): BatchCallResult & { ok: false } {
  return { ok: false, code, message, unknownOutcome };
}

/** Converts a gRPC result to the form in which a gateway would send it through a broker. */
function toRequestResult(result: BatchCallResult): RequestResult {
  if (result.ok) return { kind: "answer", payload: result.bytes, headers: undefined };
  return { kind: "answer", payload: EMPTY_BYTES, headers: serviceErrorHeaders(result) };
}
