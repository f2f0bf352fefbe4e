import { BackOff } from "@quorate/base";
import type { DirectSession } from "./direct-session";
import type { DirectHello } from "./handshake";

/**
 * An offer of a direct connection that this client has accepted, and whose acceptance the peer has yet to
 * confirm.
 */
export interface AcceptedOffer {
  readonly id: string;
  readonly key: Uint8Array;
}

/** How the messages to one subject travel: over a direct connection (`session`), or through the broker. */
export class SubjectRoute {
  session: DirectSession | undefined;
  /** The last request for a direct connection (hello) that was sent, until the receiver's offer arrives. */
  pendingHello: DirectHello | undefined;
  acceptedOffer: AcceptedOffer | undefined;
  /** The earliest time for the next request for a direct connection (hello). */
  #nextHelloAt = -Infinity;
  readonly #helloBackOff = new BackOff({ firstMs: 1000, maxMs: 60_000 });

  constructor(readonly subject: string) {}

  isHelloDue(now: number): boolean {
    return now >= this.#nextHelloAt;
  }

  recordHelloSent(hello: DirectHello, now: number): void {
    this.pendingHello = hello;
    this.#nextHelloAt = now + this.#helloBackOff.next();
  }

  /** Records that the subject's messages now use the direct connection `session`. */
  opened(session: DirectSession): void {
    this.session = session;
    this.acceptedOffer = undefined;
    this.#helloBackOff.reset();
  }
}
