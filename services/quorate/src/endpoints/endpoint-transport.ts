import { EMPTY_BYTES, messageOf } from "@quorate/base";
import type { EndpointConnection, RequestLogin } from "@quorate/client/internal";
import { type RequestOptions, type RequestResult, serviceErrorHeaders } from "@quorate/transport";
import { type CallOptions, type GrpcConnection, type GrpcStatus, GrpcCode } from "@quorate/grpc";
import {
  decodeBatchRequest,
  encodeBatchResponse,
  type BatchAnswer,
  failureWithText,
  grpcPathOf,
  batchOperation,
  operationAt,
} from "@quorate/protocol";
import type { EndpointPool } from "./endpoint-pool";
import { EndpointWatch, type EndpointWatchListener } from "./endpoint-watch";

/** After these codes, a write may have taken effect. */
const UNSURE: ReadonlySet<number> = new Set([
  GrpcCode.CANCELLED,
  GrpcCode.UNKNOWN,
  GrpcCode.DEADLINE_EXCEEDED,
  GrpcCode.INTERNAL,
  GrpcCode.UNAVAILABLE,
]);
/** After these codes, the next call goes to another address. */
const TRY_ELSEWHERE: ReadonlySet<number> = new Set([GrpcCode.UNAVAILABLE, GrpcCode.DEADLINE_EXCEEDED]);

const LEADER_NOT_NAMED =
  "none of --endpoints is the leader's: name all members, as `quorate members` lists them";

type Answer = BatchAnswer & { readonly wasNotSent?: boolean };

/** Answers the requests of a client, which are made for a broker, by gRPC calls to a client address. */
export class EndpointTransport implements EndpointConnection {
  /** The bytes of the response that the client has got last, for `-w protobuf`. */
  lastAnswer: Uint8Array = EMPTY_BYTES;

  constructor(private readonly pool: EndpointPool) {}

  request(
    subject: string,
    payload: Uint8Array,
    { timeoutMs, headers }: RequestOptions,
    callback: (result: RequestResult) => void,
  ): void {
    const operation = subject.split(".").slice(2).join(".");
    const options = { timeoutMs, token: headers?.["Authorization"] };
    void this.#answer(operation, payload, options).then(callback);
  }

  openWatch(listener: EndpointWatchListener, login?: RequestLogin): EndpointWatch {
    return new EndpointWatch(listener, this.pool, login);
  }

  async #answer(operation: string, payload: Uint8Array, options: CallOptions): Promise<RequestResult> {
    if (operation === "kv.batch") {
      const calls = decodeBatchRequest(payload).map(({ kind, bytes }) =>
        this.#call(grpcPathOf(batchOperation(kind)), bytes, options),
      );
      const bytes = encodeBatchResponse(await Promise.all(calls));
      return { kind: "answer", payload: bytes, headers: undefined };
    }
    const name = operationAt(operation);
    if (name === undefined) {
      return resultOf(
        failed(GrpcCode.UNIMPLEMENTED, `${operation} is only served by a broker: give --nats-url`, false),
      );
    }
    const path = grpcPathOf(name);
    const answer = await this.#call(path, payload, options);
    const mustFindLeader = operation === "maintenance.moveleader" && isNotLeader(answer);
    return resultOf(mustFindLeader ? await this.#callLeader(path, payload, options) : answer);
  }

  async #call(path: string, request: Uint8Array, options: CallOptions, mayRepeat = true): Promise<Answer> {
    let connection: GrpcConnection;
    try {
      connection = await this.pool.connection();
    } catch (error) {
      return failed(GrpcCode.UNAVAILABLE, messageOf(error), false);
    }
    const answer = await this.#callAt(connection, path, request, options);
    if (!answer.ok && TRY_ELSEWHERE.has(answer.code)) this.pool.leave(connection);
    return answer.wasNotSent === true && mayRepeat ? await this.#call(path, request, options, false) : answer;
  }

  /** etcd's members take some requests only if they lead. */
  async #callLeader(path: string, request: Uint8Array, options: CallOptions): Promise<Answer> {
    for (const address of this.pool.addresses) {
      const connection = await this.pool.open(address).catch(() => undefined);
      if (connection === undefined) continue;
      using opened = connection;
      const answer = await this.#callAt(opened, path, request, options);
      if (!isNotLeader(answer)) return answer;
    }
    return { ...failed(GrpcCode.FAILED_PRECONDITION, LEADER_NOT_NAMED, false), name: "not-leader" };
  }

  #callAt(
    connection: GrpcConnection,
    path: string,
    request: Uint8Array,
    options: CallOptions,
  ): Promise<Answer> {
    return new Promise((resolve) => {
      connection.call(path, request, options, (status, bytes) => {
        this.lastAnswer = bytes ?? EMPTY_BYTES;
        resolve(answerOf(status, bytes));
      });
    });
  }
}

function answerOf(
  {
    code,
    message,
    name = failureWithText(message),
    details,
    wasNotSent = false,
    wasAnswered = false,
  }: GrpcStatus,
  bytes: Uint8Array | undefined,
): Answer {
  // A stream that ends without a response is a success without content.
  if (code === 0) return { ok: true, bytes: bytes ?? EMPTY_BYTES };
  return {
    ...failed(code, message, (UNSURE.has(code) || wasAnswered) && !wasNotSent && name !== "no-leader"),
    name,
    details,
    wasNotSent,
  };
}

function isNotLeader(answer: Answer): boolean {
  return !answer.ok && answer.name === "not-leader";
}

function failed(code: number, message: string, unknownOutcome: boolean): BatchAnswer & { ok: false } {
  return { ok: false, code, message, unknownOutcome };
}

/** Converts a response to the form that gateways give it on a broker. */
function resultOf(answer: BatchAnswer): RequestResult {
  if (answer.ok) return { kind: "answer", payload: answer.bytes, headers: undefined };
  return { kind: "answer", payload: EMPTY_BYTES, headers: serviceErrorHeaders(answer) };
}
