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

/**
 * Writes a response directly to the client that sent the request. Returns false if the response must go
 * through the broker.
 */
export type ResponseWriter = (payload: Uint8Array, reply?: string, headers?: Headers) => boolean;

/**
 * The maximum number of remembered callers that wait for a response. A gateway drops some malformed requests
 * without a response, so entries can leak. At this limit all callers are forgotten, and their responses go
 * through the broker.
 */
const CALLERS_MAX = 4096;

/**
 * A gateway's link to the broker, on which the gateway also gets requests directly from the NATS proxy in its
 * process.
 */
export class GatewayLink extends LinkLayer implements BrokerLink {
  /** The gateway's endpoints, by their subjects, such as `quorate.<cluster>.kv.*`. */
  readonly #endpoints = new Map<string, LinkEndpoint>();
  /** The clients that wait for a response, by their reply subjects. */
  readonly #respondersByReplySubject = new Map<string, ResponseWriter>();
  /**
   * The subjects that every application may call. Requests to other subjects must go through the broker,
   * which checks the caller's permissions.
   */
  readonly #openSubjects: ReadonlySet<string>;
  /** The handler for messages that are addressed to the gateway's own inbox. */
  #inboxReceiver: LinkReceiver | undefined;

  /** @param onServing Called once the gateway serves requests on this link. */
  constructor(
    link: BrokerLink,
    cluster: ClusterName,
    private readonly onServing: (link: GatewayLink) => void,
    /** Tells how many bytes of messages a client hasn't read yet. */
    private readonly unread: Pick<UnreadMessages, "bytesFor">,
  ) {
    super(link);
    this.#openSubjects = new Set(brokerPermissions(cluster, { roles: ["client"], user: undefined }).publish);
  }

  /**
   * True if the gateway may accept a request to `subject` directly, without the broker. The final decision
   * can still depend on the payload.
   */
  accepts(subject: string): boolean {
    return this.#findReceiver(subject, () => false) !== undefined;
  }

  /** Hands a request to the gateway. Returns false if the gateway doesn't accept it. */
  call(message: LinkMessage & { readonly reply: string }, respond: ResponseWriter): boolean {
    const { subject, payload } = message;
    const receive = this.#findReceiver(subject, () =>
      needsQuorum(subject, Buffer.from(payload.buffer, payload.byteOffset, payload.length)),
    );
    if (receive === undefined) return false;
    if (this.#respondersByReplySubject.size >= CALLERS_MAX) this.#respondersByReplySubject.clear();
    this.#respondersByReplySubject.set(message.reply, respond);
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
    this.onServing(this);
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
    isPayloadImmutable?: boolean,
  ): boolean {
    const respond = this.#respondersByReplySubject.get(subject);
    if (respond !== undefined) this.#respondersByReplySubject.delete(subject);
    return (
      respond?.(payload, reply, headers) === true ||
      this.link.send(subject, payload, reply, headers, isPayloadImmutable)
    );
  }

  /**
   * Returns the handler for a request that bypasses the broker, or `undefined` if the request must go through
   * the broker. A gateway that is disconnected from its broker reaches no member, so it accepts no request.
   */
  #findReceiver(subject: string, requestNeedsQuorum: () => boolean): LinkReceiver | undefined {
    if (!this.connected) return undefined;
    // A subject below `<inbox>.s.` addresses this particular gateway instance. Every application may send to
    // such a subject, so no permission check is needed.
    if (subject.startsWith(`${this.inbox}.s.`))
      return groupSubjectOf(subject) === undefined ? undefined : this.#inboxReceiver;
    const endpoint = this.#endpoints.get(`${subject.slice(0, subject.lastIndexOf("."))}.*`);
    if (endpoint === undefined) return undefined;
    const isWholeEndpointOpen = this.#openSubjects.has(endpoint.subject);
    if (isWholeEndpointOpen && endpoint.takesOwnClients?.() === true) return endpoint.receive;
    const isSubjectOpen = isWholeEndpointOpen || this.#openSubjects.has(subject);
    return isSubjectOpen && endpoint.takesOwnReads?.() === true && !requestNeedsQuorum()
      ? endpoint.receive
      : undefined;
  }
}
