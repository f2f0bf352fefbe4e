import { ACCESS_STATUS } from "@quorate/wire";
import { GrpcCode, type GrpcStatus, GO_CODE_NAMES } from "@quorate/grpc";
import type { Refusal } from "@quorate/protocol";

/** Why a request failed. {@link statusOf} turns the code into the status and text that clients see. */
export interface RequestFailure {
  readonly code: FailureCode;
  /** True for a write that may still take effect. The gateway never repeats such a write. */
  readonly unknownOutcome: boolean;

  /** A text for people. Clients see it only if the code has no text of its own. */
  readonly detail?: string;
  /**
   * True for an error of the store that a lock or an election passes on. In etcd these services are clients of their own server,
   * which drop the error's code.
   */
  readonly indirect?: true;
  /** The span of a sampled request, for the log. */
  readonly traceparent?: string;
  /** After how many milliseconds the client may repeat the request. */
  readonly retryMs?: number;
}

/** Returns a failure after which the request has no effect. */
export function definite(code: FailureCode, detail?: string): RequestFailure {
  return detail === undefined ? { code, unknownOutcome: false } : { code, unknownOutcome: false, detail };
}

/** @param retryMs When the client may come back. */
export function tooManyRequests(retryMs: number): RequestFailure {
  return { ...definite("too-many-requests"), retryMs: Math.ceil(retryMs) };
}

/** Returns a failure after which the gateway can't know whether the request took effect. */
export function unknownOutcome(code: FailureCode): RequestFailure {
  return { code, unknownOutcome: true };
}

/** Stands for a text that comes from the failure itself. */
const DETAIL = Symbol("the failure's detail");

/**
 * The status and text of each failure. The texts are etcd's, byte for byte: clients recognise errors by comparing them (etcd:
 * api/v3rpc/rpctypes/error.go), so they are part of the protocol. A failed call gets its text only here.
 */
