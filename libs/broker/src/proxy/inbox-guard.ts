import { ANONYMOUS_INBOX, ANONYMOUS_USER } from "@quorate/protocol";
import { inboxTokenForKey } from "@quorate/transport-nats";
import { REFUSED_PREFIX } from "../config/broker-users";

export interface InboxGuardOptions {
  /** Lets the client subscribe to all of `_INBOX`, and so read the responses to other plain NATS clients. */
  readonly sharesInboxes: boolean;
  /**
   * If set, the broker has only one authenticated user, and this is its public key. A client with any other
   * credentials is treated as anonymous.
   */
  readonly onlyKey?: string | undefined;
}

/** A parsed line of the NATS protocol that a client has sent. */
export interface NatsCommand {
  readonly verb: string;
  readonly args: readonly string[];
  readonly reply?: string | undefined;
  /**
   * The size of the message that follows the line, including its headers. The broker closes the connection if
   * the message is not followed by CR LF.
   */
  readonly payloadBytes?: number;
  readonly headerBytes: number;
}

/** The minimum and maximum number of arguments of each verb. */
const ARGUMENT_COUNTS = new Map<string, readonly [number, number]>([
  ["PUB", [2, 3]],
  ["HPUB", [3, 4]],
  ["SUB", [2, 3]],
  ["UNSUB", [1, 2]],
  ["PING", [0, 0]],
  ["PONG", [0, 0]],
]);
const BYTE_COUNT_PATTERN = /^\d{1,9}$/;

/**
 * Parses a line that an anonymous client sends after its login, and keeps the client out of other clients'
 * inboxes. All anonymous clients are one user to the broker, and the broker's permissions can't distinguish
 * `_INBOX.*` from `_INBOX.name`. So the proxy forbids such wildcards, and an inbox belongs to whoever knows
 * its random name.
 *
 * A forbidden command is rewritten to a subject that the broker refuses. So clients see the broker's usual
 * error.
 *
 * @returns `undefined` if the line is not a valid client command.
 */
export function parseGuardedCommand(line: string, options: InboxGuardOptions): NatsCommand | undefined {
  const command = parseNatsCommand(line);
  if (command === undefined) return undefined;
  const { verb, args, reply } = command;
  const isForbidden =
    verb === "SUB"
      ? matchesForeignSubjects(args[0]!, options)
      : reply !== undefined && isForeignReply(reply, options);
  return isForbidden ? { ...command, args: args.with(0, `${REFUSED_PREFIX}.${args[0]}`) } : command;
}

/** Parses a client's line like {@link parseGuardedCommand}, but forbids nothing. */
export function parseNatsCommand(line: string): NatsCommand | undefined {
  const [rawVerb = "", ...args] = line.match(/[^ \t\r\n]+/g) ?? [];
  const verb = rawVerb.toUpperCase();
  const [argCountMin, argCountMax] = ARGUMENT_COUNTS.get(verb) ?? [];
  if (
    argCountMin === undefined ||
    argCountMax === undefined ||
    args.length < argCountMin ||
    args.length > argCountMax
  )
    return undefined;
  if (verb !== "PUB" && verb !== "HPUB") return { verb, args, headerBytes: 0 };
  const headerBytes = verb === "HPUB" ? args.at(-2)! : "0";
  const totalBytes = args.at(-1)!;
  if (!BYTE_COUNT_PATTERN.test(headerBytes) || !BYTE_COUNT_PATTERN.test(totalBytes)) return undefined;
  const reply = args.length === argCountMax ? args[1] : undefined;
  return { verb, args, reply, payloadBytes: Number(totalBytes), headerBytes: Number(headerBytes) };
}

/**
 * True if a subscription would match other clients' inboxes, because it has a wildcard in place of the inbox
 * name. A wildcard in place of the cluster or service name counts too, because the broker's deny lists miss
 * such patterns.
 */
function matchesForeignSubjects(subject: string, { sharesInboxes }: InboxGuardOptions): boolean {
  const tokens = subject.split(".");
  const wildcardIndex = tokens.findIndex((token) => token === "*" || token === ">");
  if (wildcardIndex <= 0) return wildcardIndex === 0;
  const [firstToken, , thirdToken] = tokens;
  if (firstToken === ANONYMOUS_INBOX) return wildcardIndex === 1 && !sharesInboxes;
  if (firstToken !== "q" && firstToken !== "quorate") return false;
  return wildcardIndex < (thirdToken === "inbox" ? 5 : 3);
}

/** True if a response to `reply` would reach a service, or an application with a secret. */
function isForeignReply(reply: string, { onlyKey }: InboxGuardOptions): boolean {
  const [firstToken, , thirdToken, inboxOwner] = reply.split(".", 4);
  // A client builds its inbox name from its login. It does so even if the proxy has discarded that login and
  // treats the client as anonymous. So with `onlyKey`, only that key's inbox counts as the inbox of an
  // authenticated user.
  const isInboxOfAuthenticatedUser =
    onlyKey === undefined ? inboxOwner !== ANONYMOUS_USER : inboxOwner === inboxTokenForKey(onlyKey);
  return (
    firstToken === "q" || (firstToken === "quorate" && (thirdToken !== "inbox" || isInboxOfAuthenticatedUser))
  );
}
