import { QuorateError, type Outcome, type QuorateErrorCode } from "../errors";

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

/** A refusal that the library handles itself. */
export class RefusalError extends QuorateError {
  constructor(
    readonly reason: RefusalReason,
    code: QuorateErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(code, message, "definite", options);
  }
}

type RefusalReason = "auth-not-enabled" | "too-many-operations";

/** etcd tells these errors apart only by their texts, because they share their status codes with others. No other file reads a text. */
const ACCESS_REASONS: readonly (readonly [text: string, reason: AccessErrorReason])[] = [
  ["etcdserver: permission denied", "permission-denied"],
  ["authentication failed, ", "wrong-password"],
  ["etcdserver: user name is empty", "user-needed"],
  ["etcdserver: invalid auth token", "invalid-token"],
  ["etcdserver: revision of auth store is old", "invalid-token"],
];
const REFUSAL_REASONS: ReadonlyMap<string, RefusalReason> = new Map([
  ["etcdserver: authentication is not enabled", "auth-not-enabled"],
  ["etcdserver: too many operations in txn request", "too-many-operations"],
]);

/** Returns why the cluster refuses a user, or `undefined` if the text is that of another error. */
export function accessReasonOf(message: string): AccessErrorReason | undefined {
  return ACCESS_REASONS.find(([text]) => message.includes(text))?.[1];
}

/** Returns whether a new login may help. Then the refused call had no effect. */
export function needsLogin(error: QuorateError): boolean {
  return error instanceof AccessError && (error.reason === "invalid-token" || error.reason === "user-needed");
}

/** Returns the error of a failed call. */
export function callError(
  code: QuorateErrorCode,
  message: string,
  outcome: Outcome,
  options?: ErrorOptions,
): QuorateError {
  if (outcome === "definite") {
    const access = accessReasonOf(message);
    if (access !== undefined) return new AccessError(access, code, message, options);
    const refusal = REFUSAL_REASONS.get(message);
    if (refusal !== undefined) return new RefusalError(refusal, code, message, options);
  }
  return new QuorateError(code, message, outcome, options);
}
