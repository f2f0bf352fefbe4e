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
 * The most callers that are remembered. A gateway drops some malformed requests without a response, so
 * entries can leak. At this limit all are forgotten, and their responses go through the broker.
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
  readonly #callers = new Map<string, ResponseWriter>();
  /** The subjects that every application may call. The broker checks who calls the others. */
  readonly #openSubjects: ReadonlySet<string>;
  /** Gets the messages to the gateway's inbox. */
  #inboxReceiver: LinkReceiver | undefined;

  /** @param onServing Called once the gateway serves requests on this link. */
  constructor(
    link: BrokerLink,
    cluster: ClusterName,
    private readonly onServing: (link: GatewayLink) => void,
    private readonly unread: Pick<UnreadMessages, "bytesFor">,
  ) {
    super(link);
    this.#openSubjects = new Set(brokerPermissions(cluster, { roles: ["client"], user: undefined }).publish);
  }

  /** True if the gateway may accept a request to `subject` directly. That can still depend on the payload. */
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
    if (this.#callers.size >= CALLERS_MAX) this.#callers.clear();
    this.#callers.set(message.reply, respond);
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
    lasting?: boolean,
  ): boolean {
    const respond = this.#callers.get(subject);
    if (respond !== undefined) this.#callers.delete(subject);
    return (
      respond?.(payload, reply, headers) === true || this.link.send(subject, payload, reply, headers, lasting)
    );
  }

  /**
   * Returns the handler for a request that bypasses the broker. A gateway without its broker reaches no
   * member, so it accepts nothing.
   */
  #findReceiver(subject: string, isForQuorum: () => boolean): LinkReceiver | undefined {
    if (!this.connected) return undefined;
    // Every application may send to an instance subject, and its sender has chosen this gateway.
    if (subject.startsWith(`${this.inbox}.s.`))
      return groupSubjectOf(subject) === undefined ? undefined : this.#inboxReceiver;
    const endpoint = this.#endpoints.get(`${subject.slice(0, subject.lastIndexOf("."))}.*`);
    if (endpoint === undefined) return undefined;
    const isAllOpen = this.#openSubjects.has(endpoint.subject);
    if (isAllOpen && endpoint.takesOwnClients?.() === true) return endpoint.receive;
    const isOpen = isAllOpen || this.#openSubjects.has(subject);
    return isOpen && endpoint.takesOwnReads?.() === true && !isForQuorum() ? endpoint.receive : undefined;
  }
}
