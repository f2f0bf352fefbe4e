import { EMPTY_BYTES, decodeUtf8, utf8, type Clock } from "@quorate/base";
import type { LinkMessage, LinkReceiver } from "../broker-link";
import type { Headers } from "../transport";
import { BrokerProbes } from "./broker-probes";
import type { PeerChannel } from "./peer-channels";

export interface DirectSessionOptions {
  /** The inbox of this side. */
  readonly inbox: string;
  /** The inbox of the other side. */
  readonly peer: string;
}

export interface DirectSessionDependencies {
  readonly channel: PeerChannel;
  readonly clock: Clock;
  /** Receives the messages to this side's inbox. */
  readonly receivePrivate: LinkReceiver;
  /**
   * Called when the peer accepts this client's offer `id` of a direct route, and so asks for permission to
   * send directly to the offered subject.
   */
  readonly onOfferAccepted: (id: string, proof: string) => void;
  /**
   * Called when the peer confirms this client's acceptance of the offer `id`. This client may then send
   * directly to the offered subject.
   */
  readonly onAcceptanceConfirmed: (id: string, proof: string) => void;
  /** Called when the peer returns a secret that this client sent to the peer's inbox through the broker. */
  readonly onChallengeResponse: (secret: string) => void;
  /** Called once when the direct connection closes, unless this client closed it with `end`. */
  readonly ended: () => void;
}

/**
 * If nothing has arrived from the peer for this long, the next send also sends a ping. Raft heartbeats come
 * more often than this, so a connection that carries them needs no pings.
 */
const PING_AFTER_MS = 140;
/** If a ping has had no response for this long, messages go through the broker. */
const SLOW_AFTER_MS = 300;
/**
 * If nothing has arrived from the peer for this long, the direct connection may have died unnoticed, and is
 * not used until the peer responds again.
 */
const STALE_AFTER_MS = 2000;
/** If a ping has had no response for this long, the connection counts as broken. */
const DEAD_AFTER_MS = 5000;

/**
 * The subjects of control messages on a direct connection. They begin with `!`, so they can't collide with
 * subjects that are used on the broker.
 */
const PING = "!ping";
const PONG = "!pong";
const ACCEPT_OFFER = "!take";
const CONFIRM_ACCEPTANCE = "!taken";
const CHALLENGE_RESPONSE = "!owner";

/**
 * A session on a direct connection between two clients of the broker. Each client accepts only messages that
 * the broker's permissions would also let the peer publish.
 */
export class DirectSession {
  /** The inbox of the client at the other end. */
  readonly peer: string;
  /**
   * The subjects that the peer has proved to receive, and to which this client may therefore send directly.
   */
  readonly subjects = new Set<string>();
  /** True if the other side has proved that `peer` is its inbox. */
  ownsInbox = false;
  /**
   * The challenge that is sent to the peer's inbox through the broker. The other side sends it back on this
   * session, to prove that it owns that inbox.
   */
  ownerSecret: string | undefined;
  /** Checks that the peer can still be reached through the brokers. */
  readonly brokerProbes: BrokerProbes;
  /** The subjects to which the peer may publish over this session, each with its local receiver. */
  readonly #grantedReceivers = new Map<string, LinkReceiver>();
  readonly #responseSubjectPrefix: string;
  readonly #requestPartSubjectPrefix: string;
  readonly #openedInboxSubjectPrefix: string;
  #lastReceivedAt: number;
  /** When the unanswered ping was sent. `undefined` if no ping is pending. */
  #pingSentAt: number | undefined;
  #isClosed = false;