const STATUS = {
  "key-not-provided": [GrpcCode.INVALID_ARGUMENT, "etcdserver: key is not provided"],
  // etcd has no text for an operation without a request, and sends that of another error.
  "empty-operation": [GrpcCode.INVALID_ARGUMENT, "etcdserver: key not found"],
  "key-not-found": [GrpcCode.INVALID_ARGUMENT, "etcdserver: key not found"],
  "value-provided": [GrpcCode.INVALID_ARGUMENT, "etcdserver: value is provided"],
  "lease-provided": [GrpcCode.INVALID_ARGUMENT, "etcdserver: lease is provided"],
  "too-many-operations": [GrpcCode.INVALID_ARGUMENT, "etcdserver: too many operations in txn request"],
  "duplicate-key": [GrpcCode.INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request"],
  "invalid-sort-option": [GrpcCode.INVALID_ARGUMENT, "etcdserver: invalid sort option"],
  "too-large": [GrpcCode.INVALID_ARGUMENT, "etcdserver: request is too large"],
  compacted: [GrpcCode.OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted"],
  "future-revision": [GrpcCode.OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision"],
  "lease-not-found": [GrpcCode.NOT_FOUND, "etcdserver: requested lease not found"],
  "lease-exists": [GrpcCode.FAILED_PRECONDITION, "etcdserver: lease already exists"],
  "lease-ttl-too-large": [GrpcCode.OUT_OF_RANGE, "etcdserver: too large lease TTL"],
  "bad-member-urls": [GrpcCode.INVALID_ARGUMENT, "etcdserver: given member URLs are invalid"],
  "bad-downgrade-version": [GrpcCode.INVALID_ARGUMENT, "etcdserver: wrong downgrade target version format"],
  "bad-downgrade-target": [GrpcCode.INVALID_ARGUMENT, "etcdserver: invalid downgrade target version"],
  "member-exists": [GrpcCode.FAILED_PRECONDITION, "etcdserver: member ID already exist"],
  "peer-urls-exist": [GrpcCode.FAILED_PRECONDITION, "etcdserver: Peer URLs already exists"],
  "member-not-found": [GrpcCode.NOT_FOUND, "etcdserver: member not found"],
  "member-not-learner": [GrpcCode.FAILED_PRECONDITION, "etcdserver: can only promote a learner member"],
  "learner-not-ready": [
    GrpcCode.FAILED_PRECONDITION,
    "etcdserver: can only promote a learner member which is in sync with leader",
  ],
  "at-learner": [GrpcCode.FAILED_PRECONDITION, "etcdserver: rpc not supported for learner"],
  "too-many-learners": [GrpcCode.FAILED_PRECONDITION, "etcdserver: too many learner members in cluster"],
  "not-enough-started": [
    GrpcCode.FAILED_PRECONDITION,
    "etcdserver: re-configuration failed due to not enough started members",
  ],
  // etcd has no error of its own for the removal of the last voter, and sends this one too.
  "no-voters-left": [
    GrpcCode.FAILED_PRECONDITION,
    "etcdserver: re-configuration failed due to not enough started members",
  ],
  "unhealthy-cluster": [GrpcCode.UNAVAILABLE, "etcdserver: unhealthy cluster"],
  // etcd has no error for a change while another one is under way: the request waits until it times out.
  "membership-unsettled": [GrpcCode.UNAVAILABLE, "etcdserver: request timed out"],
  "bad-transferee": [GrpcCode.FAILED_PRECONDITION, "etcdserver: bad leader transferee"],
  "transfer-failed": [GrpcCode.UNKNOWN, "etcdserver: request timed out, leader transfer took too long"],
  "no-space": [GrpcCode.RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"],
  "site-refused": [GrpcCode.FAILED_PRECONDITION, DETAIL],
  "witness-refused": [GrpcCode.FAILED_PRECONDITION, DETAIL],
  "quota-exceeded": [GrpcCode.RESOURCE_EXHAUSTED, DETAIL],
  "quota-not-found": [GrpcCode.NOT_FOUND, DETAIL],
  "quota-invalid": [GrpcCode.INVALID_ARGUMENT, DETAIL],
  "too-many-quotas": [GrpcCode.FAILED_PRECONDITION, DETAIL],
  "too-many-revisions": [GrpcCode.INVALID_ARGUMENT, DETAIL],
  "too-much-history": [GrpcCode.RESOURCE_EXHAUSTED, DETAIL],
  "too-many-streams": [GrpcCode.RESOURCE_EXHAUSTED, DETAIL],
  "too-many-leases": [
    GrpcCode.RESOURCE_EXHAUSTED,
    "quorate: too many leases: the leader has no memory for more. Revoke some, or give the members more memory",
  ],
  "corrupt-cluster": [GrpcCode.DATA_LOSS, "etcdserver: corrupt cluster"],
  "no-revision-left": [
    GrpcCode.FAILED_PRECONDITION,
    "etcdserver: the last revision, 9007199254740991, is taken: nothing can be changed any more. Import the keys into a new cluster",
  ],
  "root-user-missing": [GrpcCode.FAILED_PRECONDITION, "etcdserver: root user does not exist"],
  "root-role-missing": [GrpcCode.FAILED_PRECONDITION, "etcdserver: root user does not have root role"],
  ...ACCESS_STATUS,
  "user-exists": [GrpcCode.FAILED_PRECONDITION, "etcdserver: user name already exists"],
  "role-name-empty": [GrpcCode.INVALID_ARGUMENT, "etcdserver: role name is empty"],
  "role-exists": [GrpcCode.FAILED_PRECONDITION, "etcdserver: role name already exists"],
  "role-not-found": [GrpcCode.FAILED_PRECONDITION, "etcdserver: role name not found"],
  "role-not-granted": [GrpcCode.FAILED_PRECONDITION, "etcdserver: role is not granted to the user"],
  "permission-not-given": [GrpcCode.INVALID_ARGUMENT, "etcdserver: permission not given"],
  "permission-not-granted": [
    GrpcCode.FAILED_PRECONDITION,
    "etcdserver: permission is not granted to the role",
  ],
  "invalid-auth-management": [GrpcCode.INVALID_ARGUMENT, "etcdserver: invalid auth management"],
  // The user doesn't exist, or the password is wrong. The caller isn't told which.
  "authentication-failed": [
    GrpcCode.INVALID_ARGUMENT,
    "etcdserver: authentication failed, invalid user ID or password",
  ],
  "no-password-user": [
    GrpcCode.UNKNOWN,
    "auth: authentication failed, password was given for no password user",
  ],
  "check-only-key": [GrpcCode.UNKNOWN, "auth: token signing attempted with verify-only key"],
  "auth-not-enabled": [GrpcCode.FAILED_PRECONDITION, "etcdserver: authentication is not enabled"],
  // etcd doesn't have the next two errors, because it doesn't limit the size of an answer.
  "range-too-large": [
    GrpcCode.RESOURCE_EXHAUSTED,
    "quorate: the answer to a range that is not in key order is limited to 32 MiB: ask with a limit",
  ],
  "answer-too-large": [
    GrpcCode.RESOURCE_EXHAUSTED,
    "quorate: the answer would be larger than a client can take or this member may hold, and nothing was changed: ask for fewer " +
      "keys at once, without prev_kv, or for a RangeStream",
  ],
  // etcd documents RESOURCE_EXHAUSTED but sends UNKNOWN by mistake. Clients compare the text.
  "too-many-requests": [GrpcCode.RESOURCE_EXHAUSTED, "etcdserver: too many requests"],
  // The home member does not lead, and the request may not go to another member.
  "not-leader": [GrpcCode.FAILED_PRECONDITION, "etcdserver: not leader"],
  // The caller requires a leader, and none is known.
  "no-leader": [GrpcCode.UNAVAILABLE, "etcdserver: no leader"],
  // A former leader has refused the write, and a later one of the same connection has passed it meanwhile.
  "leader-changed": [GrpcCode.UNAVAILABLE, "etcdserver: leader changed"],
  // No answer came in time. The next two add the reason, as in etcd.
  timeout: [GrpcCode.UNAVAILABLE, "etcdserver: request timed out"],
  "timeout-leader-failed": [
    GrpcCode.UNAVAILABLE,
    "etcdserver: request timed out, possibly due to previous leader failure",
  ],
  "timeout-connection-lost": [
    GrpcCode.UNAVAILABLE,
    "etcdserver: request timed out, possibly due to connection lost",
  ],
  "no-fanout": [GrpcCode.UNAVAILABLE, DETAIL],
  // Go clients repeat UNAVAILABLE without a word. One that requires a leader has asked to be told.
  "no-fanout-told": [GrpcCode.ABORTED, DETAIL],
  stopped: [GrpcCode.UNAVAILABLE, "etcdserver: server stopped"],
  "audit-log-behind": [
    GrpcCode.UNAVAILABLE,
    "quorate: the audit log can't be written, so this member refuses the request",
  ],
  // A client of etcd can't connect to a member that is down, and sees UNAVAILABLE. So it retries at another endpoint.
  "member-unreachable": [GrpcCode.UNAVAILABLE, "etcdserver: server stopped"],
  malformed: [GrpcCode.INVALID_ARGUMENT, DETAIL],
  "unsupported-content-type": [GrpcCode.INVALID_ARGUMENT, DETAIL],
  "message-too-large": [GrpcCode.RESOURCE_EXHAUSTED, DETAIL],
  // The rest of the message didn't come in time.
  "late-message": [GrpcCode.DEADLINE_EXCEEDED, DETAIL],
  // A gRPC stream has broken messages, or the wrong number of them.
  "unreadable-message": [GrpcCode.INTERNAL, DETAIL],
  "unknown-service": [GrpcCode.NOT_FOUND, "unknown service"],
  unimplemented: [GrpcCode.UNIMPLEMENTED, DETAIL],
  // The lock's key does not exist any more: its lease has expired, or a client deleted it.
  "session-expired": [GrpcCode.UNKNOWN, "mutex: session is expired"],
  "not-elected": [GrpcCode.UNKNOWN, "election: not leader"],
  "nobody-elected": [GrpcCode.UNKNOWN, "election: no leader"],
  "leader-not-provided": [GrpcCode.UNKNOWN, '"leader" field must be provided'],
  // The caller's own deadline has passed. It may still read the answer.
  "deadline-exceeded": [GrpcCode.DEADLINE_EXCEEDED, "context deadline exceeded"],
  // etcd sends errors without a status of their own as UNKNOWN, with the internal text.
  internal: [GrpcCode.UNKNOWN, DETAIL],
} as const satisfies Record<string, StatusRow> & Record<Refusal, StatusRow>;

type StatusRow = readonly [code: number, text: string | typeof DETAIL];

export type FailureCode = keyof typeof STATUS;

/** Returns the status that a client sees for `failure`. */
export function statusOf(failure: RequestFailure): GrpcStatus {
  const [code, text] = STATUS[failure.code];
  const message = text === DETAIL ? (failure.detail ?? failure.code) : text;
  // etcd has no quotas, so no client expects a lock to drop their code.
  const dropsCode = failure.indirect === true && failure.code !== "quota-exceeded";
  const status = { code: dropsCode ? GrpcCode.UNKNOWN : code, message };
  return failure.retryMs === undefined ? status : { ...status, retryMs: failure.retryMs };
}

/** Returns a text for readers who have not logged in. It is never the detail, which may repeat a part of the request. */
export function publicTextOf({ code }: RequestFailure): string {
  const [, text] = STATUS[code];
  return text === DETAIL ? code : text;
}

/** The codes that a caller is refused with. */
const CALLER_REFUSALS: ReadonlySet<number> = new Set([
  GrpcCode.INVALID_ARGUMENT,
  GrpcCode.PERMISSION_DENIED,
  GrpcCode.UNAUTHENTICATED,
]);

/** Returns the text that a Go program prints for the status of a refused caller. */
export function goErrorText({ code, message }: GrpcStatus): string {
  return `rpc error: code = ${CALLER_REFUSALS.has(code) ? GO_CODE_NAMES[code] : "Unknown"} desc = ${message}`;
}

/** Returns the status for a gRPC client. It differs for a request that is no valid protobuf: grpc-go calls that INTERNAL. */
export function grpcStatusOf(failure: RequestFailure): GrpcStatus {
  const status = statusOf(failure);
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
 * Leaves out what an error text quotes, which may be a part of the request: a value, or even a password. Only the client that has sent it may
 * read it, not whoever reads logs.
 */
export function unquotedText(text: string): string {
  return text.replace(/".*"/s, '"…"');
}
