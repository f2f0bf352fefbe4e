import type { QuorateError, Failure } from "@quorate/client";
import { identifyFailure } from "@quorate/client/internal";
import { commandName } from "../terminal/command-name";

/**
 * The advice to print for each error that the cluster can return. When a text is printed, `quorate` in its
 * commands is replaced by the name under which the program was invoked.
 */
const ADVICE_BY_FAILURE: Partial<Record<Failure, string>> = {
  compacted: "That history is deleted. Leave out --rev, or choose a later revision.",
  "future-revision":
    "The cluster has not reached that revision yet: `quorate status` shows its newest revision.",
  "lease-not-found":
    "It has expired, was revoked, or never existed. `quorate lease list` shows those that exist.",
  "member-not-found": "`quorate member list` shows the ids of all members.",
  "bad-transferee": "Only a voter can lead. `quorate member list` shows the ids of all members.",
  "peer-urls-exist":
    "`quorate member list` shows who has them. Remove that member first, or give other URLs.",
  "learner-not-ready": "The learner is still catching up. Start it if it doesn't run, and try again.",
  "member-not-learner": "This member votes already.",
  "too-many-learners": "Promote or remove the other learner first.",
  "not-enough-started":
    "The others would lose quorum. Start the members that are down, or add one first. If a new member is catching up, try again.",
  "unhealthy-cluster": "Start the members that are down, then try again.",
  "no-space":
    "Delete keys, then free the history with `quorate compact REVISION`. `quorate status` shows the newest revision.",
  "corrupt-cluster": "`quorate alarm list` names the members with corrupt data.",
  "key-not-provided": "A key has at least one character.",
  "too-large": "A request has at most 1.5 MiB, unless --max-request-bytes of the members allows more.",
  "too-many-operations":
    "Divide the transaction: each list has at most 128 operations, unless --max-txn-ops allows more.",
  "user-name-empty":
    "This cluster requires authentication: --user NAME:PASSWORD, or the variable QUORATE_USER.",
  "invalid-password": "Check --user and its password.",
  "permission-denied":
    "`quorate user get NAME --detail` shows what a user may do. Only a user with the role root may change users, roles, quotas and members.",
  "root-user-missing": "Add it first: `quorate user add root`.",
  "duplicate-key": "A transaction writes each key only once.",
  "key-not-found": "--ignore-value and --ignore-lease need a key that exists.",
};

/**
 * Returns the name of the cluster error behind `error`, such as "no-leader". This also works if a command has
 * wrapped the original error, or has thrown etcd's error message itself.
 */
export function underlyingFailure(error: unknown): Failure | undefined {
  if (!(error instanceof Error)) return undefined;
  const { failure } = error as Partial<QuorateError>;
  return failure ?? identifyFailure(undefined, error.message) ?? underlyingFailure(error.cause);
}

/**
 * Returns advice on what the user can do after an error, or `undefined` if the error's message says enough.
 */
export function adviceOn(error: Error): string | undefined {
  const failure = underlyingFailure(error);
  return failure && ADVICE_BY_FAILURE[failure]?.replaceAll("`quorate ", `\`${commandName()} `);
}

/**
 * Returns true if the error doesn't show why the call failed, so that the cluster must be queried to find
 * out.
 */
export function needsDiagnosis({ code, failure }: Pick<QuorateError, "code" | "failure">): boolean {
  if (failure === "answers-lost") return false; // the message explains it
  return code === "DEADLINE_EXCEEDED" || failure === "timeout" || failure === "no-leader";
}
