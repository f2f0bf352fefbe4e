import type { Failure } from "./failure";
import { JsonError } from "./json";

/** The names of the gRPC status codes, by number. */
const GRPC_CODE_NAMES = [
  "OK",
  "CANCELLED",
  "UNKNOWN",
  "INVALID_ARGUMENT",
  "DEADLINE_EXCEEDED",
  "NOT_FOUND",
  "ALREADY_EXISTS",
  "PERMISSION_DENIED",
  "RESOURCE_EXHAUSTED",
  "FAILED_PRECONDITION",
  "ABORTED",
  "OUT_OF_RANGE",
  "UNIMPLEMENTED",
  "INTERNAL",
  "UNAVAILABLE",
  "DATA_LOSS",
  "UNAUTHENTICATED",
] as const;

/**
 * The error code of a failed call. The names are those of the gRPC status codes:
 *
 * - `INVALID_ARGUMENT`: a key, value, range or option can't be used. Correct the program.
 * - `ALREADY_EXISTS`: `create` found the key. See {@link KeyConflictError}.
 * - `ABORTED`: the key was changed since it was read, or others kept changing what `transact` reads. Read it
 *   again.
 * - `NOT_FOUND`: there is no such lease or member. A put with this lease wrote nothing.
 * - `OUT_OF_RANGE`: the revision was compacted or doesn't exist yet, or a TTL is too long. Read the current
 *   state.
 * - `FAILED_PRECONDITION`: the cluster's state forbids it, such as a lease id that is taken or a learner that
 *   lags.
 * - `RESOURCE_EXHAUSTED`: a quota refuses it (`QuotaError`), the store is full, the response would be too
 *   large (use `limit` or `list`), the request is far too large, or too many calls are pending.
 * - `UNAVAILABLE`: there is no connection, gateway or leader. Reads were repeated until their timeout.
 * - `DEADLINE_EXCEEDED`: no response came in time.
 * - `CANCELLED`: the signal was aborted, or the client was closed.
 * - `PERMISSION_DENIED`, `UNAUTHENTICATED`: the cluster refuses this client.
 * - `DATA_LOSS`: a member found corrupt data, so changes are refused. See `alarms`.
 * - `UNIMPLEMENTED`: the cluster is older than the library.
 * - `INTERNAL`, `UNKNOWN`: a fault in the cluster or in the library, or a response that can't be read.
 *
 * For `UNAVAILABLE`, `DEADLINE_EXCEEDED` and `CANCELLED`, look at `outcome` before a write is repeated.
 */
export type QuorateErrorCode = Exclude<(typeof GRPC_CODE_NAMES)[number], "OK">;

/**
 * Whether a failed call may have changed something. "definite": it had no effect and never will. "unknown":
 * it may have taken effect or still do so, and repeating it may do it twice. Reads are always "definite".
 */
export type Outcome = "definite" | "unknown";

/**
 * The error of a failed call. Match on `code`. To tell apart errors with the same code, match on `failure`.
 * The `message` is for people.
 */
export class QuorateError extends JsonError {
  override readonly name = "QuorateError";
  /**
   * The name of the failure, such as `no-leader`. If a call timed out while it was being retried, this names
   * the failure that caused the retry. `undefined` if there is no more detail than `code`.
   */
  readonly failure: Failure | undefined;

  constructor(
    readonly code: QuorateErrorCode,
    message: string,
    readonly outcome: Outcome,
    options?: ErrorOptions & { readonly failure?: Failure | undefined },
  ) {
    super(message, options);
    this.failure = options?.failure;
  }
}

/** A key isn't what `create`, `update` or `delete` with a revision expected. Nothing was changed. */
export class KeyConflictError extends QuorateError {
  constructor(
    code: "ALREADY_EXISTS" | "ABORTED",
    message: string,
    readonly key: Uint8Array,
    /** The revision of the key's last change (its `modRevision`), or 0 if it doesn't exist. */
    readonly revision: number,
  ) {
    super(code, message, "definite");
  }
}

/** Returns the error for an argument that was refused before anything was sent. */
export function invalidArgument(message: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", message, "definite");
}

/**
 * Returns the error of a call that has timed out before it was sent. The error has no stack trace, which
 * would show only this library anyway. Under overload there are thousands of these errors a second, and
 * capturing their stacks would cost more CPU time than the successful calls.
 */
export function unsentTimeoutError(message: string, failure?: Failure): QuorateError {
  const { stackTraceLimit } = Error;
  Reflect.set(Error, "stackTraceLimit", 0); // Reflect.set doesn't throw if the application has frozen `Error`
  const error = new QuorateError("DEADLINE_EXCEEDED", message, "definite", { failure });
  Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  return error;
}

/** Returns the error for a call that was ended by its caller. */
export function cancelledError(signal: AbortSignal): QuorateError {
  return new QuorateError("CANCELLED", "context canceled", "definite", { cause: signal.reason });
}

/** Returns the error for work that ends, or can't begin, because its client was closed. */
export function clientClosedError(): QuorateError {
  return new QuorateError("CANCELLED", "the client was closed", "definite");
}

/**
 * Returns the name of a gRPC status code. "UNKNOWN" stands for unknown numbers and for 0, which is no error.
 */
export function errorCodeOf(status: number): QuorateErrorCode {
  const code = GRPC_CODE_NAMES[status];
  return code === undefined || code === "OK" ? "UNKNOWN" : code;
}

export function statusOfCode(code: QuorateErrorCode): number {
  return GRPC_CODE_NAMES.indexOf(code);
}
