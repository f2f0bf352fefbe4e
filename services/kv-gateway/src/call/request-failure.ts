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
   * True for an error of the store that a lock or an election passes on. In etcd these services are clients
   * of their own server, which drop the error's code.
   */
  readonly indirect?: true;
  /** The span of a sampled request, for the log. */
  readonly traceparent?: string;
  /** After how many milliseconds the client may repeat the request. */
  readonly retryMs?: number;
  /** For `stale-write`: the epoch in which the client may send the write again. */
  readonly epoch?: string;
  /** With "quota-exceeded": the fields of the refusal. A member of 0.4.0 doesn't send them. */
  readonly quota?: QuotaRefusal | undefined;
}

/** Returns a failure after which the request has no effect. */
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
  // etcd has no quotas, so no client expects a lock to drop their code.
  const dropsCode = failure.indirect === true && failure.code !== "quota-exceeded";
  const status = { code: dropsCode ? GrpcCode.UNKNOWN : code, message };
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
 * Returns a text for readers who have not logged in. It is never the detail, which may repeat a part of the
 * request.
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

/** Returns the text that a Go program prints for the status of a refused caller. */
export function goErrorText({ code, message }: GrpcStatus): string {
  return `rpc error: code = ${AUTH_FAILURE_CODES.has(code) ? GO_CODE_NAMES[code] : "Unknown"} desc = ${message}`;
}

/**
 * Returns the status for a gRPC client. It differs for a request that is no valid protobuf: grpc-go calls
 * that INTERNAL.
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
 * Redacts what an error text quotes, which may be a part of the request: a value, or even a password. Only
 * the client that has sent it may read it, not whoever reads logs.
 */
export function redactQuoted(text: string): string {
  return text.replace(/".*"/s, '"…"');
}
