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

/**
 * A message receiver in this process. `receive` becomes `undefined` once the receiver is unsubscribed or
 * replaced.
 */
interface Registration {
  receive: LinkReceiver | undefined;
}

/**
 * Connects services that run in the same process. Messages to subjects that only this process subscribes to
 * bypass the broker, and so do their responses. This saves the hops to and from the broker, and the copies. A
 * parcel (a message passed as an object) is not even encoded.
 *
 * A service that has lost its broker connection can't send through this class either. So a service can reach
 * either all other services or none.
 */
export class ProcessExchange implements DirectLinkProvider {
  readonly #receiversBySubject = new Map<string, Registration>();
  /** The receivers of inboxes. The key is the subject without its last two tokens. */
  readonly #receiversByInbox = new Map<string, Registration>();
  /** The messages to deliver in the scheduler's next turn, in order. */
  #pendingDeliveries: { readonly registration: Registration; readonly message: LinkMessage }[] = [];

  constructor(
    private readonly options: ProcessExchangeOptions,
    private readonly dependencies: { readonly scheduler: Scheduler },
  ) {}

  wrap(link: BrokerLink): BrokerLink {
    return new ColocatedLink(link, this);
  }

  /**
   * Registers the receiver of a subject that only this process subscribes to.
   *
   * @returns `undefined` if the subject may have subscribers elsewhere, and so must use the broker.
   */
  registerOwn(subject: string, receive: LinkReceiver): Subscription | undefined {
    return this.options.isOwn(subject) ? register(this.#receiversBySubject, subject, receive) : undefined;
  }

  registerInbox(inbox: string, receive: LinkReceiver): Subscription {
    return register(this.#receiversByInbox, inbox, receive);
  }

  /** Returns the receiver of the subject, if it is in this process. */
  find(subject: string): Registration | undefined {
    const localReceiver = this.#receiversBySubject.get(subject);
    if (localReceiver !== undefined) return localReceiver;
    // A process has few inboxes. So comparing the subject with each inbox is cheaper than slicing the inbox
    // prefix out of the subject for a map lookup.
    for (const inbox of this.#receiversByInbox.keys())
      if (subject.startsWith(inbox) && inboxOf(subject).length === inbox.length)
        return this.#receiversByInbox.get(inbox);
    return undefined;
  }

  /** Queues a message for delivery. The payload is not copied. */
  deliver(registration: Registration, message: LinkMessage): void {
    if (this.#pendingDeliveries.length === 0) this.dependencies.scheduler.post(this.#deliverPending);
    this.#pendingDeliveries.push({ registration, message });
  }

  readonly #deliverPending = (): void => {
    const deliveries = this.#pendingDeliveries;
    this.#pendingDeliveries = [];
    for (const { registration, message } of deliveries)
      (registration.receive ?? this.find(message.subject)?.receive)?.(message);
  };
}

function register(
  receivers: Map<string, Registration>,
  subject: string,
  receive: LinkReceiver,
): Subscription {
  const replacedRegistration = receivers.get(subject);
  if (replacedRegistration !== undefined) replacedRegistration.receive = undefined;
  const registration: Registration = { receive };
  receivers.set(subject, registration);
  return {
    unsubscribe: () => {
      registration.receive = undefined;
      if (receivers.get(subject) === registration) receivers.delete(subject);
    },
  };
}

/**
 * A link that delivers messages in memory if their receiver is in the same process, and uses the wrapped link
 * otherwise.
 */
class ColocatedLink extends LinkLayer implements BrokerLink {
  readonly #localSubscriptions = new Set<Subscription>();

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
    isPayloadImmutable = false,
  ): boolean {
    if (!this.link.connected) return false;
    const receiver = this.exchange.find(subject);
    if (receiver === undefined) return this.link.send(subject, payload, reply, headers);
    const stablePayload = isPayloadImmutable ? payload : copyBytes(payload);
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
    const localSubscription = this.#registerLocally(subject, queue, receive);
    if (localSubscription === undefined) return subscription;
    this.#localSubscriptions.add(localSubscription);
    return {
      unsubscribe: () => {
        localSubscription.unsubscribe();
        this.#localSubscriptions.delete(localSubscription);
        subscription.unsubscribe();
      },
    };
  }

  override close(): Promise<void> {
    for (const localSubscription of this.#localSubscriptions) localSubscription.unsubscribe();
    this.#localSubscriptions.clear();
    return this.link.close();
  }

  #registerLocally(
    subject: string,
    queue: string | undefined,
    receive: LinkReceiver,
  ): Subscription | undefined {
    if (subject === `${this.inbox}.*.*`) return this.exchange.registerInbox(this.inbox, receive);
    return queue === undefined ? this.exchange.registerOwn(subject, receive) : undefined;
  }
}
