import type { RaftMember } from "../member/member";
import type { Peer } from "../tracker/peer";
import type { LogIndex, MemberId } from "../types";

/** The snapshots that a leader is sending: to which followers, and from which view of the state. */
export class OutgoingSnapshots {
  readonly #member: RaftMember;
  /** The views that the shell was asked to open and not yet to close, by receiver. */
  readonly #open = new Map<MemberId, number>();

  constructor(dependencies: { readonly member: RaftMember }) {
    this.#member = dependencies.member;
  }

  /** The shell closed the view by itself. */
  closed(to: MemberId, transfer: number): void {
    if (this.#open.get(to) === transfer) this.#open.delete(to);
  }

  /**
   * Opens views for members that need one and are reachable, offers the open ones, and closes those that
   * nobody needs any more.
   *
   * @param peers The other members, without removed ones.
   */
  flush(peers: ReadonlyMap<MemberId, Peer>, round: number): void {
    for (const [to, transfer] of this.#open) {
      const progress = peers.get(to)?.progress;
      if (progress?.state === "snapshot" && progress.transfer === transfer) continue;
      this.#open.delete(to);
      this.#member.emit({ kind: "close-snapshot", to, transfer });
    }
    for (const [to, peer] of peers) this.#serve(to, peer, round);
  }

  leave(): void {
    for (const [to, transfer] of this.#open) this.#member.emit({ kind: "close-snapshot", to, transfer });
    this.#open.clear();
  }

  #serve(to: MemberId, peer: Peer, round: number): void {
    const { progress } = peer;
    // Opened only after the member has answered. For an unreachable member, views would be opened and closed
    // again and again.
    if (progress.state !== "snapshot" || !progress.responded) return;
    const { transfer, at: view } = progress;
    if (!this.#open.has(to)) {
      this.#open.set(to, transfer);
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
