/**
 * Lets a client address one particular instance of a service. For this, the instance gets private subjects
 * ("instance subjects") besides the subjects of its queue group. `InstanceChoice` is the client's side.
 *
 * A plain subject with the instance's id in it would need new permissions and imports in users' brokers. It
 * would also bypass a broker rule that forbids a user to call a certain method. So an instance subject lies
 * in the instance's inbox. Every application may already publish there, to send the parts of a large request.
 *
 * Each instance subject stands for one subject of the queue group, and ends with a secret. To learn the
 * secret, a client must send a probe request to that group subject. So the broker's permissions still decide
 * who may call what. Secrets expire, so that a revoked permission also ends access to the instance subject.
 *
 * Other users may be able to read the probe's response, as with NATS's usual inbox `_INBOX`. So a probe
 * carries a random mask, which only the service sees. The response contains the secret XORed with that mask.
 */
import { randomBytes } from "node:crypto";
import { EMPTY_BYTES, type Clock, type Instant } from "@quorate/base";
import type { BrokerLink, LinkMessage, LinkReceiver } from "../broker-link";
import type { Headers, InstanceOptions, InstanceState, Subscription } from "../transport";
import { acceptHeaders, ECHO_HEADERS, ECHO_ID, isEcho } from "./fragment";

/**
 * The header with which a service instance responds to a client's probe. The value has the instance's state,
 * its private subject, and a number that changes when the instance reconnects. The value is {@link GONE} if
 * the private subject is no longer valid.
 */
export const INSTANCE_HEADER = "Quorate-Instance";
/**
 * The value of the instance header if a service instance's private subject has expired, or the service has
 * stopped. The request was not executed.
 */
export const GONE = "gone";

/**
 * The header in which a client's probe carries a random mask. The response XORs the secret of the private
 * subject with this mask, to hide it from other users.
 */
const MASK_HEADER = "Quorate-Instance-Mask";
const SECRET_BYTES = 12;
/** A secret or a mask, in hexadecimal, at the end of a text. */
const TRAILING_SECRET = /[0-9a-f]{24}$/;
/**
 * After this time, a service instance issues a new private subject to probing clients. Each subject stays
 * valid for twice this time.
 */
const SUBJECT_RENEWAL_MS = 10_000;
/**
 * How many reply subjects are remembered, to detect requests that the broker delivers twice. A duplicate
 * follows its original within milliseconds.
 */
const REMEMBERED_REPLY_SUBJECTS = 4096;
/**
 * An instance's private subject contains the subject of its queue group, with each dot replaced by this
 * character. The broker's permissions allow only one subject token in that place.
 */
const DOT_SUBSTITUTE = "~";
const INSTANCE_SUBJECT = /\.s\.([^.]+)~[0-9a-f]+$/;

/**
 * Returns the subject of the queue group that an instance subject stands for, or `undefined` for any other
 * subject.
 */
export function groupSubjectOf(subject: string): string | undefined {
  return INSTANCE_SUBJECT.exec(subject)?.[1]!.replaceAll(DOT_SUBSTITUTE, ".");
}

/** What a service instance reports about itself when a client probes it. */
export interface InstanceInfo {
  readonly state: InstanceState;
  /** The private subject that addresses only this instance. */
  readonly subject: string;
  /** Identifies the instance's current connection to the broker. Changes when the instance reconnects. */
  readonly connection: string;
}

/** A request that asks a service instance for its state and its private subject. */
export interface Probe {
  readonly headers: Headers;
  /**
   * Parses the headers of the probe's response. Returns `undefined` if the responder is an older release
   * without instance subjects.
   */
  readonly read: (response: Headers | undefined) => InstanceInfo | undefined;
}

