import { refusalOf, type Refusal } from "@quorate/protocol";
import { QuorateError, type Outcome, type QuorateErrorCode } from "../errors";
import { quotaErrorOf } from "./quota-error";
import { named } from "./refusals";

/**
 * - `permission-denied`: the user may not do this
 * - `wrong-password`: there is no such user, or the password is wrong
 * - `user-needed`: the cluster wants a user, and the client has no `credentials`
 * - `invalid-token`: the token has ended, also a new one if the client could get one
 */
export type AccessErrorReason = "permission-denied" | "wrong-password" | "user-needed" | "invalid-token";

/** The cluster refuses the user of this client. Nothing was changed. */
export class AccessError extends QuorateError {
  constructor(
    readonly reason: AccessErrorReason,
    code: QuorateErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(code, message, "definite", options);
  }
}

const ACCESS_REASONS: Partial<Record<Refusal, AccessErrorReason>> = {
  "permission-denied": "permission-denied",
  "authentication-failed": "wrong-password",
  "no-password-user": "wrong-password",
  "user-name-empty": "user-needed",
  "invalid-auth-token": "invalid-token",
  "auth-revision-old": "invalid-token",
};

function reasonOf(refusal: Refusal | undefined): AccessErrorReason | undefined {
  return refusal && ACCESS_REASONS[refusal];
}

/** A part of the text of each other error that callers must tell apart. The first one that fits counts. */
const FAILURE_TEXTS = {
  "auth-not-enabled": "etcdserver: authentication is not enabled",
  "too-many-operations": "too many operations in txn request",
  compacted: "revision has been compacted",
  "future-revision": "is a future revision",
  "lease-not-found": "lease not found",
  "lease-exists": "lease already exists",
  "member-not-found": "member not found",
  "bad-transferee": "bad leader transferee",
  "peer-urls-exist": "Peer URLs already exists",
  "learner-not-ready": "only promote a learner member which",
  "member-not-learner": "can only promote a learner member",
  "too-many-learners": "too many learner members",
  "not-enough-started": "not enough started members",
  "unhealthy-cluster": "unhealthy cluster",
  "no-space": "database space exceeded",
  "corrupt-cluster": "corrupt cluster",
  "key-not-provided": "key is not provided",
  "key-not-found": "key not found",
  "duplicate-key": "duplicate key given",
  "too-large": "request is too large",
  "invalid-password": "invalid user ID or password",
  "root-user-missing": "root user does not exist",
  "root-role-missing": "root user does not have root role",
  "role-exists": "role name already exists",
  timeout: "timed out",
  "no-leader": "no leader",
} as const;

/** One of etcd's errors, which a status code alone doesn't tell from others. */
export type Failure = keyof typeof FAILURE_TEXTS;

/**
 * Tells errors with the same `code` apart. Given the `message` of a {@link QuorateError}, it returns which of etcd's errors that is, such as
 * `compacted`, `future-revision`, `no-space`, `lease-not-found` or `lease-exists`. It returns `undefined` for another error.
 */
export function failureOf(message: string): Failure | undefined {
  return (Object.keys(FAILURE_TEXTS) as Failure[]).find((failure) =>
    message.includes(FAILURE_TEXTS[failure]),
  );
}

/** Returns why the cluster refuses a user, or `undefined` if the text is that of another error. */
export function accessReasonOf(message: string): AccessErrorReason | undefined {
  return reasonOf(refusalOf(undefined, message));
}

/** Returns whether a new login may help. Then the refused call had no effect. */
export function needsLogin(error: QuorateError): boolean {
  return error instanceof AccessError && (error.reason === "invalid-token" || error.reason === "user-needed");
}

/** Returns the error of a failed call. @param name What the gateway calls the failure. */
export function callError(
  code: QuorateErrorCode,
  message: string,
  outcome: Outcome,
  options?: ErrorOptions,
  name?: string,
): QuorateError {
  if (outcome === "definite") {
    // First, because the name of a prefix may hold the text of another error.
    const overQuota = code === "RESOURCE_EXHAUSTED" ? quotaErrorOf(message) : undefined;
    if (overQuota !== undefined) return overQuota;
    const access = reasonOf(refusalOf(name, message));
    if (access !== undefined) return new AccessError(access, code, message, options);
  }
  return named(new QuorateError(code, message, outcome, options), name);
}
