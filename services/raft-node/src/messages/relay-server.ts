import type { InboundMessage, Subscription, Transport } from "@quorate/transport";

/** Passes the requests on one subject to the applier, and sends its answers back. */
export class RelayServer {
  /** The reply subjects of the waiting requests. */
  readonly #replies = new Map<number, string>();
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

  /** @returns The id under which the applier must answer. `undefined`: too many requests wait, or nobody wants the answer. */
  admit(reply: string | undefined): number | undefined {
    if (reply === undefined || this.#replies.size >= this.options.requestsMax) return undefined;
    const id = this.#nextId;
    this.#nextId += 1;
    this.#replies.set(id, reply);
    return id;
  }

  /** @param bytes `undefined`: the request ends without an answer. */
  answer(id: number, bytes: Uint8Array | undefined): void {
    const reply = this.#replies.get(id);
    this.#replies.delete(id);
    if (reply !== undefined && bytes !== undefined) this.transport.publish(reply, bytes);
  }
}
