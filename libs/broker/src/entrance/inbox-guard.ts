import { ANONYMOUS_INBOX, ANONYMOUS_USER } from "@quorate/protocol";
import { loginOf } from "@quorate/transport-nats";
import { REFUSED_PREFIX } from "../config/broker-users";

export interface InboxGuardOptions {
  /** Lets the client subscribe to all of `_INBOX`, and so hear the responses to other plain NATS clients. */
  readonly sharesInboxes: boolean;
  /** The public key of the broker's only user with a secret. If it is set, a client with any other login counts as one without. */
  readonly onlyKey?: string | undefined;
}

/** A line of a client. */
export interface Command {
  readonly verb: string;
  readonly words: readonly string[];
  readonly reply?: string | undefined;
  /** The size of the message that follows, with its headers. The broker closes the connection unless CR LF comes after it. */
  readonly payloadBytes?: number;
  readonly headerBytes: number;
}

/** How many words may follow each verb, at least and at most. */
const ARGUMENTS = new Map<string, readonly [number, number]>([
  ["PUB", [2, 3]],
  ["HPUB", [3, 4]],
  ["SUB", [2, 3]],
  ["UNSUB", [1, 2]],
  ["PING", [0, 0]],
  ["PONG", [0, 0]],
]);
const SIZE = /^\d{1,9}$/;

/**
 * Reads a line that a client without a secret sends after its login, and keeps the client from the inboxes of others. These clients are
 * one user to the broker, whose permissions can't tell `_INBOX.*` from `_INBOX.name`. So an inbox belongs to whoever knows its random name.
 *
 * A forbidden command gets a subject that the broker refuses. So clients see the broker's usual error.
 *
 * @returns `undefined` if the line is no command of a client.
 */
export function guardedCommand(line: string, options: InboxGuardOptions): Command | undefined {
  const command = commandOf(line);
  if (command === undefined) return undefined;
  const { verb, words, reply } = command;
  const isForbidden =
    verb === "SUB" ? hearsOthers(words[0]!, options) : reply !== undefined && isForeignReply(reply, options);
  return isForbidden ? { ...command, words: words.with(0, `${REFUSED_PREFIX}.${words[0]}`) } : command;
}

/** Like {@link guardedCommand}, but forbids nothing. */
export function commandOf(line: string): Command | undefined {
  const [first = "", ...words] = line.match(/[^ \t\r\n]+/g) ?? [];
  const verb = first.toUpperCase();
  const [min, max] = ARGUMENTS.get(verb) ?? [];
  if (min === undefined || max === undefined || words.length < min || words.length > max) return undefined;
  if (verb !== "PUB" && verb !== "HPUB") return { verb, words, headerBytes: 0 };
  const headerBytes = verb === "HPUB" ? words.at(-2)! : "0";
  const bytes = words.at(-1)!;
  if (!SIZE.test(headerBytes) || !SIZE.test(bytes)) return undefined;
  const reply = words.length === max ? words[1] : undefined;
  return { verb, words, reply, payloadBytes: Number(bytes), headerBytes: Number(headerBytes) };
}

/**
 * True if a wildcard stands where an inbox has its name. It may not stand for a cluster or its services either: the broker's lists of
 * denied subjects miss such patterns.
 */
function hearsOthers(subject: string, { sharesInboxes }: InboxGuardOptions): boolean {
  const tokens = subject.split(".");
  const wildcardAt = tokens.findIndex((token) => token === "*" || token === ">");
  if (wildcardAt <= 0) return wildcardAt === 0;
  const [root, , group] = tokens;
  if (root === ANONYMOUS_INBOX) return wildcardAt === 1 && !sharesInboxes;
  if (root !== "q" && root !== "quorate") return false;
  return wildcardAt < (group === "inbox" ? 5 : 3);
}

/** True if a response to `reply` would reach a service, or an application with a secret. */
function isForeignReply(reply: string, { onlyKey }: InboxGuardOptions): boolean {
  const [root, , group, user] = reply.split(".", 4);
  // A client names its inbox after its login, also if the entrance has ignored that.
  const hasSecret = onlyKey === undefined ? user !== ANONYMOUS_USER : user === loginOf(onlyKey);
  return root === "q" || (root === "quorate" && (group !== "inbox" || hasSecret));
}
