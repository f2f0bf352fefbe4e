import type { Clock } from "@quorate/base";
import type { LinkReceiver } from "../broker-link";
import { channelKey, isProof, proofOf, type Greeting, type Offer } from "./greeting";
import type { PeerChannel, PeerChannels } from "./peer-channels";
import type { DirectSession } from "./direct-session";

/** How long an offer is valid, in milliseconds. */
const OFFER_MS = 10_000;
/** Further greetings get no offer, so their senders stay with the broker for now. */
const OFFERS_MAX = 1024;

interface Open {
  readonly subject: string;
  readonly receive: LinkReceiver;
  /** The inbox of the greeting. */
  readonly inbox: string;
  readonly key: Uint8Array;
  /** How many greetings this client had sent before. */
  readonly greetedBefore: number;
  readonly end: () => void;
}

/** The offers that this client has made, until they are taken. */
export class Offers {
  readonly #open = new Map<string, Open>();

  constructor(
    private readonly channels: PeerChannels,
    private readonly clock: Clock,
    private readonly drawSecret: () => string,
    /** The client with this inbox has opened a channel. */
    private readonly accepted: (inbox: string, channel: PeerChannel) => DirectSession,
  ) {}

  /**
   * @param subject The subject on which the greeting came.
   * @param greetedBefore How many greetings this client has sent.
   * @returns `undefined` if there can't be a connection.
   */
  make(
    subject: string,
    greeting: Greeting,
    receive: LinkReceiver,
    greetedBefore: number,
  ): Omit<Offer, "inbox"> | undefined {
    const { addresses } = this.channels;
    if (addresses.length === 0 || this.#open.size >= OFFERS_MAX) return undefined;
    const { inbox } = greeting;
    const id = this.drawSecret();
    const secret = this.drawSecret();
    const key = channelKey(greeting.secret, secret);
    const expected = this.channels.expect({ id, key }, (channel) => {
      this.#end(id);
      this.accepted(inbox, channel).grant(subject, receive);
    });
    const timer = this.clock.setTimer(OFFER_MS, () => this.#end(id));
    const end = (): void => {
      timer.cancel();
      expected.cancel();
    };
    this.#open.set(id, { subject, receive, inbox, key, greetedBefore, end });
    return { greeting: greeting.number, id, secret, addresses };
  }

  /** The newest offer to the client with this inbox that it has not taken yet. */
  latestTo(inbox: string): Pick<Open, "greetedBefore"> | undefined {
    return [...this.#open.values()].findLast((offer) => offer.inbox === inbox);
  }

  /** The other side of an open session takes an offer, if it can prove that it got it. */
  take(session: DirectSession, id: string, proof: string): void {
    const offer = this.#open.get(id);
    if (offer?.inbox !== session.peer || !isProof(proof, offer.key, "take")) return;
    this.#end(id);
    session.grant(offer.subject, offer.receive);
    session.confirm(id, proofOf(offer.key, "taken"));
  }

  endAll(): void {
    for (const id of [...this.#open.keys()]) this.#end(id);
  }

  #end(id: string): void {
    this.#open.get(id)?.end();
    this.#open.delete(id);
  }
}
