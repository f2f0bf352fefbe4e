import { failureWithText, type FailureName } from "@quorate/protocol";

/** The cluster's failures that the library calls otherwise. Most have the text of another one, so etcd could not tell them apart. */
const RENAMED = {
  "authentication-failed": "invalid-password",
  "empty-operation": "key-not-found",
  "member-unreachable": "stopped",
  "membership-unsettled": "timeout",
  "no-voters-left": "not-enough-started",
  "timeout-connection-lost": "timeout",
  "timeout-leader-failed": "timeout",
  "transfer-failed": "timeout",
} as const satisfies Partial<Record<FailureName, string>>;

/**
 * The name of a failure, which tells apart errors with the same `code`. The most frequent ones are `compacted`, `future-revision`,
 * `lease-not-found`, `lease-exists`, `no-space`, `quota-exceeded`, `too-large`, `too-many-operations`, `too-many-requests`, `no-leader`,
 * `timeout`, `permission-denied` and `invalid-password`. `answers-lost` means that the broker takes requests, but no response reaches this client.
 */
export type Failure =
  Exclude<FailureName, keyof typeof RENAMED | "deadline-exceeded"> | "invalid-password" | "answers-lost";

/** @param name What the server calls the failure. etcd sends no name, and then its exact text decides. */
export function failureNamed(name: string | undefined, text: string): Failure | undefined {
  const known = name ?? failureWithText(text);
  if (known === "deadline-exceeded") return undefined; // the code says that, wherever the deadline was noticed
  return known !== undefined && Object.hasOwn(RENAMED, known)
    ? RENAMED[known as keyof typeof RENAMED]
    : (known as Failure | undefined);
}

/**
 * Returns the failure that has this text in etcd, or `undefined`. For a {@link QuorateError}, use its `failure`, which also names the failures
 * that etcd doesn't have.
 */
export function failureOf(message: string): Failure | undefined {
  // The library may say before or after etcd's text what it was doing.
  const parts = [...message.matchAll(/: | \(/g)].flatMap(({ index }) => [
    message.slice(index + 2),
    message.slice(0, index),
  ]);
  return [message, ...parts]
    .map((text) => failureNamed(undefined, text))
    .find((failure) => failure !== undefined);
}
