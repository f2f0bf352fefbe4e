import { copyBytes, EMPTY_BYTES, type Parcel, type Scheduler } from "@quorate/base";
import {
  type BrokerLink,
  type LinkMessage,
  type LinkReceiver,
  type DirectLinkProvider,
  LinkLayer,
} from "./broker-link";
import { inboxOf } from "./subject";
import type { Headers, Subscription } from "./transport";

export interface ProcessExchangeOptions {
  /**
   * True if only this process can have subscribers for the subject. Otherwise a message must go through the
   * broker, because subscribers elsewhere would miss it.
   */
  readonly isOwn: (subject: string) => boolean;
}

/** A receiver in this process. Its `receive` is `undefined` once it was unsubscribed or replaced. */
interface Registration {
  receive: LinkReceiver | undefined;
}

/**
 * Connects services in the same process. Messages to subjects that only this process subscribes to, and their
 * responses, don't go through the broker. This saves both hops and the copies, and for a parcel also the
 * encoding.
 *
 * A service that has lost the broker can't send here either. So it is either connected to all others or to
 * none.
 */
export class ProcessExchange implements DirectLinkProvider {
  readonly #localSubjects = new Map<string, Registration>();
  /** The receivers of inboxes. The key is the subject without its last two tokens. */
  readonly #inboxes = new Map<string, Registration>();
  /** Messages that the scheduler's next turn delivers, in this order. */
  #pending: { readonly registration: Registration; readonly message: LinkMessage }[] = [];

  constructor(
    private readonly options: ProcessExchangeOptions,
    private readonly dependencies: { readonly scheduler: Scheduler },
  ) {}

  wrap(link: BrokerLink): BrokerLink {
    return new ColocatedLink(link, this);
  }

  /** @returns `undefined` if this subject must use the broker. */
  registerOwn(subject: string, receive: LinkReceiver): Subscription | undefined {
    return this.options.isOwn(subject) ? register(this.#localSubjects, subject, receive) : undefined;
  }

  registerInbox(inbox: string, receive: LinkReceiver): Subscription {
    return register(this.#inboxes, inbox, receive);
  }

  /** Returns the receiver of the subject, if it is in this process. */
  find(subject: string): Registration | undefined {
    const local = this.#localSubjects.get(subject);
    if (local !== undefined) return local;
    // A process has few inboxes. Comparing them costs less than cutting one from the subject.
    for (const inbox of this.#inboxes.keys())
      if (subject.startsWith(inbox) && inboxOf(subject).length === inbox.length)
        return this.#inboxes.get(inbox);
    return undefined;
  }

  /** Queues a message for delivery. The payload is not copied. */
  deliver(registration: Registration, message: LinkMessage): void {
    if (this.#pending.length === 0) this.dependencies.scheduler.post(this.#deliverPending);
    this.#pending.push({ registration, message });
  }

  readonly #deliverPending = (): void => {
    const waiting = this.#pending;
    this.#pending = [];
    for (const { registration, message } of waiting)
      (registration.receive ?? this.find(message.subject)?.receive)?.(message);
  };
}

function register(
  receivers: Map<string, Registration>,
  subject: string,
  receive: LinkReceiver,
): Subscription {
  const replaced = receivers.get(subject);
  if (replaced !== undefined) replaced.receive = undefined;
  const registration: Registration = { receive };
  receivers.set(subject, registration);
  return {
    unsubscribe: () => {
      registration.receive = undefined;
      if (receivers.get(subject) === registration) receivers.delete(subject);
    },
  };
}

class ColocatedLink extends LinkLayer implements BrokerLink {
  readonly #registered = new Set<Subscription>();

  constructor(
    link: BrokerLink,
    private readonly exchange: ProcessExchange,
  ) {
    super(link);
  }

  override canSendUnfragmented(subject: string, bytes: number): boolean {
    return this.exchange.find(subject) !== undefined || super.canSendUnfragmented(subject, bytes);
  }

  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
    lasting = false,
  ): boolean {
    if (!this.link.connected) return false;
    const receiver = this.exchange.find(subject);
    if (receiver === undefined) return this.link.send(subject, payload, reply, headers);
    const stablePayload = lasting ? payload : copyBytes(payload);
    this.exchange.deliver(receiver, {
      subject,
      payload: stablePayload,
      reply,
      headers,
      noResponders: false,
      isLasting: true,
    });
    return true;
  }

  override sendParcel(
    subject: string,
    parcel: Parcel,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    const receiver = this.link.connected ? this.exchange.find(subject) : undefined;
    if (receiver === undefined) return false;
    this.exchange.deliver(receiver, {
      subject,
      payload: EMPTY_BYTES,
      reply,
      headers,
      noResponders: false,
      isLasting: true,
      parcel,
    });
    return true;
  }

  override subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    const subscription = this.link.subscribe(subject, queue, receive);
    const registered = this.#register(subject, queue, receive);
    if (registered === undefined) return subscription;
    this.#registered.add(registered);
    return {
      unsubscribe: () => {
        registered.unsubscribe();
        this.#registered.delete(registered);
        subscription.unsubscribe();
      },
    };
  }

  override close(): Promise<void> {
    for (const registered of this.#registered) registered.unsubscribe();
    this.#registered.clear();
    return this.link.close();
  }

  #register(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription | undefined {
    if (subject === `${this.inbox}.*.*`) return this.exchange.registerInbox(this.inbox, receive);
    return queue === undefined ? this.exchange.registerOwn(subject, receive) : undefined;
  }
}
