import type { Clock } from "@quorate/base";
import type { LinkReceiver } from "../broker-link";
import { channelKey, verifyProof, createProof, type DirectHello, type Offer } from "./handshake";
import type { PeerChannel, PeerChannels } from "./peer-channels";
import type { DirectSession } from "./direct-session";

/** How long an offer is valid, in milliseconds. */
const OFFER_TTL_MS = 10_000;
/** The most pending offers. Further hellos get no offer, so their senders keep using the broker for now. */
const OFFERS_MAX = 1024;

interface PendingOffer {
  readonly subject: string;
  readonly receive: LinkReceiver;
  /** The inbox of the client that sent the hello. */
  readonly inbox: string;
  readonly key: Uint8Array;
  /** How many hellos this client had sent when it made the offer. */
  readonly hellosSent: number;
  readonly end: () => void;
}

/** The offers that this client has made, until they are accepted or expire. */
export class Offers {
  readonly #pending = new Map<string, PendingOffer>();

  constructor(
    private readonly channels: PeerChannels,
    private readonly clock: Clock,
    private readonly randomSecret: () => string,
    /** Called when the client with this inbox has opened a channel. */
    private readonly accepted: (inbox: string, channel: PeerChannel) => DirectSession,
  ) {}

  /**
   * Creates the offer that responds to a hello.
   *
   * @param subject The subject on which the hello came.
   * @param hellosSent How many hellos this client has sent.
   * @returns `undefined` if there can't be a connection.
   */
  make(
    subject: string,
    hello: DirectHello,
    receive: LinkReceiver,
    hellosSent: number,
  ): Omit<Offer, "inbox"> | undefined {
    const { addresses } = this.channels;
    if (addresses.length === 0 || this.#pending.size >= OFFERS_MAX) return undefined;
    const { inbox } = hello;
    const id = this.randomSecret();
    const secret = this.randomSecret();
    const key = channelKey(hello.secret, secret);
    const expected = this.channels.expect({ id, key }, (channel) => {
      this.#end(id);
      this.accepted(inbox, channel).grant(subject, receive);
    });
    const timer = this.clock.setTimer(OFFER_TTL_MS, () => this.#end(id));
    const end = (): void => {
      timer.cancel();
      expected.cancel();
    };
    this.#pending.set(id, { subject, receive, inbox, key, hellosSent, end });
    return { greeting: hello.number, id, secret, addresses };
  }

  /** Returns the newest pending offer to the client with this inbox. */
  latestTo(inbox: string): Pick<PendingOffer, "hellosSent"> | undefined {
    return [...this.#pending.values()].findLast((offer) => offer.inbox === inbox);
  }

  /**
   * Handles the acceptance of an offer on an open session. It counts only if the other side proves that it
   * got the offer.
   */
  handleAcceptance(session: DirectSession, id: string, proof: string): void {
    const offer = this.#pending.get(id);
    if (offer?.inbox !== session.peer || !verifyProof(proof, offer.key, "take")) return;
    this.#end(id);
    session.grant(offer.subject, offer.receive);
    session.confirm(id, createProof(offer.key, "taken"));
  }

  endAll(): void {
    for (const id of [...this.#pending.keys()]) this.#end(id);
  }

  #end(id: string): void {
    this.#pending.get(id)?.end();
    this.#pending.delete(id);
  }
}
