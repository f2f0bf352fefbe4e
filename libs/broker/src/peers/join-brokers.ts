import type { Duplex } from "node:stream";
import { GossipFilter } from "./gossip-filter";

/**
 * Passes on everything between this member's broker and another one. When one connection ends, so does the other.
 *
 * @param heardOf Gets the addresses of third brokers.
 */
export function joinBrokers(own: Duplex, other: Duplex, heardOf: (address: string) => void): void {
  const filter = new GossipFilter(heardOf);
  own.pipe(other).pipe(filter).pipe(own);
  const end = (): void => {
    own.destroy();
    other.destroy();
  };
  for (const stream of [own, other, filter]) stream.on("error", end).once("close", end);
}
