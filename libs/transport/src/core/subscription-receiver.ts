import { EMPTY_BYTES } from "@quorate/base";
import type { BrokerLink, LinkMessage } from "../broker-link";
import { acceptHeaders, decodeFragment, FRAGMENT_HEADER, type Fragment } from "./fragment";
import type { Reassembler, RequestMemoryBudget } from "./reassembler";
import type { InboundMessage } from "../transport";

export interface SubscriptionReceiverOptions {
  /**
   * Identifies the subscription within this client. Senders send the remaining parts of a fragmented request
   * to `<inbox>.<scope>`.
   */
  readonly scope: string;
  readonly handler: (message: InboundMessage) => void;
  /** Whether a request on `subject` may use this reply subject. See `TransportCoreOptions`. */
  readonly acceptsReply: (reply: string, subject: string) => boolean;
  /** Limits the memory of fragmented requests that haven't arrived completely. */
  readonly budget: RequestMemoryBudget | undefined;
}

/**
 * Passes a subscription's messages to its handler: small ones directly, large ones when all parts have
 * arrived.
 */
export class SubscriptionReceiver {
  #isClosed = false;

  constructor(
    private readonly options: SubscriptionReceiverOptions,
    private readonly link: BrokerLink,
    private readonly reassembler: Reassembler,
  ) {}

  close(): void {
    this.#isClosed = true;
  }

  readonly receive = (message: LinkMessage): void => {
    if (this.#isClosed) return;
    if (message.reply !== undefined && !this.options.acceptsReply(message.reply, message.subject)) return;
    const headers = message.headers;
    if (headers === undefined && message.payload.length > 0) return this.options.handler(message);
    if (message.payload.length === 0 && message.noResponders) return;
    const fragmentHeader = headers?.[FRAGMENT_HEADER];
    if (fragmentHeader === undefined) return this.options.handler(message);
    const fragment = decodeFragment(fragmentHeader);
    if (fragment !== undefined) this.#receivePart(fragment, message);
  };

  /**
   * Handles a later part of a fragmented request whose first part came through the subscription. Ignores all
   * other messages.
   */
  readonly receiveFurtherPart = (message: LinkMessage): void => {
    const fragment = decodeFragment(message.headers?.[FRAGMENT_HEADER] ?? "");
    if (fragment === undefined || fragment.part === 0) return;
    if (this.reassembler.awaits(this.options.scope, fragment)) this.receive(message);
  };

  #receivePart(fragment: Fragment, message: InboundMessage): void {
    const { scope, handler, budget } = this.options;
    const reassembled = this.reassembler.add(scope, fragment, message, budget);
    if (reassembled !== undefined) return handler(reassembled);
    if (!fragment.offered || message.reply === undefined) return;
    const headers = acceptHeaders(fragment.id, message.reply);
    this.link.send(message.reply, EMPTY_BYTES, `${this.link.inbox}.${scope}`, headers);
  }
}
