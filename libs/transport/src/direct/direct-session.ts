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
  /** Called when the other side accepts the offer `id`, and so asks for permission to send to its subject. */
  readonly onOfferAccepted: (id: string, proof: string) => void;
  /** Called when the other side confirms that this side has accepted the offer `id`. */
  readonly onAcceptanceConfirmed: (id: string, proof: string) => void;
  /** Called when the other side sends back a secret that it got through the broker. */
  readonly onChallengeResponse: (secret: string) => void;
  /** Called once, unless this side has ended the session. */
  readonly ended: () => void;
}

/**
 * After this long without a message from the other side, the next send also pings it. Heartbeats come sooner.
 */
const PING_AFTER_MS = 140;
/** If a ping has had no response for this long, messages go through the broker. */
const SLOW_MS = 300;
/**
 * After this long without a message, the connection may have died unnoticed. It is used again once the other
 * side responds.
 */
const STALE_MS = 2000;
/** If a ping has had no response for this long, the connection counts as broken. */
const DEAD_MS = 5000;

/** The subjects of control messages. They begin with `!`, which no subject of the broker does. */
const PING = "!ping";
const PONG = "!pong";
const ACCEPT_OFFER = "!take";
const CONFIRM_ACCEPTANCE = "!taken";
const CHALLENGE_RESPONSE = "!owner";

/**
 * The messages between two clients of the broker that have a direct connection. Each side accepts only what
 * the broker would let the other one publish.
 */
export class DirectSession {
  readonly peer: string;
  /** The subjects for which the other side has proved that it is their receiver. */
  readonly subjects = new Set<string>();
  /** True if the other side has proved that `peer` is its inbox. */
  ownsInbox = false;
  /**
   * The challenge that is sent to the peer's inbox through the broker. The other side sends it back on this
   * session, to prove that it owns that inbox.
   */
  ownerSecret: string | undefined;
  readonly brokerProbes: BrokerProbes;
  /** The receivers of the subjects on which the other side may publish. */
  readonly #granted = new Map<string, LinkReceiver>();
  readonly #responsePrefix: string;
  readonly #partPrefix: string;
  readonly #inboxPrefix: string;
  #lastReceivedAt: number;
  #pingSentAt: number | undefined;
  #isOver = false;

  constructor(
    { inbox, peer }: DirectSessionOptions,
    private readonly dependencies: DirectSessionDependencies,
  ) {
    this.peer = peer;
    this.#lastReceivedAt = dependencies.clock.now();
    this.brokerProbes = new BrokerProbes(this.#lastReceivedAt);
    this.#responsePrefix = `${inbox}.r.`;
    this.#partPrefix = `${inbox}.s.`;
    this.#inboxPrefix = `${inbox}.i.`;
    dependencies.channel.attach(this.#receive, () => {
      if (this.#isOver) return;
      this.#isOver = true;
      dependencies.ended();
    });
  }

  /** Lets the other side publish on `subject`. */
  grant(subject: string, receive: LinkReceiver): void {
    this.#granted.set(subject, receive);
  }

  /**
   * True if the other side accepts a message to this subject of its inbox. It may drop responses on a
   * connection over which it sends no requests.
   */
  peerAccepts(privateSubject: string): boolean {
    return this.#granted.size > 0 || !privateSubject.startsWith(`${this.peer}.r.`);
  }

  /** True if the other side may publish to this receiver. */
  reaches(receive: LinkReceiver): boolean {
    return [...this.#granted.values()].includes(receive);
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

  /** Accepts the offer `id`, and so asks for permission to publish on its subject. */
  acceptOffer(id: string, proof: string): void {
    this.#pingIfQuiet(this.dependencies.clock.now());
    this.#sendControl(ACCEPT_OFFER, `${id} ${proof}`);
  }

  confirm(id: string, proof: string): void {
    this.#sendControl(CONFIRM_ACCEPTANCE, `${id} ${proof}`);
  }

  /** Proves that this side owns its inbox, by returning the secret that it got there. */
  respondToChallenge(secret: string): void {
    this.#sendControl(CHALLENGE_RESPONSE, secret);
  }

  /** Ends the session without a call of `ended`. */
  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.dependencies.channel.close();
  }

  /** True if a ping has had no response for so long that the connection counts as broken. */
  get isDead(): boolean {
    return this.#pingSentAt !== undefined && this.dependencies.clock.now() - this.#pingSentAt > DEAD_MS;
  }

  /** True if the other side has sent nothing for a long time, although it was pinged. */
  get isUnresponsive(): boolean {
    return this.#pingSentAt !== undefined && this.dependencies.clock.now() - this.#lastReceivedAt > STALE_MS;
  }

  /**
   * True if messages have to go through the broker. Reading it pings the other side if that has been quiet.
   * This needs no timer, because only a side that sends has to know whether the other one still receives.
   */
  get isSlow(): boolean {
    const { clock, channel } = this.dependencies;
    const now = clock.now();
    this.#pingIfQuiet(now);
    return this.isUnresponsive || now - (this.#pingSentAt ?? now) > SLOW_MS || channel.isFull;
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
    if (this.#isOver) return;
    const { subject } = message;
    // These three control messages don't show that the connection works: the other side sends them even if
    // nothing reaches it.
    if (subject === PING) return this.#sendControl(PONG, "");
    if (subject !== ACCEPT_OFFER && subject !== CHALLENGE_RESPONSE) {
      this.#lastReceivedAt = this.dependencies.clock.now();
      this.#pingSentAt = undefined;
      this.brokerProbes.recordPeerActivity();
    }
    const granted = this.#granted.get(subject);
    if (granted !== undefined) return granted(message);
    // Only a peer that serves a subject for this side may send responses. The broker has the same rule for
    // applications.
    const isOpen = subject.startsWith(this.#partPrefix) || subject.startsWith(this.#inboxPrefix);
    const isAllowed = subject.startsWith(this.#responsePrefix) ? this.subjects.size > 0 : isOpen;
    if (isAllowed) return this.dependencies.receivePrivate(message);
    const [first = "", proof = ""] = decodeUtf8(message.payload).split(" ");
    if (subject === ACCEPT_OFFER) this.dependencies.onOfferAccepted(first, proof);
    else if (subject === CONFIRM_ACCEPTANCE) this.dependencies.onAcceptanceConfirmed(first, proof);
    else if (subject === CHALLENGE_RESPONSE) {
      this.ownsInbox ||= first === this.ownerSecret;
      this.dependencies.onChallengeResponse(first);
    }
  };
}
