import type { RaftMember } from "../member/member";
import type { Peer } from "../tracker/peer";
import type { LogIndex, MemberId } from "../types";

/**
 * Tracks the snapshots that a leader is sending to its followers. Each snapshot is a read view of the applied
 * state.
 */
export class OutgoingSnapshots {
  readonly #member: RaftMember;
  /**
   * For each receiver, the transfer id of the snapshot that the shell was asked to open and has not closed
   * yet.
   */
  readonly #openTransfers = new Map<MemberId, number>();

  constructor(dependencies: { readonly member: RaftMember }) {
    this.#member = dependencies.member;
  }

  /** Records that the shell (the I/O layer) has closed a snapshot without being asked to. */
  closed(to: MemberId, transfer: number): void {
    if (this.#openTransfers.get(to) === transfer) this.#openTransfers.delete(to);
  }

  /**
   * Opens a snapshot for each reachable member that needs one, offers the open snapshots to their receivers,
   * and closes the snapshots that are no longer needed.
   *
   * @param peers The other members, without removed ones.
   */
  flush(peers: ReadonlyMap<MemberId, Peer>, round: number): void {
    for (const [to, transfer] of this.#openTransfers) {
      const progress = peers.get(to)?.progress;
      if (progress?.state === "snapshot" && progress.transfer === transfer) continue;
      this.#openTransfers.delete(to);
      this.#member.emit({ kind: "close-snapshot", to, transfer });
    }
    for (const [to, peer] of peers) this.#openAndOffer(to, peer, round);
  }

  leave(): void {
    for (const [to, transfer] of this.#openTransfers)
      this.#member.emit({ kind: "close-snapshot", to, transfer });
    this.#openTransfers.clear();
  }

  #openAndOffer(to: MemberId, peer: Peer, round: number): void {
    const { progress } = peer;
    // A snapshot is opened only after the member has responded. Otherwise snapshots would be opened and
    // closed again and again for an unreachable member.
    if (progress.state !== "snapshot" || !progress.responded) return;
    const { transfer, at: view } = progress;
    if (!this.#openTransfers.has(to)) {
      this.#openTransfers.set(to, transfer);
      this.#member.emit({ kind: "open-snapshot", to, transfer });
    }
    if (view === undefined) return;
    const { log, term } = this.#member;
    if (view.index < log.compacted.index) return peer.snapshotClosed(this.#member.nextRequestId());
    const chain = log.chainAt(view.index);
    if (chain === undefined) return log.request(view.index);
    const snapshot = { ...view, chain };
    this.#member.send(to, { kind: "install-snapshot", term, round, transfer, snapshot });
    peer.snapshotOffered();
  }
}

/** Returns the index after which `peer` still needs log entries. */
export function retentionForPeer(peer: Peer): { readonly index: LogIndex; readonly isForSnapshot: boolean } {
  const { progress } = peer;
  if (progress.state === "snapshot" && progress.at !== undefined)
    return { index: progress.at.index, isForSnapshot: true };
  return { index: peer.match, isForSnapshot: false };
}
