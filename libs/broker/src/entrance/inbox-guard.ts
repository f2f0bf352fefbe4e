import { Transform, type TransformCallback } from "node:stream";
import { loginOf } from "@quorate/transport-nats";
import { ANONYMOUS_INBOX, ANONYMOUS_USER } from "@quorate/wire";
import { REFUSED_PREFIX } from "../config/broker-users";

export interface InboxGuardOptions {
  /** Lets the client subscribe to all of `_INBOX`, and so hear the answers to other plain NATS clients. */
  readonly sharesInboxes: boolean;
  /** The public key of the broker's only user with a secret. If it is set, a client with any other login counts as one without. */
  readonly onlyKey?: string | undefined;
}

/** The broker's own limit for a line, `max_control_line`. */
const LINE_BYTES_MAX = 4096;
const LINE_END_BYTES = 2;
const NEWLINE = 0x0a;
/** How many words may follow each verb, at least and at most. */
const ARGUMENTS = new Map<string, readonly [number, number]>([
  ["PUB", [2, 3]],
  ["HPUB", [3, 4]],
  ["SUB", [2, 3]],
  ["UNSUB", [1, 2]],
  ["PING", [0, 0]],
  ["PONG", [0, 0]],
]);

/** A client has sent something that is not the NATS protocol. */
export class NatsProtocolError extends Error {
  override readonly name = "NatsProtocolError";
  readonly code = "nats-protocol";
}

/**
 * Passes on what a client without a secret sends to the broker after its login, and keeps it from the inboxes of others. These clients are
 * one user to the broker, whose permissions can't tell `_INBOX.*` from `_INBOX.name`. So an inbox belongs to whoever knows its random name.
 *
 * Each line is written anew, so the broker can't read it differently. The broker itself sends the refusals: an error of ours could land in
 * the middle of a message.
 */
export class InboxGuard extends Transform {
  /** The beginning of a line whose end hasn't arrived. */
  #line = "";
  #payloadBytesLeft = 0;

  constructor(private readonly options: InboxGuardOptions) {
    super();
  }

  override _transform(chunk: Buffer, _encoding: BufferEncoding, done: TransformCallback): void {
    const parts: Buffer[] = [];
    for (let at = 0; at < chunk.length;) {
      if (this.#payloadBytesLeft > 0) {
        const payload = chunk.subarray(at, at + this.#payloadBytesLeft);
        parts.push(payload);
        this.#payloadBytesLeft -= payload.length;
        at += payload.length;
        continue;
      }
      const end = chunk.indexOf(NEWLINE, at) + 1;
      this.#line += chunk.toString("latin1", at, end || chunk.length);
      if (this.#line.length > LINE_BYTES_MAX) return done(new NatsProtocolError("a line is too long"));
      if (end === 0) break;
      const line = this.#checked(this.#line);
      if (line === undefined) return done(new NatsProtocolError("a line is no command of a client"));
      parts.push(Buffer.from(line, "latin1"));
      this.#line = "";
      at = end;
    }
    done(undefined, parts.length === 1 ? parts[0] : Buffer.concat(parts));
  }

  /** Returns the line for the broker, or `undefined` if it is invalid. */
  #checked(line: string): string | undefined {
    const [first = "", ...words] = line.match(/[^ \t\r\n]+/g) ?? [];
    const verb = first.toUpperCase();
    const [min, max] = ARGUMENTS.get(verb) ?? [];
    if (min === undefined || max === undefined || words.length < min || words.length > max) return undefined;
    let isRefused = verb === "SUB" && hearsOthers(words[0]!, this.options);
    if (verb === "PUB" || verb === "HPUB") {
      const bytes = words.at(-1)!;
      if (!/^\d{1,9}$/.test(bytes)) return undefined;
      // The broker closes the connection unless exactly this many bytes and CR LF follow.
      this.#payloadBytesLeft = Number(bytes) + LINE_END_BYTES;
      isRefused = words.length === max && isForeignReply(words[1]!, this.options);
    }
    if (isRefused) words[0] = `${REFUSED_PREFIX}.${words[0]}`;
    return `${[verb, ...words].join(" ")}\r\n`;
  }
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

/** True if an answer to `reply` would reach a service, or an application with a secret. */
function isForeignReply(reply: string, { onlyKey }: InboxGuardOptions): boolean {
  const [root, , group, user] = reply.split(".", 4);
  // A client names its inbox after its login, also if the entrance has ignored that.
  const hasSecret = onlyKey === undefined ? user !== ANONYMOUS_USER : user === loginOf(onlyKey);
  return root === "q" || (root === "quorate" && (group !== "inbox" || hasSecret));
}
