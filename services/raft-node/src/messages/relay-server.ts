import type { Headers, InboundMessage, Subscription, Transport } from "@quorate/transport";

/** Passes the requests on one subject to the applier, and sends its responses back. */
export class RelayServer {
  /** The reply subjects of the requests that wait for the applier, by id. */
  readonly #replies = new Map<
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

  /** A second call does nothing. */
  open(): void {
    this.#subscription ??= this.transport.subscribe(this.options.subject, this.receive);
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#replies.clear();
  }

  /**
   * Registers a request.
   *
   * @param headers Creates the headers of the response.
   * @returns The id under which the applier must answer. `undefined`: too many requests wait, or nobody wants
   *   the response.
   */
  admit(reply: string | undefined, headers?: () => Headers): number | undefined {
    if (reply === undefined || this.#replies.size >= this.options.requestsMax) return undefined;
    const id = this.#nextId;
    this.#nextId += 1;
    this.#replies.set(id, { reply, headers });
    return id;
  }

  /** @param bytes `undefined`: the request ends without a response. */
  respond(id: number, bytes: Uint8Array | undefined): void {
    const request = this.#replies.get(id);
    this.#replies.delete(id);
    if (request !== undefined && bytes !== undefined)
      this.transport.publish(request.reply, bytes, { headers: request.headers?.() });
  }
}
