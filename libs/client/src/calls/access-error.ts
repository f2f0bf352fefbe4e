import { QuorateError, type Outcome, type QuorateErrorCode } from "../errors";
import { identifyFailure, type Failure } from "../failure";
import { toQuotaError } from "./quota-error";

/**
 * Why the cluster has refused the client's user:
 *
 * - `permission-denied`: the user may not do this
 * - `wrong-password`: there is no such user, or the password is wrong
 * - `user-needed`: the cluster wants a user, and the client has no `credentials`
 * - `invalid-token`: the token is expired or revoked. If the client could get a new one, that was refused too
 */
export type AccessErrorReason = "permission-denied" | "wrong-password" | "user-needed" | "invalid-token";

/** Authentication or authorization of the client's user failed. Nothing was changed. */
export class AccessError extends QuorateError {
  constructor(
    readonly reason: AccessErrorReason,
    code: QuorateErrorCode,
    message: string,
    options?: ErrorOptions & { readonly failure?: Failure | undefined },
  ) {
    super(code, message, "definite", options);
  }
}

const ACCESS_REASONS: Partial<Record<Failure, AccessErrorReason>> = {
  "permission-denied": "permission-denied",
  "invalid-password": "wrong-password",
  "no-password-user": "wrong-password",
  "user-name-empty": "user-needed",
  "invalid-auth-token": "invalid-token",
  "auth-revision-old": "invalid-token",
};

/** Returns the reason of an auth failure, or `undefined` for any other failure. */
export function accessReasonOf(failure: Failure | undefined): AccessErrorReason | undefined {
  return failure && ACCESS_REASONS[failure];
}

/**
 * Returns whether a call was refused for a missing or invalid token, so that a new login may help. Such a
 * call had no effect.
 */
export function needsLogin(error: QuorateError): boolean {
  return error instanceof AccessError && (error.reason === "invalid-token" || error.reason === "user-needed");
}

/** The details that a server sent with a failure, apart from its status code. */
export interface FailureReport {
  readonly message: string;
  /** The server's name for the failure, such as `no-leader`. */
  readonly name?: string | undefined;
  /** The fields of the failure as JSON. */
  readonly details?: string | undefined;
}

/** Returns the error of a failed call. */
export function callError(
  code: QuorateErrorCode,
  report: FailureReport,
  outcome: Outcome,
  cause?: unknown,
): QuorateError {
  const { message, name } = report;
  const failure = identifyFailure(name, message);
  const options = { failure, ...(cause !== undefined && { cause }) };
  if (outcome === "definite") {
    const quotaError = code === "RESOURCE_EXHAUSTED" ? toQuotaError(report) : undefined;
    if (quotaError !== undefined) return quotaError;
    const accessReason = accessReasonOf(failure);
    if (accessReason !== undefined) return new AccessError(accessReason, code, message, options);
  }
  return new QuorateError(code, message, outcome, options);
}
