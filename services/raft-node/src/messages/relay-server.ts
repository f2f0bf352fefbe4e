import type { Headers, InboundMessage, Subscription, Transport } from "@quorate/transport";

/** Passes the requests on one subject to the applier, and sends its responses back. */
export class RelayServer {
  /** The reply subjects of the requests that wait for the applier, by id. */
  readonly #pendingReplies = new Map<
    number,
    { readonly reply: string; readonly headers: (() => Headers) | undefined }
  >();
  #subscription: Subscription | undefined;
  #nextId = 1;

  constructor(
    private readonly options: { readonly subject: string; readonly requestsMax: number },
    private readonly transport: Transport,
    private readonly receive: (message: InboundMessage) => void,
  ) {}

  /** Subscribes to the subject. A second call does nothing. */
  open(): void {
    this.#subscription ??= this.transport.subscribe(this.options.subject, this.receive);
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#pendingReplies.clear();
  }

  /**
   * Registers a request that is about to be passed to the applier.
   *
   * @param createHeaders Creates the headers of the response.
   * @returns The id under which the applier must answer. `undefined` if too many requests are pending, or if
   *   the request has no reply subject.
   */
  registerRequest(replySubject: string | undefined, createHeaders?: () => Headers): number | undefined {
    if (replySubject === undefined || this.#pendingReplies.size >= this.options.requestsMax) return undefined;
    const id = this.#nextId;
    this.#nextId += 1;
    this.#pendingReplies.set(id, { reply: replySubject, headers: createHeaders });
    return id;
  }

  /**
   * Sends the response to a registered request. If `bytes` is `undefined`, the request ends without a
   * response.
   */
  respond(id: number, bytes: Uint8Array | undefined): void {
    const request = this.#pendingReplies.get(id);
    this.#pendingReplies.delete(id);
    if (request !== undefined && bytes !== undefined)
      this.transport.publish(request.reply, bytes, { headers: request.headers?.() });
  }
}
