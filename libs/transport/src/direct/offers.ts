import type { Clock } from "@quorate/base";
import type { LinkReceiver } from "../broker-link";
import { channelKey, verifyProof, createProof, type DirectHello, type Offer } from "./handshake";
import type { PeerChannel, PeerChannels } from "./peer-channels";
import type { DirectSession } from "./direct-session";

/** How long an offer of a direct connection is valid, in milliseconds. */
const OFFER_TTL_MS = 10_000;
/**
 * The maximum number of pending offers of a direct connection. Beyond it, requests for a direct connection
 * get no offer, so their senders keep using the broker for now.
 */
const OFFERS_MAX = 1024;

interface PendingOffer {
  /** The subject to which the peer may publish directly, once it accepts the offer. */
  readonly subject: string;
  readonly receive: LinkReceiver;
  /** The inbox of the client that asked for the direct connection. */
  readonly inbox: string;
  /** The shared key, which the peer must prove to know. */
  readonly key: Uint8Array;
  /**
   * How many requests for direct connections (hellos) this client had sent when it made the offer. Used to
   * decide which client dials.
   */
  readonly hellosSent: number;
  /** Cancels the offer's expiry timer, and stops waiting for the peer to connect. */
  readonly end: () => void;
}

/** Tracks the offers of direct connections that this client has made, until they are accepted or expire. */
export class Offers {
  readonly #pendingOffers = new Map<string, PendingOffer>();

  constructor(
    private readonly channels: PeerChannels,
    private readonly clock: Clock,
    private readonly randomSecret: () => string,
    /** Called when the client with this inbox has opened a channel. */
    private readonly accepted: (inbox: string, channel: PeerChannel) => DirectSession,
  ) {}

  /**
   * Creates an offer of a direct connection, in response to a sender's request (hello).
   *
   * @param subject The subject on which the hello arrived.
   * @param hellosSent How many hellos this client has sent itself.
   * @returns `undefined` if this process doesn't listen for direct connections, or has too many pending
   *   offers.
   */
  make(
    subject: string,
    hello: DirectHello,
    receive: LinkReceiver,
    hellosSent: number,
  ): Omit<Offer, "inbox"> | undefined {
    const { addresses } = this.channels;
    if (addresses.length === 0 || this.#pendingOffers.size >= OFFERS_MAX) return undefined;
    const { inbox } = hello;
    const id = this.randomSecret();
    const secret = this.randomSecret();
    const key = channelKey(hello.secret, secret);
    const incomingChannelWait = this.channels.expect({ id, key }, (channel) => {
      this.#removeOffer(id);
      this.accepted(inbox, channel).grant(subject, receive);
    });
    const timer = this.clock.setTimer(OFFER_TTL_MS, () => this.#removeOffer(id));
    const cancelOffer = (): void => {
      timer.cancel();
      incomingChannelWait.cancel();
    };
    this.#pendingOffers.set(id, { subject, receive, inbox, key, hellosSent, end: cancelOffer });
    return { greeting: hello.number, id, secret, addresses };
  }

  /** Returns the newest pending offer to the client with this inbox. */
  latestTo(inbox: string): Pick<PendingOffer, "hellosSent"> | undefined {
    return [...this.#pendingOffers.values()].findLast((offer) => offer.inbox === inbox);
  }

  /**
   * Handles a peer's acceptance of an offer, which arrives on an already open direct connection. The
   * acceptance counts only if the peer proves that it received the offer.
   */
  handleAcceptance(session: DirectSession, id: string, proof: string): void {
    const offer = this.#pendingOffers.get(id);
    if (offer?.inbox !== session.peer || !verifyProof(proof, offer.key, "take")) return;
    this.#removeOffer(id);
    session.grant(offer.subject, offer.receive);
    session.confirm(id, createProof(offer.key, "taken"));
  }

  endAll(): void {
    for (const id of [...this.#pendingOffers.keys()]) this.#removeOffer(id);
  }

  #removeOffer(id: string): void {
    this.#pendingOffers.get(id)?.end();
    this.#pendingOffers.delete(id);
  }
}
