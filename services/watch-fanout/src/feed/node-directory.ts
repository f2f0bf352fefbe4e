import { EMPTY_BYTES } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { Subscription, Transport } from "@quorate/transport";
import { decodeLeaderNotice, isStaleNotice, type LeaderNotice, type Subjects } from "@quorate/wire";

export type MemberId = LeaderNotice["sender"];

/**
 * Tracks the raft-nodes and the current leader, using the notices in which each node announces whom it
 * considers the leader.
 */
export class NodeDirectory {
  readonly #notices = new Map<MemberId, LeaderNotice>();
  /**
   * The nodes that have stopped responding since their last notice about the leader. Their notices are
   * ignored, because an unreachable node can't correct a stale notice.
   */
  readonly #unresponsiveNodes = new Set<MemberId>();
  readonly #subscription: Subscription;

  constructor(
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    /** Called when the known leader changes. */
    private readonly leaderChanged: () => void,
  ) {
    this.#subscription = transport.subscribe(subjects.leader, ({ payload }) => this.#onNotice(payload));
  }

  /** All nodes that have ever sent a notice about the leader, in the order of their first notices. */
  get members(): readonly MemberId[] {
    return [...this.#notices.keys()];
  }

  /**
   * The leader named by the notice with the highest term. A wrong answer does no harm, because the fan-out
   * only prefers the leader and can use any node.
   */
  get leader(): MemberId | undefined {
    let newestNotice: LeaderNotice | undefined;
    for (const notice of this.#notices.values()) {
      if (this.#unresponsiveNodes.has(notice.sender)) continue;
      if (notice.leader !== undefined && (newestNotice === undefined || notice.term > newestNotice.term))
        newestNotice = notice;
    }
    return newestNotice?.leader;
  }

  /** Marks a member as unresponsive, so that its last notice about the leader is ignored. */
  markUnresponsive(member: MemberId): void {
    this.#unresponsiveNodes.add(member);
  }

  /** Asks every node to announce the leader again. */
  requestNotices(): void {
    this.transport.publish(this.subjects.leader, EMPTY_BYTES);
  }

  close(): void {
    this.#subscription.unsubscribe();
  }

  #onNotice(payload: Uint8Array): void {
    if (payload.length === 0) return; // an empty message is a request for notices
    const notice = tryDecode(decodeLeaderNotice, payload);
    if (notice === undefined || isStaleNotice(notice, this.#notices.get(notice.sender))) return;
    const previousLeader = this.leader;
    this.#notices.set(notice.sender, notice);
    this.#unresponsiveNodes.delete(notice.sender);
    if (this.leader !== previousLeader) this.leaderChanged();
  }
}
