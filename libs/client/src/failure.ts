import { failureNameForText, type FailureName } from "@quorate/protocol";

/**
 * Maps some of the cluster's failure names to the names that the library reports instead. Most of these
 * failures have the same message as the failure that they are mapped to. etcd sends only messages, so with
 * etcd the library could not tell the two apart.
 */
const RENAMED_FAILURES = {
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
 * The name of a failure, which tells apart errors with the same `code`. The most frequent ones are
 * `compacted`, `future-revision`, `lease-not-found`, `lease-exists`, `no-space`, `quota-exceeded`,
 * `too-large`, `too-many-operations`, `too-many-requests`, `no-leader`, `timeout`, `permission-denied` and
 * `invalid-password`. `answers-lost` means that the broker takes requests, but no response reaches this
 * client.
 */
export type Failure =
  | Exclude<FailureName, keyof typeof RENAMED_FAILURES | "deadline-exceeded">
  | "invalid-password"
  | "answers-lost";

/**
 * Returns the library's name for a server's failure.
 *
 * @param name The server's name for the failure. etcd sends no name, so its failures are identified by their
 *   exact text.
 */
export function identifyFailure(name: string | undefined, text: string): Failure | undefined {
  const serverName = name ?? failureNameForText(text);
  if (serverName === "deadline-exceeded") return undefined; // the code DEADLINE_EXCEEDED says that already
  return serverName !== undefined && Object.hasOwn(RENAMED_FAILURES, serverName)
    ? RENAMED_FAILURES[serverName as keyof typeof RENAMED_FAILURES]
    : (serverName as Failure | undefined);
}

/**
 * Returns the name of the failure for an error message of etcd, or `undefined` if the message is unknown. If
 * you have a {@link QuorateError}, read its `failure` field instead, which also covers failures that etcd
 * doesn't have.
 */
export function failureOf(message: string): Failure | undefined {
  // The library may add context before or after etcd's text, so try each part of the message.
  const messageParts = [...message.matchAll(/: | \(/g)].flatMap(({ index }) => [
    message.slice(index + 2),
    message.slice(0, index),
  ]);
  return [message, ...messageParts]
    .map((text) => identifyFailure(undefined, text))
    .find((failure) => failure !== undefined);
}
