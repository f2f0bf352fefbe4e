import { GrpcCode, type GrpcStatus, GO_CODE_NAMES } from "@quorate/grpc";
import {
  epochDetails,
  FAILURES,
  quotaDetails,
  quotaRefusalText,
  type FailureName,
  type QuotaRefusal,
} from "@quorate/protocol";

/** Why a request failed. {@link toClientStatus} turns the code into the status and text that clients see. */
export interface RequestFailure {
  readonly code: FailureCode;
  /** True for a write that may still take effect. The gateway never repeats such a write. */
  readonly unknownOutcome: boolean;

  /** A text for people. Clients see it only if the code has no text of its own. */
  readonly detail?: string;
  /**
   * True for a KV error that the Lock or Election service passes on. In etcd these services are clients of
   * their own server and lose the error's status code, so the client sees UNKNOWN.
   */
  readonly indirect?: true;
  /** The W3C `traceparent` of the request's span, if the request is sampled. It is written to the log. */
  readonly traceparent?: string;
  /** After how many milliseconds the client may repeat the request. */
  readonly retryMs?: number;
  /**
   * For the code "stale-write": the current write epoch. The client library sends an epoch with each write,
   * so that late writes can be rejected. The client may send the write again with this epoch.
   */
  readonly epoch?: string;
  /**
   * For the code "quota-exceeded": the details of the exceeded quota. Members of version 0.4.0 don't send
   * them.
   */
  readonly quota?: QuotaRefusal | undefined;
}

/** Returns a failure which guarantees that the request had no effect. */
export function definiteFailure(code: FailureCode, detail?: string): RequestFailure {
  return detail === undefined ? { code, unknownOutcome: false } : { code, unknownOutcome: false, detail };
}

/**
 * Returns the failure of a rate limit.
 *
 * @param retryMs After how long the client may retry.
 */
export function tooManyRequests(retryMs: number): RequestFailure {
  return { ...definiteFailure("too-many-requests"), retryMs: Math.ceil(retryMs) };
}

/** Returns the failure for an exceeded rate quota or watcher quota. */
export function quotaExceeded(quota: QuotaRefusal): RequestFailure {
  const failure = { ...definiteFailure("quota-exceeded", quotaRefusalText(quota)), quota };
  return quota.retryMs === undefined ? failure : { ...failure, retryMs: quota.retryMs };
}

/** Returns the failure for a write that has an outdated write epoch. `epoch` is the current one. */
export function staleWrite(epoch: string): RequestFailure {
  return { ...definiteFailure("stale-write"), epoch };
}

/** Returns a failure after which the gateway can't know whether the request took effect. */
export function unknownOutcome(code: FailureCode): RequestFailure {
  return { code, unknownOutcome: true };
}

export type FailureCode = FailureName;

/** Returns the status that a client sees for `failure`. */
export function toClientStatus(failure: RequestFailure): GrpcStatus {
  const [code, text] = FAILURES[failure.code];
  const message = text ?? failure.detail ?? failure.code;
  // For compatibility with etcd, errors that a lock or an election passes on get the code UNKNOWN. Quota
  // errors keep their code, because etcd has no such errors.
  const mustReportUnknownCode = failure.indirect === true && failure.code !== "quota-exceeded";
  const status = { code: mustReportUnknownCode ? GrpcCode.UNKNOWN : code, message };
  return failure.retryMs === undefined ? status : { ...status, retryMs: failure.retryMs };
}

/** Returns the machine-readable form of a failure: its name and fields. */
export function toFailureIdentity({ code, quota, epoch }: RequestFailure): {
  name: FailureCode;
  details?: string;
} {
  if (epoch !== undefined) return { name: code, details: epochDetails(epoch) };
  return quota === undefined ? { name: code } : { name: code, details: quotaDetails(quota) };
}

/**
 * Returns an error text that unauthenticated readers may see. It never uses the failure's `detail`, which may
 * quote a part of the request.
 */
export function publicTextOf({ code }: RequestFailure): string {
  return FAILURES[code][1] ?? code;
}

/** The gRPC codes of failed authentication or authorization. */
const AUTH_FAILURE_CODES: ReadonlySet<number> = new Set([
  GrpcCode.INVALID_ARGUMENT,
  GrpcCode.PERMISSION_DENIED,
  GrpcCode.UNAUTHENTICATED,
]);

/** Formats a failed authentication or authorization in the way that Go prints a gRPC error. */
export function goErrorText({ code, message }: GrpcStatus): string {
  return `rpc error: code = ${AUTH_FAILURE_CODES.has(code) ? GO_CODE_NAMES[code] : "Unknown"} desc = ${message}`;
}

/**
 * Returns the status for a gRPC client. It equals `toClientStatus`, except that an invalid protobuf request
 * gets the code INTERNAL, as in grpc-go.
 */
export function grpcStatusOf(failure: RequestFailure): GrpcStatus {
  const status = toClientStatus(failure);
  if (failure.code !== "malformed") return status;
  return { code: GrpcCode.INTERNAL, message: `grpc: error unmarshalling request: ${status.message}` };
}

/** Called for each call that failed. */
export type FailureListener = (
  method: string,
  status: GrpcStatus,
  unknownOutcome: boolean,
  traceparent?: string,
) => void;

/**
 * Removes the quoted part from an error text, for logging. The quote may come from the request and contain a
 * value or even a password, which only the sender may see.
 */
export function redactQuoted(text: string): string {
  return text.replace(/".*"/s, '"…"');
}
