/**
 * Gives one instance of a service subjects of its own, beside those of its queue group. `InstanceChoice` is
 * the client's side.
 *
 * The obvious subject, with the id of the instance in it, would need new permissions and imports in the
 * brokers of users. It would also get around a rule that forbids a user one method. So an instance subject
 * lies in the inbox of the instance, where every application may send the parts of a large request. It stands
 * for one subject of the group, and ends with a secret. The instance reveals it only in its response to a
 * probe on that subject of the group. So the broker's permissions still decide who may call what.
 *
 * Secrets expire, so that a permission which is revoked ends here too. Other users may be able to read a
 * response, as with NATS's usual inbox `_INBOX`. So a probe brings a random mask, which only the service
 * sees, and the response has the secret only under that mask.
 */
import { randomBytes } from "node:crypto";
import { EMPTY_BYTES, type Clock, type Instant } from "@quorate/base";
import type { BrokerLink, LinkMessage, LinkReceiver } from "../broker-link";
import type { Headers, InstanceOptions, InstanceState, Subscription } from "../transport";
import { acceptHeaders, ECHO_HEADERS, ECHO_ID, isEcho } from "./fragment";

/**
 * The header of an instance's response to a probe: its state, its subject and the number of its connection.
 * Or {@link GONE}.
 */
export const INSTANCE_HEADER = "Quorate-Instance";
/** The instance subject has expired, or its service has stopped. The request was not carried out. */
export const GONE = "gone";

const MASK_HEADER = "Quorate-Instance-Mask";
const SECRET_BYTES = 12;
/** A secret or a mask, in hexadecimal, at the end of a text. */
const SECRET = /[0-9a-f]{24}$/;
/** A probe gets a new subject after this time. A subject works for twice as long. */
const RENEW_MS = 10_000;
/**
 * How many reply subjects are remembered to detect duplicates. A duplicate follows its original within
 * milliseconds.
 */
const REMEMBERED_REPLIES = 4096;
/** Stands for the dots of the group's subject, because the permissions allow only one token. */
const DOT_SUBSTITUTE = "~";
const INSTANCE_SUBJECT = /\.s\.([^.]+)~[0-9a-f]+$/;

/**
 * Returns the subject of the queue group that an instance subject stands for, or `undefined` for any other
 * subject.
 */
export function groupSubjectOf(subject: string): string | undefined {
  return INSTANCE_SUBJECT.exec(subject)?.[1]!.replaceAll(DOT_SUBSTITUTE, ".");
}

/** What an instance reports in its response to a probe. */
export interface InstanceInfo {
  readonly state: InstanceState;
  readonly subject: string;
  /** Changes when the instance reconnects. */
  readonly connection: string;
}

export interface Probe {
  readonly headers: Headers;
  /** Reads the headers of its response. Returns `undefined` for a release without instance subjects. */
  readonly read: (response: Headers | undefined) => InstanceInfo | undefined;
}

export function newProbe(): Probe {
  const mask = newSecret();
  return {
    headers: { ...ECHO_HEADERS, [MASK_HEADER]: mask },
    read: (response) => {
      const [state, masked = "", connection = ""] = response?.[INSTANCE_HEADER]?.split(" ") ?? [];
      if (groupSubjectOf(masked) === undefined) return undefined;
      const subject = toggleMask(masked, mask);
      return { state: state === "ready" || state === "spread" ? state : "unready", subject, connection };
    },
  };
}

/** Returns the mask of a probe, or `undefined` for any other message. */
function readProbeMask({ headers }: LinkMessage): string | undefined {
  return isEcho(headers) ? SECRET.exec(headers?.[MASK_HEADER] ?? "")?.[0] : undefined;
}

function newSecret(): string {
  return randomBytes(SECRET_BYTES).toString("hex");
}

/** Hides the secret at the end of `subject` by XOR, or shows it again. */
function toggleMask(subject: string, mask: string): string {
  return subject.replace(SECRET, (secret) =>
    (BigInt(`0x${secret}`) ^ BigInt(`0x${mask}`)).toString(16).padStart(secret.length, "0"),
  );
}

/** A subscription of a service for which instance subjects are issued. */
interface Registration {
  readonly options: InstanceOptions;
  readonly receive: LinkReceiver;
  /** The last two tokens of the instance subjects, by the subject of the group. The newest comes first. */
  readonly tokens: Map<string, readonly string[]>;
}

/** An instance subject that was given to clients. */
interface IssuedSubject {
  readonly registration: Registration;
  readonly groupSubject: string;
  readonly at: Instant;
  readonly connection: number;
}

