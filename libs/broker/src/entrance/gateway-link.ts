import type { ClusterName } from "@quorate/protocol";
import {
  groupSubjectOf,
  LinkLayer,
  type BrokerLink,
  type Headers,
  type LinkMessage,
  type LinkReceiver,
  type LinkServiceDefinition,
  type LinkServiceHandle,
  type LinkEndpoint,
  type Subscription,
} from "@quorate/transport";
import { brokerPermissions } from "@quorate/wire";
import { needsQuorum } from "./lame-duck";
import type { UnreadMessages } from "./unread-messages";

/** Gives a response to the client that asked. Returns false if the response must go through the broker. */
export type AnswerWriter = (payload: Uint8Array, reply?: string, headers?: Headers) => boolean;

/** A gateway drops some malformed requests without a response. So at this many callers, all are forgotten: the broker finds them too. */
const CALLERS_MAX = 4096;

/** A gateway's link to the broker, on which the gateway also gets requests from the entrance in its process. */
export class GatewayLink extends LinkLayer implements BrokerLink {
  /** By the subject of their service, such as `quorate.<cluster>.kv.*`. */
  readonly #endpoints = new Map<string, LinkEndpoint>();
  /** By the subject of the response. */
  readonly #callers = new Map<string, AnswerWriter>();
  /** The subjects that every application may call. The broker checks who calls the others. */
  readonly #open: ReadonlySet<string>;
  /** Gets the messages to the gateway's inbox. */
  #inboxReceiver: LinkReceiver | undefined;

  /** @param serving Called once the gateway serves requests on this link. */
  constructor(
    link: BrokerLink,
    cluster: ClusterName,
    private readonly serving: (link: GatewayLink) => void,
    private readonly unread: Pick<UnreadMessages, "bytesFor">,
  ) {
    super(link);
    this.#open = new Set(brokerPermissions(cluster, { roles: ["client"], user: undefined }).publish);
  }

  /** Whether it may take the request. That can still depend on the payload. */
  takes(subject: string): boolean {
    return this.#receiverOf(subject, () => false) !== undefined;
  }

  /** @returns False if the gateway doesn't take the request. */
  call(message: LinkMessage & { readonly reply: string }, answer: AnswerWriter): boolean {
    const { subject, payload } = message;
    const receive = this.#receiverOf(subject, () =>
      needsQuorum(subject, Buffer.from(payload.buffer, payload.byteOffset, payload.length)),
    );
    if (receive === undefined) return false;
    if (this.#callers.size >= CALLERS_MAX) this.#callers.clear();
    this.#callers.set(message.reply, answer);
    receive(message);
    return true;
  }

  override unreadBytes(subject: string): number {
    return this.unread.bytesFor(subject);
  }

  override subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    if (subject === `${this.inbox}.*.*`) this.#inboxReceiver = receive;
    return super.subscribe(subject, queue, receive);
  }

  override async serve(definition: LinkServiceDefinition): Promise<LinkServiceHandle> {
    const handle = await this.link.serve(definition);
    for (const endpoint of definition.endpoints) {
      const receive: LinkReceiver = (message) =>
        handle.countRequest(endpoint.name, () => endpoint.receive(message));
      this.#endpoints.set(endpoint.subject, { ...endpoint, receive });
    }
    this.serving(this);
    return {
      ...handle,
      stop: () => {
        this.#endpoints.clear();
        return handle.stop();
      },
    };
  }

  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
    lasting?: boolean,
  ): boolean {
    const answer = this.#callers.get(subject);
    if (answer !== undefined) this.#callers.delete(subject);
    return (
      answer?.(payload, reply, headers) === true || this.link.send(subject, payload, reply, headers, lasting)
    );
  }

  /** A gateway without its broker reaches no member, so it takes nothing. */
  #receiverOf(subject: string, isForQuorum: () => boolean): LinkReceiver | undefined {
    if (!this.connected) return undefined;
    // Every application may send to an instance subject, and its sender has chosen this gateway.
    if (subject.startsWith(`${this.inbox}.s.`))
      return groupSubjectOf(subject) === undefined ? undefined : this.#inboxReceiver;
    const endpoint = this.#endpoints.get(`${subject.slice(0, subject.lastIndexOf("."))}.*`);
    if (endpoint === undefined) return undefined;
    const isAllOpen = this.#open.has(endpoint.subject);
    if (isAllOpen && endpoint.takesOwnClients?.() === true) return endpoint.receive;
    const isOpen = isAllOpen || this.#open.has(subject);
    return isOpen && endpoint.takesOwnReads?.() === true && !isForQuorum() ? endpoint.receive : undefined;
  }
}
