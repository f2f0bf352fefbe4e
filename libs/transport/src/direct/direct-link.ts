import { textOf, utf8, type Clock } from "@quorate/base";
import { type BrokerLink, type LinkMessage, type LinkReceiver, LinkLayer } from "../broker-link";
import { inboxOf } from "../subject";
import type { Headers, Subscription, TransportStatus } from "../transport";
import { DirectSession } from "./direct-session";
import {
  channelKey,
  decodeOffer,
  encodeGreeting,
  encodeOffer,
  GREETING_HEADER,
  greetingOf,
  isProof,
  proofOf,
  type Greeting,
  type Offer,
} from "./greeting";
import { Offers } from "./offers";
import type { PeerChannel, PeerChannels } from "./peer-channels";
import { Way } from "./way";

export interface DirectLinkOptions {
  /** True if exactly one client receives the messages to `subject`. Only these can take the direct way. */
  readonly hasOneReceiver: (subject: string) => boolean;
  /** See `TransportCoreOptions`. */
  readonly acceptsReply: (reply: string) => boolean;
}

export interface DirectLinkDependencies {
  readonly channels: PeerChannels;
  readonly clock: Clock;
  /** Returns a new random text of 16 to 64 letters, digits, `-` and `_`. */
  readonly drawSecret: () => string;
  readonly closed?: () => void;
}

// Requests and subscriptions have small letters in their numbers, so these last tokens of an inbox are free.
const OFFER = "r.DIRECT";
/** Larger messages are sent in parts, so that others pass between them. */
const WHOLE_BYTES_MAX = 4 * 1024 * 1024;
/** All services may publish on a subject with this `s`, also to nodes. */
const OWNER = "s.DIRECT";

/**
 * Sends messages with one receiver over a direct connection to its process, and all others through the broker. Whenever
 * there is no such connection, or it is slow, the broker gets these messages as well. See `greeting.ts` for how two
 * clients find each other.
 *
 * A direct connection ends when the brokers no longer connect its two clients: at once for a client that has lost its broker, and
 * after some seconds for brokers that have lost each other. Otherwise Raft would go on with a member that gateways can't reach.
 */
export class DirectLink extends LinkLayer implements BrokerLink {
  /** By subject. */
  readonly #ways = new Map<string, Way>();
  /** By the inbox of the other side. */
  readonly #sessions = new Map<string, DirectSession>();
  /** Also those that another session with the same client has replaced. */
  readonly #all = new Set<DirectSession>();
  readonly #offers: Offers;
  /** By the inbox of the other side: what waits for a connection that is being opened. */
  readonly #dialled = new Map<string, Way[]>();
  /** By the inbox of the other side: what waits for the connection that the other side is about to open. */
  readonly #awaited = new Map<string, Way>();
  #receivePrivate: LinkReceiver = () => {};
  #answerersLost: (subjects: ReadonlySet<string>) => void = () => {};
  #greetings = 0;

