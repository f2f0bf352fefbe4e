import type { RangeTooLargeError } from "@quorate/mvcc";
import type { StateError } from "@quorate/state-machine";
import { quorate, quotaDetails, parseQuotaDetails, type QuotaRefusal } from "@quorate/protocol";
import { quotaErrorText } from "../etcd-api/quota-texts";

const { Code } = quorate.internal.v1.Failure;

/** The error of a command or read, with the details that a gateway needs. */
export interface Failure {
  /** The error code. "internal" means an unexpected problem on the node, which `detail` describes. */
  readonly code:
    Exclude<StateError["code"], "voided"> | RangeTooLargeError["code"] | LeaderRefusal | "internal";
  readonly detail: string;
  /**
   * Set if no member could apply the request, so that it changed nothing. Only occurs with the code
   * "internal".
   */
  readonly isVoided?: true;
  /** The details for the code "quota-exceeded". Members of release 0.4.0 don't send them. */
  readonly quota?: QuotaRefusal;
}

/** Reasons of a leader to refuse a membership change or a leadership transfer. */
export type LeaderRefusal =
  /**
   * After the change, too few voters would be started members. A member counts as started if it has responded
   * at least once.
   */
  | "not-enough-started"
  /** After the change, too few voters would be reachable. */
  | "unhealthy-cluster"
  /** The learner's log is too far behind, or the learner doesn't answer. */
  | "learner-not-ready"
  /** The transfer target isn't a voter. */
  | "bad-transferee"
  /** The transfer target did not become leader in time. */
  | "transfer-failed";

/**
 * Converts an error of the state machine to a `Failure`. Any revisions that `detail` mentions are meant for
 * logs, and clients don't see them.
 */
export function failureOf(error: StateError | RangeTooLargeError): Failure {
  switch (error.code) {
    case "voided":
      return { code: "internal", detail: unappliedRequestText(error.index), isVoided: true };
    case "quota-exceeded": {
      const { code, prefix, user, name, limit, use } = error;
      return { code, detail: quotaErrorText(error), quota: { prefix, user, name, limit, use } };
    }
    case "quota-not-found":
    case "quota-invalid":
    case "too-many-quotas":
      return { code: error.code, detail: quotaErrorText(error) };
    default:
      return { code: error.code, detail: "" };
  }
}

function unappliedRequestText(index: number): string {
  return `no member could apply this request, so it changed nothing; the members' logs tell why, at entry ${index}`;
}

/**
 * True if the request may have taken effect despite the failure. For example, a member may apply a write and
 * then fail to encode the response.
 */
export function mayHaveTakenEffect({ code, isVoided }: Failure): boolean {
  return code === "internal" && isVoided !== true;
}

export function failureToWire({
  code,
  detail,
  isVoided,
  quota,
}: Failure): quorate.internal.v1.Failure.$Properties {
  return {
    code: WIRE_CODE_BY_FAILURE_CODE[code],
    detail,
    isVoided: isVoided ?? null,
    quota: quota ? quotaDetails(quota) : null,
  };
}

/** Converts a failure from its protobuf form. An unknown error code becomes "internal". */
export function failureFromWire(wire: quorate.internal.v1.Failure.$Properties): Failure {
  const code = FAILURE_CODE_BY_WIRE_CODE.get(wire.code ?? Code.UNSPECIFIED);
  if (code === undefined)
    return { code: "internal", detail: `unknown failure code ${wire.code}: ${wire.detail ?? ""}` };
  const detail = wire.detail ?? "";
  const quota = parseQuotaDetails(wire.quota ?? undefined);
  return { code, detail, ...(wire.isVoided === true && { isVoided: true }), ...(quota && { quota }) };
}

const WIRE_CODE_BY_FAILURE_CODE: Readonly<Record<Failure["code"], quorate.internal.v1.Failure.Code>> = {
  compacted: Code.COMPACTED,
  "future-revision": Code.FUTURE_REVISION,
  "key-not-found": Code.KEY_NOT_FOUND,
  "lease-not-found": Code.LEASE_NOT_FOUND,
  "lease-exists": Code.LEASE_EXISTS,
  "lease-ttl-too-large": Code.LEASE_TTL_TOO_LARGE,
  "member-exists": Code.MEMBER_EXISTS,
  "peer-urls-exist": Code.PEER_URLS_EXIST,
  "member-not-found": Code.MEMBER_NOT_FOUND,
  "member-not-learner": Code.MEMBER_NOT_LEARNER,
  "too-many-learners": Code.TOO_MANY_LEARNERS,
  "no-voters-left": Code.NO_VOTERS_LEFT,
  "membership-unsettled": Code.MEMBERSHIP_UNSETTLED,
  "not-enough-started": Code.NOT_ENOUGH_STARTED,
  "unhealthy-cluster": Code.UNHEALTHY_CLUSTER,
  "learner-not-ready": Code.LEARNER_NOT_READY,
  "bad-transferee": Code.BAD_TRANSFEREE,
  "transfer-failed": Code.TRANSFER_FAILED,
  "no-space": Code.NO_SPACE,
  "corrupt-cluster": Code.CORRUPT_CLUSTER,
  "no-revision-left": Code.NO_REVISION_LEFT,
  "quota-exceeded": Code.QUOTA_EXCEEDED,
  "quota-not-found": Code.QUOTA_NOT_FOUND,
  "quota-invalid": Code.QUOTA_INVALID,
  "too-many-quotas": Code.TOO_MANY_QUOTAS,
  "root-user-missing": Code.ROOT_USER_MISSING,
  "root-role-missing": Code.ROOT_ROLE_MISSING,
  "user-name-empty": Code.USER_NAME_EMPTY,
  "user-exists": Code.USER_EXISTS,
  "user-not-found": Code.USER_NOT_FOUND,
  "role-name-empty": Code.ROLE_NAME_EMPTY,
  "role-exists": Code.ROLE_EXISTS,
  "role-not-found": Code.ROLE_NOT_FOUND,
  "role-not-granted": Code.ROLE_NOT_GRANTED,
  "permission-not-given": Code.PERMISSION_NOT_GIVEN,
  "permission-not-granted": Code.PERMISSION_NOT_GRANTED,
  "invalid-auth-management": Code.INVALID_AUTH_MANAGEMENT,
  "permission-denied": Code.PERMISSION_DENIED,
  "auth-revision-old": Code.AUTH_REVISION_OLD,
  "invalid-auth-token": Code.INVALID_AUTH_TOKEN,
  "range-too-large": Code.RANGE_TOO_LARGE,
  "answer-too-large": Code.ANSWER_TOO_LARGE,
  internal: Code.INTERNAL,
};

const FAILURE_CODE_BY_WIRE_CODE: ReadonlyMap<number, Failure["code"]> = new Map(
  Object.entries(WIRE_CODE_BY_FAILURE_CODE).map(([code, wire]) => [wire, code as Failure["code"]]),
);