export function newProbe(): Probe {
  const mask = newSecret();
  return {
    headers: { ...ECHO_HEADERS, [MASK_HEADER]: mask },
    read: (response) => {
      const [state, maskedSubject = "", connection = ""] = response?.[INSTANCE_HEADER]?.split(" ") ?? [];
      if (groupSubjectOf(maskedSubject) === undefined) return undefined;
      const subject = toggleMask(maskedSubject, mask);
      return { state: state === "ready" || state === "spread" ? state : "unready", subject, connection };
    },
  };
}

/**
 * If the message is a client's probe, returns the random mask with which the response must XOR the secret.
 * Otherwise returns `undefined`.
 */
function readProbeMask({ headers }: LinkMessage): string | undefined {
  return isEcho(headers) ? TRAILING_SECRET.exec(headers?.[MASK_HEADER] ?? "")?.[0] : undefined;
}

function newSecret(): string {
  return randomBytes(SECRET_BYTES).toString("hex");
}

/** XORs the secret at the end of `subject` with `mask`. Applying the same mask again restores the secret. */
function toggleMask(subject: string, mask: string): string {
  return subject.replace(TRAILING_SECRET, (secret) =>
    (BigInt(`0x${secret}`) ^ BigInt(`0x${mask}`)).toString(16).padStart(secret.length, "0"),
  );
}

/**
 * A service's queue group subscription, for which this instance issues private subjects (instance subjects)
 * to clients.
 */
interface ServiceRegistration {
  readonly options: InstanceOptions;
  readonly receive: LinkReceiver;
  /**
   * For each subject of the queue group, the tokens of its two most recently issued instance subjects, newest
   * first. A token is the part of an instance subject after the inbox prefix.
   */
  readonly tokens: Map<string, readonly string[]>;
}

/** An instance subject that was given to clients. */
interface IssuedSubject {
  readonly registration: ServiceRegistration;
  readonly groupSubject: string;
  readonly issuedAt: Instant;
  /**
   * The number of the broker connection on which the subject was issued. The number rises with each
   * disconnect.
   */
  readonly connection: number;
}

/**
 * Issues and serves the instance subjects of one connection: private subjects with which clients address this
 * instance of a service rather than its queue group.
 */
export class InstanceSubjects {
  /** The valid instance subjects, keyed by the part that follows the inbox prefix. */
  readonly #issuedSubjects = new Map<string, IssuedSubject>();
  /**
   * The reply subjects of the latest requests, for detecting duplicates. Each request has a unique reply
   * subject.
   */
  #recentReplySubjects = new Set<string>();
  /** The previous generation of `#recentReplySubjects`, which moves here when it is full. */
  #previousReplySubjects = new Set<string>();
  /** Identifies the current connection to the broker. Rises with each disconnect. */
  #connectionNumber = 0;

  constructor(
    private readonly link: BrokerLink,
    private readonly clock: Clock,
    private readonly acceptsReply: (reply: string, subject: string) => boolean,
  ) {}

  /**
   * Starts to issue instance subjects for a service's queue group subscription.
   *
   * @param receive Receives the requests to instance subjects, as if they had arrived on the queue group's
   *   subject.
   * @returns A subscription. The caller must pass each message of the queue group to its `receiveFromGroup`
   *   first, which returns true if the message was a probe and has been answered.
   */
  serve(
    options: InstanceOptions,
    receive: LinkReceiver,
  ): Subscription & { readonly receiveFromGroup: (message: LinkMessage) => boolean } {
    const registration: ServiceRegistration = { options, receive, tokens: new Map() };
    return {
      receiveFromGroup: (message) => {
        const mask = options.subjects.includes(message.subject) ? readProbeMask(message) : undefined;
        if (mask === undefined) options.sawRequestOfGroup?.(message);
        else this.#respondToProbe(message, mask, this.#currentToken(registration, message.subject));
        return mask !== undefined;
      },
      unsubscribe: () => {
        for (const token of [...registration.tokens.values()].flat()) this.#issuedSubjects.delete(token);
      },
    };
  }