/** The instance subjects of one connection. */
export class InstanceSubjects {
  /** The valid instance subjects, by their last two tokens. */
  readonly #issued = new Map<string, IssuedSubject>();
  /** The reply subjects of the latest requests. Each request has its own. */
  #replies = new Set<string>();
  #earlierReplies = new Set<string>();
  #connection = 0;

  constructor(
    private readonly link: BrokerLink,
    private readonly clock: Clock,
    private readonly acceptsReply: (reply: string, subject: string) => boolean,
  ) {}

  /**
   * @param receive Gets the requests to instance subjects, as if they had come on the subject of the group.
   * @returns Its `receiveFromGroup` must see each message of the group first. It returns true if that was a
   *   probe.
   */
  serve(
    options: InstanceOptions,
    receive: LinkReceiver,
  ): Subscription & { readonly receiveFromGroup: (message: LinkMessage) => boolean } {
    const registration: Registration = { options, receive, tokens: new Map() };
    return {
      receiveFromGroup: (message) => {
        const mask = options.subjects.includes(message.subject) ? readProbeMask(message) : undefined;
        if (mask === undefined) options.sawRequestOfGroup?.(message);
        else this.#respondToProbe(message, mask, this.#currentToken(registration, message.subject));
        return mask !== undefined;
      },
      unsubscribe: () => {
        for (const token of [...registration.tokens.values()].flat()) this.#issued.delete(token);
      },
    };
  }

  /**
   * Called when the connection breaks. Requests and responses may be lost with it, and their clients would
   * wait for their timeouts. So the present subjects count as unready from now on, and clients treat the next
   * ones as those of another instance.
   */
  disconnected(): void {
    this.#connection += 1;
  }

  /** Handles a message to `<inbox>.<token>` that nothing else takes. */
  receive(token: string, message: LinkMessage): void {
    // A duplicate must not get the response "gone" either, or its client would send the request again.
    if (this.#isDuplicate(message)) return;
    const issued = this.#issued.get(token);
    if (issued === undefined || this.clock.now() - issued.at >= 2 * RENEW_MS) {
      if (groupSubjectOf(message.subject) !== undefined) this.#respond(message, { [INSTANCE_HEADER]: GONE });
      return;
    }
    const { payload, headers, reply, isLasting } = message;
    const request = { subject: issued.groupSubject, payload, headers, reply, isLasting, noResponders: false };
    const mask = readProbeMask(message);
    if (mask !== undefined) return this.#respondToProbe(request, mask, token);
    if (reply !== undefined) this.#remember(reply);
    issued.registration.receive(request);
  }

  /**
   * True if the request was received before. A broker delivers a message to a queue group once, but may
   * deliver it to an inbox on several paths. A write must not take effect twice.
   */
  #isDuplicate({ reply = "" }: LinkMessage): boolean {
    return this.#replies.has(reply) || this.#earlierReplies.has(reply);
  }

  #remember(reply: string): void {
    if (this.#replies.size === REMEMBERED_REPLIES) {
      this.#earlierReplies = this.#replies;
      this.#replies = new Set();
    }
    this.#replies.add(reply);
  }

  #currentToken(registration: Registration, groupSubject: string): string {
    const at = this.clock.now();
    const [newest, expired] = registration.tokens.get(groupSubject) ?? [];
    const issued = this.#issued.get(newest ?? "");
    const connection = this.#connection;
    if (issued?.connection === connection && at - issued.at < RENEW_MS) return newest!;
    const token = `s.${groupSubject.replaceAll(".", DOT_SUBSTITUTE)}${DOT_SUBSTITUTE}${newSecret()}`;
    if (expired !== undefined) this.#issued.delete(expired);
    this.#issued.set(token, { registration, groupSubject, at, connection });
    registration.tokens.set(groupSubject, newest === undefined ? [token] : [token, newest]);
    return token;
  }

  #respondToProbe(probe: LinkMessage, mask: string, token: string): void {
    const { connection, registration } = this.#issued.get(token)!;
    const state = connection === this.#connection ? registration.options.state() : "unready";
    const instance = `${state} ${toggleMask(`${this.link.inbox}.${token}`, mask)} ${connection}`;
    this.#respond(probe, { ...acceptHeaders(ECHO_ID, probe.reply ?? ""), [INSTANCE_HEADER]: instance });
  }

  #respond({ reply, subject }: LinkMessage, headers: Headers): void {
    if (reply !== undefined && this.acceptsReply(reply, subject))
      this.link.send(reply, EMPTY_BYTES, undefined, headers);
  }
}
