/**
 * Gives one instance of a service subjects of its own, beside those of its queue group. `InstanceChoice` is the other side.
 *
 * The obvious subject, with the id of the instance in it, would need new permissions and imports in the brokers of users. And it would
 * get around a rule that forbids a user one method. So an instance subject lies in the inbox of the instance, where every application may
 * send the parts of a large request. It stands for one subject of the group, and ends with a secret. The instance tells it only in its
 * answer to a probe on that subject of the group. So the broker's permissions still decide who may call what. Secrets expire, so that a
 * permission which is withdrawn ends here too.
 */
import { randomBytes } from "node:crypto";
import { EMPTY_BYTES, type Clock, type Instant } from "@quorate/base";
import type { BrokerLink, LinkMessage, LinkReceiver } from "../broker-link";
import type { Headers, InstanceOptions, InstanceState, Subscription } from "../transport";
import { acceptHeaders, ECHO_ID, isEcho } from "./fragment";

/** The header of an instance's answer to a probe: its state, its subject and the number of its connection. Or {@link GONE}. */
export const INSTANCE_HEADER = "Quorate-Instance";
/** The instance subject has expired, or its service has stopped. The request was not carried out. */
export const GONE = "gone";

/** A probe gets a new subject after this time. A subject works for twice as long. */
const RENEW_MS = 10_000;
/** A duplicate follows its original within milliseconds. */
const REPLIES_KEPT = 4096;
/** Stands for the dots of the group's subject, because the permissions allow only one token. */
const DOT = "~";
const INSTANCE_SUBJECT = /\.s\.([^.]+)~[0-9a-f]+$/;

/** Returns the subject of the queue group that an instance subject stands for, or `undefined` for any other subject. */
export function groupSubjectOf(subject: string): string | undefined {
  return INSTANCE_SUBJECT.exec(subject)?.[1]!.replaceAll(DOT, ".");
}

/** What an instance tells in its answer to a probe. */
export interface ToldInstance {
  readonly state: InstanceState;
  readonly subject: string;
  /** Changes when the instance reconnects. */
  readonly connection: string;
}

/** @returns `undefined` for the answer of a release without instance subjects. */
export function instanceIn(headers: Headers | undefined): ToldInstance | undefined {
  const [state, subject = "", connection = ""] = headers?.[INSTANCE_HEADER]?.split(" ") ?? [];
  if (groupSubjectOf(subject) === undefined) return undefined;
  return { state: state === "ready" || state === "spread" ? state : "unready", subject, connection };
}

interface Served {
  readonly options: InstanceOptions;
  readonly receive: LinkReceiver;
  /** The last two tokens of the instance subjects, by the subject of the group. The newest comes first. */
  readonly tokens: Map<string, readonly string[]>;
}

interface Issued {
  readonly served: Served;
  readonly groupSubject: string;
  readonly at: Instant;
  readonly connection: number;
}

/** The instance subjects of one connection. */
export class InstanceSubjects {
  /** By their last two tokens. */
  readonly #issued = new Map<string, Issued>();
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
   * @returns Its `receiveFromGroup` must see each message of the group first. It returns true if that was a probe.
   */
  serve(
    options: InstanceOptions,
    receive: LinkReceiver,
  ): Subscription & { readonly receiveFromGroup: (message: LinkMessage) => boolean } {
    const served: Served = { options, receive, tokens: new Map() };
    return {
      receiveFromGroup: (message) => {
        const isProbe = isEcho(message.headers) && options.subjects.includes(message.subject);
        if (isProbe) this.#answerProbe(message, options, this.#tokenFor(served, message.subject));
        else options.sawRequestOfGroup?.(message);
        return isProbe;
      },
      unsubscribe: () => {
        for (const token of [...served.tokens.values()].flat()) this.#issued.delete(token);
      },
    };
  }

  /**
   * Called when the connection breaks. Requests and answers may be lost with it, and their clients would wait for their timeouts. So the
   * present subjects count as unready from now on, and clients treat the next ones as those of another instance.
   */
  disconnected(): void {
    this.#connection += 1;
  }

  /** Handles a message to `<inbox>.<token>` that nothing else takes. */
  receive(token: string, message: LinkMessage): void {
    const issued = this.#issued.get(token);
    if (issued === undefined || this.clock.now() - issued.at >= 2 * RENEW_MS) {
      if (groupSubjectOf(message.subject) !== undefined) this.#answer(message, { [INSTANCE_HEADER]: GONE });
      return;
    }
    const { payload, headers, reply, isLasting } = message;
    const request = { subject: issued.groupSubject, payload, headers, reply, isLasting, noResponders: false };
    if (isEcho(headers)) this.#answerProbe(request, issued.served.options, token);
    else if (!this.#isDuplicate(message)) issued.served.receive(request);
  }

  /** A broker gives a message to a queue group once, but may give it to an inbox on several ways. A write must not take effect twice. */
  #isDuplicate({ reply }: LinkMessage): boolean {
    if (reply === undefined) return false;
    if (this.#replies.has(reply) || this.#earlierReplies.has(reply)) return true;
    if (this.#replies.size === REPLIES_KEPT)
      [this.#earlierReplies, this.#replies] = [this.#replies, new Set()];
    this.#replies.add(reply);
    return false;
  }

  #tokenFor(served: Served, groupSubject: string): string {
    const at = this.clock.now();
    const [newest, expired] = served.tokens.get(groupSubject) ?? [];
    const [issued, connection] = [this.#issued.get(newest ?? ""), this.#connection];
    if (issued?.connection === connection && at - issued.at < RENEW_MS) return newest!;
    const token = `s.${groupSubject.replaceAll(".", DOT)}${DOT}${randomBytes(12).toString("hex")}`;
    if (expired !== undefined) this.#issued.delete(expired);
    this.#issued.set(token, { served, groupSubject, at, connection });
    served.tokens.set(groupSubject, newest === undefined ? [token] : [token, newest]);
    return token;
  }

  #answerProbe(probe: LinkMessage, { state }: InstanceOptions, token: string): void {
    const { connection } = this.#issued.get(token)!;
    const instance = `${connection === this.#connection ? state() : "unready"} ${this.link.inbox}.${token} ${connection}`;
    this.#answer(probe, { ...acceptHeaders(ECHO_ID, probe.reply ?? ""), [INSTANCE_HEADER]: instance });
  }

  #answer({ reply, subject }: LinkMessage, headers: Headers): void {
    if (reply !== undefined && this.acceptsReply(reply, subject))
      this.link.send(reply, EMPTY_BYTES, undefined, headers);
  }
}
