import { decodeUtf8, utf8, type Clock } from "@quorate/base";
import { type BrokerLink, type LinkMessage, type LinkReceiver, LinkLayer } from "../broker-link";
import { inboxOf } from "../subject";
import type { Headers, Subscription, TransportStatus } from "../transport";
import { DirectSession } from "./direct-session";
import {
  channelKey,
  decodeOffer,
  encodeHello,
  encodeOffer,
  HELLO_HEADER,
  readHello,
  verifyProof,
  createProof,
  type DirectHello,
  type Offer,
} from "./handshake";
import { Offers } from "./offers";
import type { PeerChannel, PeerChannels } from "./peer-channels";
import { SubjectRoute } from "./subject-route";

export interface DirectLinkOptions {
  /**
   * True if exactly one client receives the messages to `subject`. Only these can use a direct connection.
   */
  readonly hasOneReceiver: (subject: string) => boolean;
  /** See `TransportCoreOptions`. */
  readonly acceptsReply: (reply: string) => boolean;
}

export interface DirectLinkDependencies {
  readonly channels: PeerChannels;
  readonly clock: Clock;
  /** Returns a new random text of 16 to 64 letters, digits, `-` and `_`. */
  readonly randomSecret: () => string;
  readonly closed?: () => void;
}

// The last tokens of the inbox subject on which offers arrive. Requests and subscriptions have only lowercase
// letters in their numbers, so they can't collide with it.
const OFFER_SUFFIX = "r.DIRECT";
/** Larger messages are sent in parts, so that others pass between them. */
const UNFRAGMENTED_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The last tokens of the inbox subject on which ownership challenges arrive. All services may publish on a
 * subject with this `s`, also to nodes.
 */
const CHALLENGE_SUFFIX = "s.DIRECT";

/**
 * Sends messages with one receiver over a direct connection to its process, and all others through the
 * broker. Whenever there is no such connection, or it is slow, the broker gets these messages as well. See
 * `handshake.ts` for how two clients find each other.
 *
 * A direct connection ends when the brokers no longer connect its two clients: at once for a client that has
 * lost its broker, and after some seconds for brokers that have lost each other. Otherwise Raft would go on
 * with a member that gateways can't reach.
 */
export class DirectLink extends LinkLayer implements BrokerLink {
  /** The route of each subject that has exactly one receiver. */
  readonly #routes = new Map<string, SubjectRoute>();
  /** The newest session with each client, by that client's inbox. */
  readonly #sessions = new Map<string, DirectSession>();
  /** All open sessions, including those that a newer session with the same client has replaced. */
  readonly #allSessions = new Set<DirectSession>();
  readonly #offers: Offers;
  /** The routes that wait for a connection that this side is opening, by the inbox of the other side. */
  readonly #waitingForOutgoing = new Map<string, SubjectRoute[]>();
  /**
   * The route that waits for a connection that the other side is about to open, by the inbox of the other
   * side.
   */
  readonly #waitingForIncoming = new Map<string, SubjectRoute>();
  #receivePrivate: LinkReceiver = () => {};
  #onRespondersLost: (subjects: ReadonlySet<string>) => void = () => {};
  #helloCount = 0;

