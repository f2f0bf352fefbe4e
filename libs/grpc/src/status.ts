/** The gRPC status codes by name. */
export const GrpcCode = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;

/** How a call or a stream ended. */
export interface GrpcStatus {
  readonly code: number;
  readonly message: string;
  /** Quorate's name for the failure, such as "no-space". An etcd server sends no name. */
  readonly name?: string;
  /** The failure's structured details, if any, as ASCII-only JSON. */
  readonly details?: string;
  /** After how many milliseconds the client may repeat the request. */
  readonly retryMs?: number;
  /**
   * True if the server has certainly not started to process the call, so that even a write may be retried.
   */
  readonly wasNotSent?: boolean;
  /** True if the server has responded, but the response was too large for this client. */
  readonly gotResponse?: boolean;
}

/**
 * The names that grpc-go gives to the status codes, indexed by code. Metrics and error texts use these names.
 */
export const GO_CODE_NAMES = [
  "OK",
  "Canceled",
  "Unknown",
  "InvalidArgument",
  "DeadlineExceeded",
  "NotFound",
  "AlreadyExists",
  "PermissionDenied",
  "ResourceExhausted",
  "FailedPrecondition",
  "Aborted",
  "OutOfRange",
  "Unimplemented",
  "Internal",
  "Unavailable",
  "DataLoss",
  "Unauthenticated",
] as const;
