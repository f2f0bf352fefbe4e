import { EMPTY_BYTES } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { Subscription, Transport } from "@quorate/transport";
import { decodeLeaderNotice, isStaleNotice, type LeaderNotice, type Subjects } from "@quorate/wire";

export type MemberId = LeaderNotice["sender"];

/** Knows the nodes and the current leader from the leader notices. */
export class NodeDirectory {
  readonly #notices = new Map<MemberId, LeaderNotice>();
  /**
   * The nodes that have been unresponsive since their last notice. That notice is ignored, because they can't
   * withdraw it.
   */
  readonly #unresponsive = new Set<MemberId>();
  readonly #subscription: Subscription;

  constructor(
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    /** Called when the known leader changes. */
    private readonly leaderChanged: () => void,
  ) {
    this.#subscription = transport.subscribe(subjects.leader, ({ payload }) => this.#onNotice(payload));
  }

  /** All nodes that have ever sent a notice, in the order of their first one. */
  get members(): readonly MemberId[] {
    return [...this.#notices.keys()];
  }

  /**
   * The leader in the notice with the highest term. A wrong one does no harm, because it is only a
   * preference.
   */
  get leader(): MemberId | undefined {
    let newest: LeaderNotice | undefined;
    for (const notice of this.#notices.values()) {
      if (this.#unresponsive.has(notice.sender)) continue;
      if (notice.leader !== undefined && (newest === undefined || notice.term > newest.term)) newest = notice;
    }
    return newest?.leader;
  }

  /** Marks a member as unresponsive, so that its last notice about the leader is ignored. */
  markUnresponsive(member: MemberId): void {
    this.#unresponsive.add(member);
  }

  /** Asks every node for a new notice. */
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
    const before = this.leader;
    this.#notices.set(notice.sender, notice);
    this.#unresponsive.delete(notice.sender);
    if (this.leader !== before) this.leaderChanged();
  }
}
