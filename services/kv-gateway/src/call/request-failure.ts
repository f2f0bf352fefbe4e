import type { RequestError } from "@quorate/mvcc";
import type { Failure } from "@quorate/wire";

/**
 * Why a request failed. Only `status.ts` turns the code into the status and text that clients see.
 */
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
  /** After how many milliseconds the client may repeat the request. */
  readonly retryMs?: number;
}

/** Failures that a raft-node reports after it executed the request. The outcome is known. */
export type ExecutionFailureCode = Failure["code"];

/** Failures on the way to a raft-node, or on the way back. */
export type DeliveryFailureCode =
  /** No answer came in time. The next two codes add the reason, as in etcd. */
  | "timeout"
  | "timeout-leader-failed"
  | "timeout-connection-lost"
  /** The caller requires a leader, and none is known. */
  | "no-leader"
  | "too-many-requests"
  | "too-large"
  /** The answer is larger than the gateway may join, or than the caller can receive. */
  | "answer-too-large"
  | "stopped"
  /** The audit log can't be written, and requests are refused until it can. */
  | "audit-log-behind"
  /** The caller's own deadline has passed. The caller may still read the answer. */
  | "deadline-exceeded"
  /** The home member does not lead, and the request may not go to another member. */
  | "not-leader"
  /** The request is about one member, which does not answer. */
  | "member-unreachable";

/** Faults of the request itself. They are found before anything is sent to a member. */
export type ValidationFailureCode =
  | RequestError["code"]
  /** The request can't be decoded. `detail` says where. */
  | "malformed"
  /** The message is larger than the limit. `detail` has both sizes. */
  | "message-too-large"
  /** The rest of the message didn't come in time. `detail` says so. */
  | "late-message"
  /** The gRPC stream has broken messages, or the wrong number of them. `detail` says which. */
  | "unreadable-message"
  /** The health check names a service that this process does not know. */
  | "unknown-service"
  /** The URLs of a new member are invalid. */
  | "bad-member-urls"
  /** The version for a downgrade is malformed, or no possible target. */
  | "bad-downgrade-version"
  | "bad-downgrade-target"
  | "unimplemented"
  | "unsupported-content-type";

/** Failures of locks and elections. */
export type RecipeFailureCode =
  /** The lock's key does not exist any more: its lease has expired, or a client deleted it. */
  "session-expired" | "not-elected" | "nobody-elected" | "leader-not-provided";

/** Failures of a login. */
export type LoginFailureCode =
  /** The user doesn't exist, or the password is wrong. The caller isn't told which. */
  | "authentication-failed"
  | "no-password-user"
  | "auth-not-enabled"
  | "check-only-key"
  /** Some members run an earlier build, which has no users. */
  | "members-without-users"
  /** Some members run a build that can't replace the key of tokens. */
  | "members-with-fixed-key";

export type FailureCode =
  LoginFailureCode | ExecutionFailureCode | DeliveryFailureCode | ValidationFailureCode | RecipeFailureCode;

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
