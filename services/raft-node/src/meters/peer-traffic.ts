import type { MemberId } from "@quorate/raft";

/** The traffic between this member and one peer since this member started. */
export interface PeerCounts {
  sentBytes: number;
  receivedBytes: number;
  /** Messages that could not be sent, because the connection to the broker was down or full. */
  failures: number;
}

/** Counts the messages between this member and the others. */
export class PeerTraffic {
  readonly #peers = new Map<MemberId, PeerCounts>();
  /** How many of the messages that could not be sent contained a heartbeat. */
  heartbeatFailures = 0;

  get peers(): ReadonlyMap<MemberId, Readonly<PeerCounts>> {
    return this.#peers;
  }

  countsFor(member: MemberId): PeerCounts {
    let counts = this.#peers.get(member);
    if (counts === undefined) {
      counts = { sentBytes: 0, receivedBytes: 0, failures: 0 };
      this.#peers.set(member, counts);
    }
    return counts;
  }
}