  constructor(
    { inbox, peer }: DirectSessionOptions,
    private readonly dependencies: DirectSessionDependencies,
  ) {
    this.peer = peer;
    this.#lastReceivedAt = dependencies.clock.now();
    this.brokerProbes = new BrokerProbes(this.#lastReceivedAt);
    this.#responseSubjectPrefix = `${inbox}.r.`;
    this.#requestPartSubjectPrefix = `${inbox}.s.`;
    this.#openedInboxSubjectPrefix = `${inbox}.i.`;
    dependencies.channel.attach(this.#receive, () => {
      if (this.#isClosed) return;
      this.#isClosed = true;
      dependencies.ended();
    });
  }

  /** Lets the other side publish on `subject`. */
  grant(subject: string, receive: LinkReceiver): void {
    this.#grantedReceivers.set(subject, receive);
  }

  /**
   * Whether the peer would accept a direct message to `privateSubject`, which is in the peer's inbox. The
   * peer may drop a response if it sends no requests over this connection.
   */
  peerAccepts(privateSubject: string): boolean {
    return this.#grantedReceivers.size > 0 || !privateSubject.startsWith(`${this.peer}.r.`);
  }

  /** True if the other side may publish to this receiver. */
  reaches(receive: LinkReceiver): boolean {
    return [...this.#grantedReceivers.values()].includes(receive);
  }

  /** Sends a message on the direct connection. Returns false if the message has to go through the broker. */
  send(
    subject: string,
    payload: Uint8Array,
    reply: string | undefined,
    headers: Headers | undefined,
  ): boolean {
    if (this.isSlow) return false;
    this.dependencies.channel.send(subject, payload, reply, headers);
    return true;
  }

  /**
   * Accepts the peer's offer `id` of a direct route, and so asks for permission to publish directly to the
   * offered subject.
   */
  acceptOffer(id: string, proof: string): void {
    this.#pingIfQuiet(this.dependencies.clock.now());
    this.#sendControl(ACCEPT_OFFER, `${id} ${proof}`);
  }

  /**
   * Confirms the peer's acceptance of this client's offer `id`. The peer may then publish directly to the
   * offered subject.
   */
  confirm(id: string, proof: string): void {
    this.#sendControl(CONFIRM_ACCEPTANCE, `${id} ${proof}`);
  }

  /**
   * Proves that this client owns its inbox, by returning the secret that the peer sent to that inbox through
   * the broker.
   */
  respondToChallenge(secret: string): void {
    this.#sendControl(CHALLENGE_RESPONSE, secret);
  }

  /** Closes the session without calling the `ended` callback. */
  end(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.dependencies.channel.close();
  }

  /** True if a ping has had no response for so long that the connection counts as broken. */
  get isDead(): boolean {
    return this.#pingSentAt !== undefined && this.dependencies.clock.now() - this.#pingSentAt > DEAD_AFTER_MS;
  }

  /** True if the other side has sent nothing for a long time, although it was pinged. */
  get isUnresponsive(): boolean {
    return (
      this.#pingSentAt !== undefined && this.dependencies.clock.now() - this.#lastReceivedAt > STALE_AFTER_MS
    );
  }

  /**
   * True if the direct connection is too slow, so that messages have to go through the broker. As a side
   * effect, pings the peer if the peer has been quiet. No timer is needed, because only a client that sends
   * has to know whether the peer still receives.
   */
  get isSlow(): boolean {
    const { clock, channel } = this.dependencies;
    const now = clock.now();
    this.#pingIfQuiet(now);
    return this.isUnresponsive || now - (this.#pingSentAt ?? now) > SLOW_AFTER_MS || channel.isFull;
  }

  #pingIfQuiet(now: number): void {
    if (this.#pingSentAt !== undefined || now - this.#lastReceivedAt <= PING_AFTER_MS) return;
    this.#pingSentAt = now;
    this.#sendControl(PING, "");
  }

  #sendControl(subject: string, text: string): void {
    this.dependencies.channel.send(subject, text === "" ? EMPTY_BYTES : utf8(text), undefined, undefined);
  }

  readonly #receive = (message: LinkMessage): void => {
    if (this.#isClosed) return;
    const { subject } = message;
    // PING, ACCEPT_OFFER and CHALLENGE_RESPONSE don't prove that the connection works in both directions: the
    // peer sends them even if nothing from this client reaches it.
    if (subject === PING) return this.#sendControl(PONG, "");
    if (subject !== ACCEPT_OFFER && subject !== CHALLENGE_RESPONSE) {
      this.#lastReceivedAt = this.dependencies.clock.now();
      this.#pingSentAt = undefined;
      this.brokerProbes.recordPeerActivity();
    }
    const grantedReceiver = this.#grantedReceivers.get(subject);
    if (grantedReceiver !== undefined) return grantedReceiver(message);
    // This client accepts responses from the peer only if it also sends requests to the peer. The broker's
    // permissions have the same rule for applications.
    const mayAnyPeerSendHere =
      subject.startsWith(this.#requestPartSubjectPrefix) ||
      subject.startsWith(this.#openedInboxSubjectPrefix);
    const isAllowed = subject.startsWith(this.#responseSubjectPrefix)
      ? this.subjects.size > 0
      : mayAnyPeerSendHere;
    if (isAllowed) return this.dependencies.receivePrivate(message);
    const [offerIdOrSecret = "", proof = ""] = decodeUtf8(message.payload).split(" ");
    if (subject === ACCEPT_OFFER) this.dependencies.onOfferAccepted(offerIdOrSecret, proof);
    else if (subject === CONFIRM_ACCEPTANCE) this.dependencies.onAcceptanceConfirmed(offerIdOrSecret, proof);
    else if (subject === CHALLENGE_RESPONSE) {
      this.ownsInbox ||= offerIdOrSecret === this.ownerSecret;
      this.dependencies.onChallengeResponse(offerIdOrSecret);
    }
  };
}