  constructor(
    link: BrokerLink,
    private readonly options: DirectLinkOptions,
    private readonly dependencies: DirectLinkDependencies,
  ) {
    super(link);
    this.#offers = new Offers(
      dependencies.channels,
      dependencies.clock,
      dependencies.drawSecret,
      (inbox, channel) => {
        const session = this.#open(inbox, channel);
        session.ownsInbox = true; // it got the offer there
        const way = this.#takeAwaited(inbox);
        if (way !== undefined) take(session, way);
        return session;
      },
    );
    const { localAddress, isEncrypted = false } = link;
    if (localAddress !== undefined) dependencies.channels.reachableAt(localAddress, isEncrypted);
  }

  override attach(
    statusChanged: (status: TransportStatus) => void,
    answerersLost: (subjects: ReadonlySet<string>) => void,
  ): void {
    this.#answerersLost = answerersLost;
    this.link.attach((status) => {
      if (status !== "connected") this.#endAll();
      statusChanged(status);
    }, answerersLost);
  }

  override carriesWhole(subject: string, bytes: number): boolean {
    return bytes <= WHOLE_BYTES_MAX && this.#sessionFor(subject, this.#ways.get(subject))?.isSlow === false;
  }

  override isDirect(subject: string): boolean {
    return this.#ways.get(subject)?.session !== undefined;
  }

  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    if (!this.link.connected) return false;
    const way = this.#ways.get(subject);
    const session = this.#probed(this.#sessionFor(subject, way));
    if (session?.send(subject, payload, reply, headers) === true) return true;
    // Requests that it still carries are older than this, and time out. Later ones went through the broker.
    if (session?.isDead === true) this.#end(session);
    // It was to go over a connection that has just become slow.
    if (payload.length > (this.messageBytesMax || Infinity)) return false;
    const greeting = session === undefined ? this.#greet(subject, way) : undefined;
    return this.link.send(
      subject,
      payload,
      reply,
      greeting === undefined ? headers : { ...headers, [GREETING_HEADER]: encodeGreeting(greeting) },
    );
  }

  override subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    if (subject === `${this.inbox}.*.*`) {
      this.#receivePrivate = receive;
      return this.link.subscribe(subject, queue, this.#receiveFromBroker);
    }
    if (queue !== undefined) return this.link.subscribe(subject, queue, receive);
    const subscription = this.link.subscribe(subject, queue, (message) => {
      const greeting = greetingOf(message.headers);
      if (greeting !== undefined) this.#offer(message.subject, greeting, receive);
      receive(message);
    });
    return {
      unsubscribe: () => {
        // From now on the broker tells the senders that nobody receives here.
        for (const session of [...this.#all]) if (session.reaches(receive)) this.#end(session);
        subscription.unsubscribe();
      },
    };
  }

  override async close(): Promise<void> {
    await this.link.close();
    this.#endAll();
    this.dependencies.closed?.();
  }

  /** Ends all connections, and forgets every secret that could open one. */
  renew(): void {
    const awaited = [...this.#all]
      .filter((session) => !session.isSilent)
      .flatMap(({ subjects }) => [...subjects]);
    this.#endAll();
    this.#dialled.clear();
    this.#ways.clear();
    if (awaited.length > 0) this.#answerersLost(new Set(awaited));
  }

  #sessionFor(subject: string, way: Way | undefined): DirectSession | undefined {
    if (way !== undefined) return way.session;
    const owner = this.#ownerOf(inboxOf(subject));
    return owner?.isHeardOn(subject) === true ? owner : undefined;
  }

  /** Returns the session, unless the brokers have stopped carrying messages to its other side. Then it ends the session. */
  #probed(session: DirectSession | undefined): DirectSession | undefined {
    if (session?.brokerProbes.isDue(this.dependencies.clock.now()) !== true) return session;
    if (!session.brokerProbes.areLost) {
      this.#askOwner(session);
      return session;
    }
    this.#end(session);
    return undefined;
  }

  /** Only the owner of the inbox gets this secret, and can send it back. */
  #askOwner(session: DirectSession): void {
    session.ownerSecret ??= this.dependencies.drawSecret();
    this.link.send(
      `${session.peer}.${OWNER}`,
      utf8(`${session.ownerSecret} ${this.inbox}`),
      undefined,
      undefined,
    );
  }

  #ownerOf(inbox: string): DirectSession | undefined {
    const session = this.#sessions.get(inbox);
    return session?.ownsInbox === true ? session : undefined;
  }

  /** @returns `undefined` if `subject` can't have a direct way, or a greeting was sent not long ago. */
  #greet(subject: string, known: Way | undefined): Greeting | undefined {
    if (known === undefined && !this.options.hasOneReceiver(subject)) return undefined;
    const now = this.dependencies.clock.now();
    const way = known ?? new Way(subject);
    if (known === undefined) this.#ways.set(subject, way);
    if (!way.isDue(now)) return undefined;
    const greeting = { number: this.#greetings, inbox: this.inbox, secret: this.dependencies.drawSecret() };
    this.#greetings += 1;
    way.greeted(greeting, now);
    return greeting;
  }

  #offer(subject: string, greeting: Greeting, receive: LinkReceiver): void {
    const to = `${greeting.inbox}.${OFFER}`;
    if (!this.options.acceptsReply(to)) return;
    const offer = this.#offers.make(subject, greeting, receive, this.#greetings);
    if (offer !== undefined)
      this.link.send(to, encodeOffer({ ...offer, inbox: this.inbox }), undefined, undefined);
  }

  readonly #receiveFromBroker = (message: LinkMessage): void => {
    const { subject, payload } = message;
    if (!subject.endsWith("DIRECT")) return this.#receivePrivate(message);
    if (subject === `${this.inbox}.${OWNER}`) {
      const [secret = "", inbox = ""] = textOf(payload).split(" ");
      return this.#sessions.get(inbox)?.showOwner(secret);
    }
    const offer = decodeOffer(payload);
    const way = [...this.#ways.values()].find(({ greeting }) => greeting?.number === offer?.greeting);
    if (offer === undefined || way?.greeting === undefined) return;
    way.wanted = { id: offer.id, key: channelKey(way.greeting.secret, offer.secret) };
    way.greeting = undefined;
    if (this.#leavesDialling(offer)) this.#awaited.set(offer.inbox, way);
    else this.#accept(way, offer);
  };

  /**
   * True if the other side has an offer of this one, too, and opens the connection. If both did, there would be two, each with
   * messages in one direction. Their senders would ask for signs of life all the time. If no connection comes, the next offer ends
   * the wait.
   */
  #leavesDialling({ inbox, greeting }: Offer): boolean {
    if (this.#sessions.has(inbox) || this.#dialled.has(inbox)) return false;
    if (this.#takeAwaited(inbox) !== undefined) return false;
    const made = this.#offers.latestTo(inbox);
    // Who has greeted first opens it. If both greeted at the same time, their inboxes decide.
    return made !== undefined && (greeting >= made.greetedBefore || inbox < this.inbox);
  }

  #takeAwaited(inbox: string): Way | undefined {
    const way = this.#awaited.get(inbox);
    this.#awaited.delete(inbox);
    return way;
  }

  /** Uses an open connection to the same client if there is one. */
  #accept(way: Way, { inbox, addresses }: Offer): void {
    const session = this.#sessions.get(inbox);
    if (session?.isDead === true) this.#end(session);
    else if (session !== undefined) return take(session, way);
    const dialled = this.#dialled.get(inbox);
    if (dialled !== undefined) return void dialled.push(way);
    const others: Way[] = [];
    this.#dialled.set(inbox, others);
    this.dependencies.channels.dial(addresses, way.wanted!, (channel) => {
      if (this.#dialled.get(inbox) !== others) return channel?.close(); // renewed since
      this.#dialled.delete(inbox);
      if (channel === undefined) return;
      if (!this.connected) return channel.close();
      const opened = this.#open(inbox, channel);
      this.#use(opened, way);
      for (const other of others) take(opened, other);
      this.#askOwner(opened); // the offer has only named this inbox
    });
  }

  #use(session: DirectSession, way: Way): void {
    session.subjects.add(way.subject);
    way.opened(session);
  }

  #open(peer: string, channel: PeerChannel): DirectSession {
    const session: DirectSession = new DirectSession(
      { inbox: this.inbox, peer },
      {
        channel,
        clock: this.dependencies.clock,
        receivePrivate: (message) => this.#receivePrivate(message),
        takes: (id, proof) => this.#offers.take(session, id, proof),
        taken: (id, proof) => {
          const way = [...this.#ways.values()].find(({ wanted }) => wanted?.id === id);
          if (way?.wanted !== undefined && isProof(proof, way.wanted.key, "taken")) this.#use(session, way);
        },
        shown: (secret) => {
          // Two clients may have two connections, and the other side answers on its newest.
          for (const asker of this.#all) if (asker.ownerSecret === secret) asker.brokerProbes.answered();
        },
        ended: () => {
          this.#forget(session);
          // Requests on this connection get no response any more. If it was silent, recent ones went through the broker.
          if (session.subjects.size > 0 && !session.isSilent) this.#answerersLost(session.subjects);
        },
      },
    );
    this.#sessions.set(peer, session);
    this.#all.add(session);
    return session;
  }

  #end(session: DirectSession): void {
    this.#forget(session);
    session.end();
  }

  #endAll(): void {
    for (const session of [...this.#all]) this.#end(session);
    this.#offers.endAll();
    this.#awaited.clear();
  }

  #forget(session: DirectSession): void {
    this.#all.delete(session);
    if (this.#sessions.get(session.peer) === session) this.#sessions.delete(session.peer);
    for (const subject of session.subjects) {
      const way = this.#ways.get(subject);
      if (way?.session === session) way.session = undefined;
    }
  }
}

function take(session: DirectSession, { wanted }: Way): void {
  if (wanted !== undefined) session.take(wanted.id, proofOf(wanted.key, "take"));
}
