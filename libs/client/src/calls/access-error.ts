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

/** etcd's texts. Their status codes are shared with other errors. */
const REASONS: readonly (readonly [text: string, reason: AccessErrorReason])[] = [
  ["etcdserver: permission denied", "permission-denied"],
  ["authentication failed, ", "wrong-password"],
  ["etcdserver: user name is empty", "user-needed"],
  ["etcdserver: invalid auth token", "invalid-token"],
  ["etcdserver: revision of auth store is old", "invalid-token"],
];

/** Returns why the cluster refuses a user, or `undefined` if the text is that of another error. */
export function accessReasonOf(message: string): AccessErrorReason | undefined {
  return REASONS.find(([text]) => message.includes(text))?.[1];
}

/** Returns whether a new login may help. Then the refused call had no effect. */
export function needsLogin(message: string): boolean {
  const reason = accessReasonOf(message);
  return reason === "invalid-token" || reason === "user-needed";
}

/** Returns the error of a failed call. */
export function callError(
  code: QuorateErrorCode,
  message: string,
  outcome: Outcome,
  options?: ErrorOptions,
): QuorateError {
  const reason = outcome === "definite" ? accessReasonOf(message) : undefined;
  return reason === undefined
    ? new QuorateError(code, message, outcome, options)
    : new AccessError(reason, code, message, options);
}