  /**
   * Called when the connection to the broker breaks. Requests and responses may be lost with the connection,
   * and their clients would wait until their timeouts. To warn these clients, probes of the subjects issued
   * so far get the response "unready". Subjects that are issued later look to a client like those of another
   * instance.
   */
  disconnected(): void {
    this.#connectionNumber += 1;
  }

  /**
   * Handles a message to `<inbox>.<token>` that matches no other receiver, and so may be a request to an
   * instance subject.
   */
  receive(token: string, message: LinkMessage): void {
    // A duplicate is dropped even if its subject has expired. The response "gone" would make the client
    // resend a request that was already executed.
    if (this.#isDuplicate(message)) return;
    const issuedSubject = this.#issuedSubjects.get(token);
    if (issuedSubject === undefined || this.clock.now() - issuedSubject.issuedAt >= 2 * SUBJECT_RENEWAL_MS) {
      if (groupSubjectOf(message.subject) !== undefined) this.#respond(message, { [INSTANCE_HEADER]: GONE });
      return;
    }
    const { payload, headers, reply, isLasting } = message;
    const request = {
      subject: issuedSubject.groupSubject,
      payload,
      headers,
      reply,
      isLasting,
      noResponders: false,
    };
    const mask = readProbeMask(message);
    if (mask !== undefined) return this.#respondToProbe(request, mask, token);
    if (reply !== undefined) this.#rememberReplySubject(reply);
    issuedSubject.registration.receive(request);
  }

  /**
   * True if the request was received before. A broker delivers a message to a queue group once, but may
   * deliver it to an inbox on several paths. A write must not take effect twice.
   */
  #isDuplicate({ reply = "" }: LinkMessage): boolean {
    return this.#recentReplySubjects.has(reply) || this.#previousReplySubjects.has(reply);
  }

  #rememberReplySubject(reply: string): void {
    if (this.#recentReplySubjects.size === REMEMBERED_REPLY_SUBJECTS) {
      this.#previousReplySubjects = this.#recentReplySubjects;
      this.#recentReplySubjects = new Set();
    }
    this.#recentReplySubjects.add(reply);
  }

  /**
   * Returns the token (the part after the inbox prefix) of the private subject to give to a client. Issues a
   * new subject if the newest is too old, or belongs to an earlier connection.
   */
  #currentToken(registration: ServiceRegistration, groupSubject: string): string {
    const now = this.clock.now();
    const [newestToken, olderToken] = registration.tokens.get(groupSubject) ?? [];
    const issuedSubject = this.#issuedSubjects.get(newestToken ?? "");
    const connectionNumber = this.#connectionNumber;
    if (issuedSubject?.connection === connectionNumber && now - issuedSubject.issuedAt < SUBJECT_RENEWAL_MS)
      return newestToken!;
    const token = `s.${groupSubject.replaceAll(".", DOT_SUBSTITUTE)}${DOT_SUBSTITUTE}${newSecret()}`;
    if (olderToken !== undefined) this.#issuedSubjects.delete(olderToken);
    this.#issuedSubjects.set(token, {
      registration,
      groupSubject,
      issuedAt: now,
      connection: connectionNumber,
    });
    registration.tokens.set(groupSubject, newestToken === undefined ? [token] : [token, newestToken]);
    return token;
  }

  #respondToProbe(probe: LinkMessage, mask: string, token: string): void {
    const { connection, registration } = this.#issuedSubjects.get(token)!;
    const state = connection === this.#connectionNumber ? registration.options.state() : "unready";
    const instanceHeaderValue = `${state} ${toggleMask(`${this.link.inbox}.${token}`, mask)} ${connection}`;
    this.#respond(probe, {
      ...acceptHeaders(ECHO_ID, probe.reply ?? ""),
      [INSTANCE_HEADER]: instanceHeaderValue,
    });
  }

  #respond({ reply, subject }: LinkMessage, headers: Headers): void {
    if (reply !== undefined && this.acceptsReply(reply, subject))
      this.link.send(reply, EMPTY_BYTES, undefined, headers);
  }
}
