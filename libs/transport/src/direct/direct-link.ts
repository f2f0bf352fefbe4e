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
   * True if exactly one client receives the messages to `subject`. Only such subjects can use a direct
   * connection.
   */
  readonly hasOneReceiver: (subject: string) => boolean;
  /**
   * Whether this client may publish to a reply subject that another client has chosen. See
   * `TransportCoreOptions`.
   */
  readonly acceptsReply: (reply: string) => boolean;
}

export interface DirectLinkDependencies {
  readonly channels: PeerChannels;
  readonly clock: Clock;
  /** Returns a new random text of 16 to 64 letters, digits, `-` and `_`. */
  readonly randomSecret: () => string;
  /** Called when the link has closed. */
  readonly closed?: () => void;
}

// The suffix of the inbox subject on which offers of a direct connection arrive. The ids of requests and
// subscriptions have no uppercase letters, so they can't collide with this suffix.
const OFFER_SUFFIX = "r.DIRECT";
/**
 * Larger messages are fragmented even on a direct connection, so that other messages can be sent between the
 * parts.
 */
const UNFRAGMENTED_BYTES_MAX = 4 * 1024 * 1024;
/**
 * The suffix of the inbox subject on which challenges arrive. A challenge is a secret that this client must
 * return, to prove that it owns its inbox. The suffix begins with `s.`, because the broker lets every service
 * publish to such subjects in any inbox, even in a raft-node's.
 */
const CHALLENGE_SUFFIX = "s.DIRECT";

/**
 * A link that bypasses the broker where it can. A message to a subject with a single receiver goes over a
 * direct connection to the receiver's process. All other messages go through the broker. The broker is also
 * the fallback when the direct connection is missing or slow. See `handshake.ts` for how two clients find
 * each other.
 *
 * A direct connection is closed when its two clients can no longer reach each other through the brokers: at
 * once if a client has lost its broker, and after some seconds if the brokers have lost each other. Otherwise
 * Raft would continue with a member that gateways can't reach.
 */
