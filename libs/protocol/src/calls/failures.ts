// The status codes of gRPC.
const UNKNOWN = 2;
const INVALID_ARGUMENT = 3;
const DEADLINE_EXCEEDED = 4;
const NOT_FOUND = 5;
const PERMISSION_DENIED = 7;
const RESOURCE_EXHAUSTED = 8;
const FAILED_PRECONDITION = 9;
const ABORTED = 10;
const OUT_OF_RANGE = 11;
const UNIMPLEMENTED = 12;
const INTERNAL = 13;
const UNAVAILABLE = 14;
const DATA_LOSS = 15;
const UNAUTHENTICATED = 16;

/**
 * The placeholder for a failure that has no fixed error text. The text is supplied each time the failure
 * occurs.
 */
const NO_FIXED_TEXT = undefined;

/**
 * The name, gRPC status code and error text of each failure. Quorate's own clients recognise a failure by its
 * name, which is sent along with the text. etcd's clients recognise it by comparing the text. So the texts
 * are etcd's, byte for byte (etcd: api/v3rpc/rpctypes/error.go).
 */
export const FAILURES = {
  "key-not-provided": [INVALID_ARGUMENT, "etcdserver: key is not provided"],
  // etcd has no error text of its own for a transaction operation without a request, and sends "key not
  // found".
  "empty-operation": [INVALID_ARGUMENT, "etcdserver: key not found"],
  "key-not-found": [INVALID_ARGUMENT, "etcdserver: key not found"],
  "value-provided": [INVALID_ARGUMENT, "etcdserver: value is provided"],
  "lease-provided": [INVALID_ARGUMENT, "etcdserver: lease is provided"],
  "too-many-operations": [INVALID_ARGUMENT, "etcdserver: too many operations in txn request"],
  "duplicate-key": [INVALID_ARGUMENT, "etcdserver: duplicate key given in txn request"],
  "invalid-sort-option": [INVALID_ARGUMENT, "etcdserver: invalid sort option"],
  "too-large": [INVALID_ARGUMENT, "etcdserver: request is too large"],
  // etcd has no limit for keys. The number is `KEY_BYTES_MAX` of libs/mvcc.
  "key-too-large": [
    INVALID_ARGUMENT,
    "quorate: key is too large: the limit is 8192 bytes. Put the data into the value",
  ],
  compacted: [OUT_OF_RANGE, "etcdserver: mvcc: required revision has been compacted"],
  "future-revision": [OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision"],
  "lease-not-found": [NOT_FOUND, "etcdserver: requested lease not found"],
  "lease-exists": [FAILED_PRECONDITION, "etcdserver: lease already exists"],
  "lease-ttl-too-large": [OUT_OF_RANGE, "etcdserver: too large lease TTL"],
  "bad-member-urls": [INVALID_ARGUMENT, "etcdserver: given member URLs are invalid"],
  "bad-downgrade-version": [INVALID_ARGUMENT, "etcdserver: wrong downgrade target version format"],
  "bad-downgrade-target": [INVALID_ARGUMENT, "etcdserver: invalid downgrade target version"],
  "member-exists": [FAILED_PRECONDITION, "etcdserver: member ID already exist"],
  "peer-urls-exist": [FAILED_PRECONDITION, "etcdserver: Peer URLs already exists"],
  "member-not-found": [NOT_FOUND, "etcdserver: member not found"],
  "member-not-learner": [FAILED_PRECONDITION, "etcdserver: can only promote a learner member"],
  "learner-not-ready": [
    FAILED_PRECONDITION,
    "etcdserver: can only promote a learner member which is in sync with leader",
  ],
  "at-learner": [FAILED_PRECONDITION, "etcdserver: rpc not supported for learner"],
  "too-many-learners": [FAILED_PRECONDITION, "etcdserver: too many learner members in cluster"],
  "not-enough-started": [
    FAILED_PRECONDITION,
    "etcdserver: re-configuration failed due to not enough started members",
  ],
  // etcd has no error of its own for the removal of the last voter, and sends the "not enough started
  // members" text.
  "no-voters-left": [
    FAILED_PRECONDITION,
    "etcdserver: re-configuration failed due to not enough started members",
  ],
  "unhealthy-cluster": [UNAVAILABLE, "etcdserver: unhealthy cluster"],
  // etcd has no error for a membership change while another is in progress: the request just waits until it
  // times out.
  "membership-unsettled": [UNAVAILABLE, "etcdserver: request timed out"],
  "bad-transferee": [FAILED_PRECONDITION, "etcdserver: bad leader transferee"],
  "transfer-failed": [UNKNOWN, "etcdserver: request timed out, leader transfer took too long"],
  "no-space": [RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"],
  "site-refused": [FAILED_PRECONDITION, NO_FIXED_TEXT],
  "witness-refused": [FAILED_PRECONDITION, NO_FIXED_TEXT],
  "quota-exceeded": [RESOURCE_EXHAUSTED, NO_FIXED_TEXT],
  "quota-not-found": [NOT_FOUND, NO_FIXED_TEXT],
  "quota-invalid": [INVALID_ARGUMENT, NO_FIXED_TEXT],
  "too-many-quotas": [FAILED_PRECONDITION, NO_FIXED_TEXT],
  "too-many-revisions": [INVALID_ARGUMENT, NO_FIXED_TEXT],
  "too-much-history": [RESOURCE_EXHAUSTED, NO_FIXED_TEXT],
  "too-many-streams": [RESOURCE_EXHAUSTED, NO_FIXED_TEXT],
  "too-many-leases": [
    RESOURCE_EXHAUSTED,
    "quorate: too many leases: the leader has no memory for more. Revoke some, or give the members more memory",
  ],
  "corrupt-cluster": [DATA_LOSS, "etcdserver: corrupt cluster"],
  "no-revision-left": [
    FAILED_PRECONDITION,
    "etcdserver: the last revision, 9007199254740991, is taken: nothing can be changed any more. Import the keys into a new cluster",
  ],
  "root-user-missing": [FAILED_PRECONDITION, "etcdserver: root user does not exist"],
  "root-role-missing": [FAILED_PRECONDITION, "etcdserver: root user does not have root role"],
  "user-name-empty": [INVALID_ARGUMENT, "etcdserver: user name is empty"],
  "user-not-found": [FAILED_PRECONDITION, "etcdserver: user name not found"],
  "permission-denied": [PERMISSION_DENIED, "etcdserver: permission denied"],
  "auth-revision-old": [INVALID_ARGUMENT, "etcdserver: revision of auth store is old"],
  "invalid-auth-token": [UNAUTHENTICATED, "etcdserver: invalid auth token"],
  "user-exists": [FAILED_PRECONDITION, "etcdserver: user name already exists"],
  "role-name-empty": [INVALID_ARGUMENT, "etcdserver: role name is empty"],
  "role-exists": [FAILED_PRECONDITION, "etcdserver: role name already exists"],
  "role-not-found": [FAILED_PRECONDITION, "etcdserver: role name not found"],
  "role-not-granted": [FAILED_PRECONDITION, "etcdserver: role is not granted to the user"],
  "permission-not-given": [INVALID_ARGUMENT, "etcdserver: permission not given"],
  "permission-not-granted": [FAILED_PRECONDITION, "etcdserver: permission is not granted to the role"],
  "invalid-auth-management": [INVALID_ARGUMENT, "etcdserver: invalid auth management"],
  // The user doesn't exist, or the password is wrong. The caller isn't told which.
  "authentication-failed": [
    INVALID_ARGUMENT,
    "etcdserver: authentication failed, invalid user ID or password",
  ],
  "no-password-user": [UNKNOWN, "auth: authentication failed, password was given for no password user"],
  "check-only-key": [UNKNOWN, "auth: token signing attempted with verify-only key"],
  "auth-not-enabled": [FAILED_PRECONDITION, "etcdserver: authentication is not enabled"],
  // etcd doesn't have the next two errors, because it doesn't limit the size of a response.
  "range-too-large": [
    RESOURCE_EXHAUSTED,
    "quorate: the answer to a range that is not in key order is limited to 32 MiB: ask with a limit",
  ],
  "answer-too-large": [
    RESOURCE_EXHAUSTED,
    "quorate: the answer would be larger than a client can take or this member may hold, and nothing was changed: ask for fewer " +
      "keys at once, without prev_kv, or for a RangeStream",
  ],
  // etcd documents the status RESOURCE_EXHAUSTED for this error, but sends UNKNOWN by mistake. The difference
  // is harmless, because clients compare the text.
  "too-many-requests": [RESOURCE_EXHAUSTED, "etcdserver: too many requests"],
  // The gateway's home member (the member that it represents) isn't the leader, and the request must not be
  // forwarded.
  "not-leader": [FAILED_PRECONDITION, "etcdserver: not leader"],
  // The caller requires a leader, and none is known.
  "no-leader": [UNAVAILABLE, "etcdserver: no leader"],
  // A former leader has rejected the write. In the meantime, a later write of the same connection has
  // overtaken this write.
  "leader-changed": [UNAVAILABLE, "etcdserver: leader changed"],
  // The leader has rejected a write as outdated, by the sequence number or the leader epoch in its header:
  // see write-sequence.ts. The client library resends the write, unless it has already given up on that
  // write.
  "stale-write": [
    UNAVAILABLE,
    "quorate: the write has arrived too late: the leader has changed, or a later write of its client was first",
  ],
  // No response came in time. The two following timeout errors also name the likely reason, as in etcd.
  timeout: [UNAVAILABLE, "etcdserver: request timed out"],
  "timeout-leader-failed": [
    UNAVAILABLE,
    "etcdserver: request timed out, possibly due to previous leader failure",
  ],
  "timeout-connection-lost": [UNAVAILABLE, "etcdserver: request timed out, possibly due to connection lost"],
  "no-fanout": [UNAVAILABLE, NO_FIXED_TEXT],
  // No watch fan-out process is available, and the client requires a leader. Such a client wants to see the
  // failure, so it gets ABORTED: Go clients would retry UNAVAILABLE silently.
  "no-fanout-told": [ABORTED, NO_FIXED_TEXT],
  stopped: [UNAVAILABLE, "etcdserver: server stopped"],
  "audit-log-behind": [
    UNAVAILABLE,
    "quorate: the audit log can't be written, so this member refuses the request",
  ],
  // When an etcd member is down, its clients can't connect. They see UNAVAILABLE, and retry at another
  // endpoint. This error has the same status, so that clients react in the same way.
  "member-unreachable": [UNAVAILABLE, "etcdserver: server stopped"],
  malformed: [INVALID_ARGUMENT, NO_FIXED_TEXT],
  "unsupported-content-type": [INVALID_ARGUMENT, NO_FIXED_TEXT],
  "message-too-large": [RESOURCE_EXHAUSTED, NO_FIXED_TEXT],
  // The client began a request message, but didn't send the rest in time.
  "late-message": [DEADLINE_EXCEEDED, NO_FIXED_TEXT],
  // A gRPC stream has broken messages, or the wrong number of them.
  "unreadable-message": [INTERNAL, NO_FIXED_TEXT],
  "unknown-service": [NOT_FOUND, "unknown service"],
  unimplemented: [UNIMPLEMENTED, NO_FIXED_TEXT],
  // The lock's key does not exist any more: its lease has expired, or a client deleted it.
  "session-expired": [UNKNOWN, "mutex: session is expired"],
  "not-elected": [UNKNOWN, "election: not leader"],
  "nobody-elected": [UNKNOWN, "election: no leader"],
  "leader-not-provided": [UNKNOWN, '"leader" field must be provided'],
  // The caller's own deadline has passed. The error is sent anyway, because the caller may still read it.
  "deadline-exceeded": [DEADLINE_EXCEEDED, "context deadline exceeded"],
  // etcd sends errors without a status of their own as UNKNOWN, with the internal text.
  internal: [UNKNOWN, NO_FIXED_TEXT],
} as const satisfies Record<string, readonly [code: number, text: string | undefined]>;

export type FailureName = keyof typeof FAILURES;

const FAILURE_NAMES_BY_TEXT: ReadonlyMap<string | undefined, FailureName> = new Map([
  ...Object.entries(FAILURES).map(([name, [, text]]) => [text, name as FailureName] as const),
  // Several failures share each of these error texts. If a server sends only the text, it maps to the failure
  // that etcd means by it.
  ...(["key-not-found", "not-enough-started", "stopped", "timeout"] as const).map(
    (name) => [FAILURES[name][1], name] as const,
  ),
]);

/**
 * Returns the failure name for an error text from a server that sends no failure names, such as etcd. Only an
 * exact match of the whole text counts, because other error texts may quote a user's key.
 */
export function failureNameForText(text: string): FailureName | undefined {
  return FAILURE_NAMES_BY_TEXT.get(text);
}
