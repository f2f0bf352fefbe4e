import type { MemberId } from "@quorate/raft";

/** What this member has exchanged with another one since its start. */
export interface PeerCounts {
  sentBytes: number;
  receivedBytes: number;
  /** Messages that could not be sent, because the connection to the broker was down or full. */
  failures: number;
}

/** Counts the messages between this member and the others. */
export class PeerTraffic {
  readonly #peers = new Map<MemberId, PeerCounts>();
  /** Heartbeats among the messages that could not be sent. */
  heartbeatFailures = 0;

  get peers(): ReadonlyMap<MemberId, Readonly<PeerCounts>> {
    return this.#peers;
  }

  of(member: MemberId): PeerCounts {
    let counts = this.#peers.get(member);
    if (counts === undefined) {
      counts = { sentBytes: 0, receivedBytes: 0, failures: 0 };
      this.#peers.set(member, counts);
    }
    return counts;
  }
}