  constructor(
    link: BrokerLink,
    private readonly options: DirectLinkOptions,
    private readonly dependencies: DirectLinkDependencies,
  ) {
    super(link);
    this.#offers = new Offers(
      dependencies.channels,
      dependencies.clock,
      dependencies.randomSecret,
      (inbox, channel) => {
        const session = this.#openSession(inbox, channel);
        session.ownsInbox = true; // it got the offer there
        const route = this.#takeWaitingRoute(inbox);
        if (route !== undefined) sendAcceptance(session, route);
        return session;
      },
    );
    const { localAddress, isEncrypted = false } = link;
    if (localAddress !== undefined) dependencies.channels.reachableAt(localAddress, isEncrypted);
  }

  override attach(
    statusChanged: (status: TransportStatus) => void,
    onRespondersLost: (subjects: ReadonlySet<string>) => void,
  ): void {
    this.#onRespondersLost = onRespondersLost;
    this.link.attach((status) => {
      if (status !== "connected") this.#endAll();
      statusChanged(status);
    }, onRespondersLost);
  }

  override canSendUnfragmented(subject: string, bytes: number): boolean {
    return (
      bytes <= UNFRAGMENTED_BYTES_MAX &&
      this.#sessionFor(subject, this.#routes.get(subject))?.isSlow === false
    );
  }

  override isDirect(subject: string): boolean {
    return this.#routes.get(subject)?.session !== undefined;
  }

  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    if (!this.link.connected) return false;
    const route = this.#routes.get(subject);
    const session = this.#checkBrokerPath(this.#sessionFor(subject, route));
    if (session?.send(subject, payload, reply, headers) === true) return true;
    // The requests that a dead session still carries are old, and time out. Later ones went through the
    // broker.
    if (session?.isDead === true) this.#end(session);
    // The message was left unfragmented for a direct connection that has just become slow. It is too large
    // for the broker.
    if (payload.length > (this.messageBytesMax || Infinity)) return false;
    const hello = session === undefined ? this.#createHello(subject, route) : undefined;
    return this.link.send(
      subject,
      payload,
      reply,
      hello === undefined ? headers : { ...headers, [HELLO_HEADER]: encodeHello(hello) },
    );
  }

  override subscribe(subject: string, queue: string | undefined, receive: LinkReceiver): Subscription {
    if (subject === `${this.inbox}.*.*`) {
      this.#receivePrivate = receive;
      return this.link.subscribe(subject, queue, this.#receiveFromBroker);
    }
    if (queue !== undefined) return this.link.subscribe(subject, queue, receive);
    const subscription = this.link.subscribe(subject, queue, (message) => {
      const hello = readHello(message.headers);
      if (hello !== undefined) this.#sendOffer(message.subject, hello, receive);
      receive(message);
    });
    return {
      unsubscribe: () => {
        // Without their sessions, the senders use the broker, which reports that nobody receives here.
        for (const session of [...this.#allSessions]) if (session.reaches(receive)) this.#end(session);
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
    const subjectsInUse = [...this.#allSessions]
      .filter((session) => !session.isUnresponsive)
      .flatMap(({ subjects }) => [...subjects]);
    this.#endAll();
    this.#waitingForOutgoing.clear();
    this.#routes.clear();
    if (subjectsInUse.length > 0) this.#onRespondersLost(new Set(subjectsInUse));
  }

  #sessionFor(subject: string, route: SubjectRoute | undefined): DirectSession | undefined {
    if (route !== undefined) return route.session;
    const owner = this.#sessionOfInboxOwner(inboxOf(subject));
    return owner?.peerAccepts(subject) === true ? owner : undefined;
  }

  /**
   * Probes the path through the brokers if that is due. Returns the session, unless that path is broken. Then
   * it ends the session.
   */
  #checkBrokerPath(session: DirectSession | undefined): DirectSession | undefined {
    if (session?.brokerProbes.isDue(this.dependencies.clock.now()) !== true) return session;
    if (!session.brokerProbes.isPathBroken) {
      this.#challengeInboxOwner(session);
      return session;
    }
    this.#end(session);
    return undefined;
  }

  /**
   * Sends a secret to the peer's inbox through the broker. Only the owner of that inbox gets it, and can send
   * it back.
   */
  #challengeInboxOwner(session: DirectSession): void {
    session.ownerSecret ??= this.dependencies.randomSecret();
    this.link.send(
      `${session.peer}.${CHALLENGE_SUFFIX}`,
      utf8(`${session.ownerSecret} ${this.inbox}`),
      undefined,
      undefined,
    );
  }

  #sessionOfInboxOwner(inbox: string): DirectSession | undefined {
    const session = this.#sessions.get(inbox);
    return session?.ownsInbox === true ? session : undefined;
  }

  /**
   * Creates the hello that starts a handshake for `subject`. Returns `undefined` if the subject can't use a
   * direct connection, or a hello was sent recently.
   */
  #createHello(subject: string, existingRoute: SubjectRoute | undefined): DirectHello | undefined {
    if (existingRoute === undefined && !this.options.hasOneReceiver(subject)) return undefined;
    const now = this.dependencies.clock.now();
    const route = existingRoute ?? new SubjectRoute(subject);
    if (existingRoute === undefined) this.#routes.set(subject, route);
    if (!route.isHelloDue(now)) return undefined;
    const hello = { number: this.#helloCount, inbox: this.inbox, secret: this.dependencies.randomSecret() };
    this.#helloCount += 1;
    route.recordHelloSent(hello, now);
    return hello;
  }

  #sendOffer(subject: string, hello: DirectHello, receive: LinkReceiver): void {
    const to = `${hello.inbox}.${OFFER_SUFFIX}`;
    if (!this.options.acceptsReply(to)) return;
    const offer = this.#offers.make(subject, hello, receive, this.#helloCount);
    if (offer !== undefined)
      this.link.send(to, encodeOffer({ ...offer, inbox: this.inbox }), undefined, undefined);
  }

  readonly #receiveFromBroker = (message: LinkMessage): void => {
    const { subject, payload } = message;
    if (!subject.endsWith("DIRECT")) return this.#receivePrivate(message);
    if (subject === `${this.inbox}.${CHALLENGE_SUFFIX}`) {
      const [secret = "", inbox = ""] = decodeUtf8(payload).split(" ");
      return this.#sessions.get(inbox)?.respondToChallenge(secret);
    }
    const offer = decodeOffer(payload);
    const route = [...this.#routes.values()].find(
      ({ pendingHello: hello }) => hello?.number === offer?.greeting,
    );
    if (offer === undefined || route?.pendingHello === undefined) return;
    route.acceptedOffer = { id: offer.id, key: channelKey(route.pendingHello.secret, offer.secret) };
    route.pendingHello = undefined;
    if (this.#shouldPeerDial(offer)) this.#waitingForIncoming.set(offer.inbox, route);
    else this.#acceptOffer(route, offer);
  };

  /**
   * True if the other side has an offer from this side too, and will open the connection. If both sides
   * dialed, there would be two connections, each with messages in one direction only, and their senders would
   * ping all the time. If no connection comes, the next offer ends the wait.
   */
  #shouldPeerDial({ inbox, greeting: hello }: Offer): boolean {
    if (this.#sessions.has(inbox) || this.#waitingForOutgoing.has(inbox)) return false;
    if (this.#takeWaitingRoute(inbox) !== undefined) return false;
    const ownOffer = this.#offers.latestTo(inbox);
    // The side that sent its hello first dials. If both sent theirs at the same time, their inboxes decide.
    return ownOffer !== undefined && (hello >= ownOffer.hellosSent || inbox < this.inbox);
  }

  #takeWaitingRoute(inbox: string): SubjectRoute | undefined {
    const route = this.#waitingForIncoming.get(inbox);
    this.#waitingForIncoming.delete(inbox);
    return route;
  }

  /** Accepts an offer: on an open connection to the same client if there is one, or else by dialing. */
  #acceptOffer(route: SubjectRoute, { inbox, addresses }: Offer): void {
    const session = this.#sessions.get(inbox);
    if (session?.isDead === true) this.#end(session);
    else if (session !== undefined) return sendAcceptance(session, route);
    const waitingRoutes = this.#waitingForOutgoing.get(inbox);
    if (waitingRoutes !== undefined) return void waitingRoutes.push(route);
    const laterRoutes: SubjectRoute[] = [];
    this.#waitingForOutgoing.set(inbox, laterRoutes);
    this.dependencies.channels.dial(addresses, route.acceptedOffer!, (channel) => {
      // `renew` was called meanwhile.
      if (this.#waitingForOutgoing.get(inbox) !== laterRoutes) return channel?.close();
      this.#waitingForOutgoing.delete(inbox);
      if (channel === undefined) return;
      if (!this.connected) return channel.close();
      const opened = this.#openSession(inbox, channel);
      this.#assignSession(opened, route);
      for (const other of laterRoutes) sendAcceptance(opened, other);
      this.#challengeInboxOwner(opened); // the offer only claims this inbox, without a proof
    });
  }

  #assignSession(session: DirectSession, route: SubjectRoute): void {
    session.subjects.add(route.subject);
    route.opened(session);
  }

  #openSession(peer: string, channel: PeerChannel): DirectSession {
    const session: DirectSession = new DirectSession(
      { inbox: this.inbox, peer },
      {
        channel,
        clock: this.dependencies.clock,
        receivePrivate: (message) => this.#receivePrivate(message),
        onOfferAccepted: (id, proof) => this.#offers.handleAcceptance(session, id, proof),
        onAcceptanceConfirmed: (id, proof) => {
          const route = [...this.#routes.values()].find(({ acceptedOffer }) => acceptedOffer?.id === id);
          if (route?.acceptedOffer !== undefined && verifyProof(proof, route.acceptedOffer.key, "taken"))
            this.#assignSession(session, route);
        },
        onChallengeResponse: (secret) => {
          // Two clients may have two connections, and the other side answers on its newest.
          for (const challenger of this.#allSessions)
            if (challenger.ownerSecret === secret) challenger.brokerProbes.recordResponse();
        },
        ended: () => {
          this.#forget(session);
          // Requests on this connection get no response any more. If it was unresponsive, the recent ones
          // went through the broker.
          if (session.subjects.size > 0 && !session.isUnresponsive) this.#onRespondersLost(session.subjects);
        },
      },
    );
    this.#sessions.set(peer, session);
    this.#allSessions.add(session);
    return session;
  }

  #end(session: DirectSession): void {
    this.#forget(session);
    session.end();
  }

  #endAll(): void {
    for (const session of [...this.#allSessions]) this.#end(session);
    this.#offers.endAll();
    this.#waitingForIncoming.clear();
  }

  #forget(session: DirectSession): void {
    this.#allSessions.delete(session);
    if (this.#sessions.get(session.peer) === session) this.#sessions.delete(session.peer);
    for (const subject of session.subjects) {
      const route = this.#routes.get(subject);
      if (route?.session === session) route.session = undefined;
    }
  }
}

function sendAcceptance(session: DirectSession, { acceptedOffer }: SubjectRoute): void {
  if (acceptedOffer !== undefined)
    session.acceptOffer(acceptedOffer.id, createProof(acceptedOffer.key, "take"));
}
