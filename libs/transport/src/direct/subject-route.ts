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
  #nextHelloAt = -Infinity;
  readonly #backOff = new BackOff({ firstMs: 1000, maxMs: 60_000 });

  constructor(readonly subject: string) {}

  isHelloDue(now: number): boolean {
    return now >= this.#nextHelloAt;
  }

  recordHelloSent(hello: DirectHello, now: number): void {
    this.pendingHello = hello;
    this.#nextHelloAt = now + this.#backOff.next();
  }

  opened(session: DirectSession): void {
    this.session = session;
    this.acceptedOffer = undefined;
    this.#backOff.reset();
  }
}