export class DirectLink extends LinkLayer implements BrokerLink {
  /**
   * For each subject with exactly one receiver, how its messages travel: over a direct connection, or through
   * the broker.
   */
  readonly #routes = new Map<string, SubjectRoute>();
  /** The newest direct connection (session) with each peer, keyed by the peer's inbox. */
  readonly #newestSessionByInbox = new Map<string, DirectSession>();
  /** All open sessions, including those that a newer session with the same client has replaced. */
  readonly #allSessions = new Set<DirectSession>();
  /** The direct connections that this client has offered to peers, and that are not accepted yet. */
  readonly #offers: Offers;
  /**
   * The subject routes that wait for a direct connection that this client is dialing, keyed by the peer's
   * inbox.
   */
  readonly #routesAwaitingOwnDial = new Map<string, SubjectRoute[]>();
  /**
   * The subject route that waits for a direct connection that the peer is about to dial, keyed by the peer's
   * inbox.
   */
  readonly #routeAwaitingPeerDial = new Map<string, SubjectRoute>();
  #receiveInboxMessage: LinkReceiver = () => {};
  #onRespondersLost: (subjects: ReadonlySet<string>) => void = () => {};
  /** How many requests for a direct connection (hellos) this client has sent. */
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
        // The peer has proved this: it received the offer that was sent to that inbox.
        session.ownsInbox = true;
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
      if (status !== "connected") this.#endAllSessions();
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
    // Close a dead direct connection, without failing its requests. The requests that it still carries are
    // old, and will time out. Newer requests have gone through the broker.
    if (session?.isDead === true) this.#endSession(session);
    // The caller didn't fragment this message, because it expected to use the direct connection. That
    // connection has just become slow, and the message is too large for the broker, so it is dropped.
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
      this.#receiveInboxMessage = receive;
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
        // Close the direct connections that deliver to this subscription. Their senders then fall back to the
        // broker, which reports "no responders".
        for (const session of [...this.#allSessions]) if (session.reaches(receive)) this.#endSession(session);
        subscription.unsubscribe();
      },
    };
  }

  override async close(): Promise<void> {
    await this.link.close();
    this.#endAllSessions();
    this.dependencies.closed?.();
  }

  /**
   * Closes all direct connections, and forgets every handshake secret with which a connection could be
   * opened.
   */
  renew(): void {
    const subjectsInUse = [...this.#allSessions]
      .filter((session) => !session.isUnresponsive)
      .flatMap(({ subjects }) => [...subjects]);
    this.#endAllSessions();
    this.#routesAwaitingOwnDial.clear();
    this.#routes.clear();
    if (subjectsInUse.length > 0) this.#onRespondersLost(new Set(subjectsInUse));
  }

  /** Returns the direct connection that can carry a message to `subject`, if there is one. */
  #sessionFor(subject: string, route: SubjectRoute | undefined): DirectSession | undefined {
    if (route !== undefined) return route.session;
    const ownerSession = this.#sessionOfInboxOwner(inboxOf(subject));
    return ownerSession?.peerAccepts(subject) === true ? ownerSession : undefined;
  }

  /**
   * Checks that the session's peer is still reachable through the brokers, and sends a probe if one is due.
   * If the broker path is broken, closes the session and returns `undefined`. Otherwise returns the session.
   */
  #checkBrokerPath(session: DirectSession | undefined): DirectSession | undefined {
    if (session?.brokerProbes.isDue(this.dependencies.clock.now()) !== true) return session;
    if (!session.brokerProbes.isPathBroken) {
      this.#challengeInboxOwner(session);
      return session;
    }
    this.#endSession(session);
    return undefined;
  }

  /**
   * Sends a secret to the peer's inbox through the broker. Only the real owner of that inbox receives the
   * secret, and proves its ownership by returning the secret over the direct connection.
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
    const session = this.#newestSessionByInbox.get(inbox);
    return session?.ownsInbox === true ? session : undefined;
  }

  /**
   * Creates a hello: the header that asks the receiver of `subject` for a direct connection. Returns
   * `undefined` if the subject can't use a direct connection, or if a hello was sent recently.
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
    const offerSubject = `${hello.inbox}.${OFFER_SUFFIX}`;
    if (!this.options.acceptsReply(offerSubject)) return;
    const offer = this.#offers.make(subject, hello, receive, this.#helloCount);
    if (offer !== undefined)
      this.link.send(offerSubject, encodeOffer({ ...offer, inbox: this.inbox }), undefined, undefined);
  }

  readonly #receiveFromBroker = (message: LinkMessage): void => {
    const { subject, payload } = message;
    if (!subject.endsWith("DIRECT")) return this.#receiveInboxMessage(message);
    if (subject === `${this.inbox}.${CHALLENGE_SUFFIX}`) {
      const [secret = "", inbox = ""] = decodeUtf8(payload).split(" ");
      return this.#newestSessionByInbox.get(inbox)?.respondToChallenge(secret);
    }
    const offer = decodeOffer(payload);
    const route = [...this.#routes.values()].find(
      ({ pendingHello: hello }) => hello?.number === offer?.greeting,
    );
    if (offer === undefined || route?.pendingHello === undefined) return;
    route.acceptedOffer = { id: offer.id, key: channelKey(route.pendingHello.secret, offer.secret) };
    route.pendingHello = undefined;
    if (this.#shouldPeerDial(offer)) this.#routeAwaitingPeerDial.set(offer.inbox, route);
    else this.#acceptOffer(route, offer);
  };

  /**
   * Breaks the tie when both clients have offered each other a direct connection. Returns true if the peer
   * will dial, so this client should wait. If the peer never connects, its next offer ends the wait.
   *
   * If both clients dialed, there would be two connections, each used in one direction only. Each sender
   * would hear nothing on its connection, and would keep pinging.
   */
  #shouldPeerDial({ inbox, greeting: helloNumber }: Offer): boolean {
    if (this.#newestSessionByInbox.has(inbox) || this.#routesAwaitingOwnDial.has(inbox)) return false;
    if (this.#takeWaitingRoute(inbox) !== undefined) return false;
    const ownOffer = this.#offers.latestTo(inbox);
    // The client that first asked for a direct connection (sent its hello) dials. If both asked at the same
    // time, the order of their inbox names decides.
    return ownOffer !== undefined && (helloNumber >= ownOffer.hellosSent || inbox < this.inbox);
  }

  /** Removes and returns the subject route that waits for the peer with this inbox to dial. */
  #takeWaitingRoute(inbox: string): SubjectRoute | undefined {
    const route = this.#routeAwaitingPeerDial.get(inbox);
    this.#routeAwaitingPeerDial.delete(inbox);
    return route;
  }

  /**
   * Accepts a peer's offer of a direct connection. Reuses an open connection to that peer if there is one,
   * and dials otherwise.
   */
  #acceptOffer(route: SubjectRoute, { inbox, addresses }: Offer): void {
    const session = this.#newestSessionByInbox.get(inbox);
    if (session?.isDead === true) this.#endSession(session);
    else if (session !== undefined) return sendAcceptance(session, route);
    const waitingRoutes = this.#routesAwaitingOwnDial.get(inbox);
    if (waitingRoutes !== undefined) return void waitingRoutes.push(route);
    const routesAddedDuringDial: SubjectRoute[] = [];
    this.#routesAwaitingOwnDial.set(inbox, routesAddedDuringDial);
    this.dependencies.channels.dial(addresses, route.acceptedOffer!, (channel) => {
      // `renew` was called during the dial, to close all direct connections. So this channel is discarded
      // too.
      if (this.#routesAwaitingOwnDial.get(inbox) !== routesAddedDuringDial) return channel?.close();
      this.#routesAwaitingOwnDial.delete(inbox);
      if (channel === undefined) return;
      if (!this.connected) return channel.close();
      const newSession = this.#openSession(inbox, channel);
      this.#assignSession(newSession, route);
      for (const laterRoute of routesAddedDuringDial) sendAcceptance(newSession, laterRoute);
      // The peer's offer named this inbox, but didn't prove that the peer owns it.
      this.#challengeInboxOwner(newSession);
    });
  }

  #assignSession(session: DirectSession, route: SubjectRoute): void {
    session.subjects.add(route.subject);
    route.opened(session);
  }

  #openSession(peerInbox: string, channel: PeerChannel): DirectSession {
    const session: DirectSession = new DirectSession(
      { inbox: this.inbox, peer: peerInbox },
      {
        channel,
        clock: this.dependencies.clock,
        receivePrivate: (message) => this.#receiveInboxMessage(message),
        onOfferAccepted: (id, proof) => this.#offers.handleAcceptance(session, id, proof),
        onAcceptanceConfirmed: (id, proof) => {
          const route = [...this.#routes.values()].find(({ acceptedOffer }) => acceptedOffer?.id === id);
          if (route?.acceptedOffer !== undefined && verifyProof(proof, route.acceptedOffer.key, "taken"))
            this.#assignSession(session, route);
        },
        onChallengeResponse: (secret) => {
          // The secret may belong to another session than this one. Two clients may have two direct
          // connections, and the peer responds on the newest. So search all sessions.
          for (const candidateSession of this.#allSessions)
            if (candidateSession.ownerSecret === secret) candidateSession.brokerProbes.recordResponse();
        },
        ended: () => {
          this.#forgetSession(session);
          // Pending requests on this connection will get no response, so they are failed. That is skipped if
          // the connection was unresponsive, because recent requests then went through the broker.
          if (session.subjects.size > 0 && !session.isUnresponsive) this.#onRespondersLost(session.subjects);
        },
      },
    );
    this.#newestSessionByInbox.set(peerInbox, session);
    this.#allSessions.add(session);
    return session;
  }

  #endSession(session: DirectSession): void {
    this.#forgetSession(session);
    session.end();
  }

  #endAllSessions(): void {
    for (const session of [...this.#allSessions]) this.#endSession(session);
    this.#offers.endAll();
    this.#routeAwaitingPeerDial.clear();
  }

  #forgetSession(session: DirectSession): void {
    this.#allSessions.delete(session);
    if (this.#newestSessionByInbox.get(session.peer) === session)
      this.#newestSessionByInbox.delete(session.peer);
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
