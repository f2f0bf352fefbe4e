import { invariant } from "@quorate/base";
import type { LogIndex, StateView } from "../types";
import { type InflightLimits, Inflights } from "./inflights";

/**
 * The leader's knowledge of a follower's log. The follower holds everything up to `match` durably; `next` is
 * the next entry to send.
 *
 * "probe": the leader looks for the last matching entry, with one message at a time. `paused` while a
 * response is outstanding. "replicate": the logs match, and appends are pipelined within a window.
 * "snapshot": the leader no longer has the entry at `next`. It offers the snapshot with the id `transfer` and
 * sends nothing else. `at` is the snapshot's position, once it is open.
 */
export type Progress =
  | { readonly state: "probe"; match: LogIndex; next: LogIndex; paused: boolean }
  | { readonly state: "replicate"; match: LogIndex; next: LogIndex; readonly inflights: Inflights }
  | {
      readonly state: "snapshot";
      match: LogIndex;
      readonly next: LogIndex;
      readonly transfer: number;
      readonly at: StateView | undefined;
      /** True if the follower has answered since the last offer of the snapshot. */
      responded: boolean;
    };

/**
 * The congestion window is split into this many appends, so that the link stays busy while an acknowledgement
 * is in transit.
 */
const APPENDS_PER_CONGESTION_WINDOW = 4;

/**
 * Another member, as the leader sees it. Invariant: next > match. `match` only falls when the member
 * restarts.
 */
export class Peer {
  readonly #limits: InflightLimits;
  #progress: Progress;
  #ackedRound = 0;
  #commitSent = 0 as LogIndex;
  #resendDue = false;
  /**
   * The match index when the leader last resent entries early, that is, while they might still have been in
   * transit. It limits early resends to one per match index.
   */
  #matchAtLastEarlyResend: LogIndex | undefined;
  /** True if appends to this member are limited by the congestion window. See `pace.ts`. */
  isPaced = false;

  /**
   * The heartbeat round that was current when this member was added. The new member has had no time to
   * respond, so check-quorum assumes that it has acknowledged this round. Linearizable reads don't assume
   * that.
   */
  readonly assumedRound: number;

  constructor(limits: InflightLimits, next: LogIndex, assumedRound: number) {
    this.#limits = limits;
    this.assumedRound = assumedRound;
    this.#progress = { state: "probe", match: 0 as LogIndex, next, paused: false };
  }

  get progress(): Readonly<Progress> {
    return this.#progress;
  }

  get match(): LogIndex {
    return this.#progress.match;
  }

  get next(): LogIndex {
    return this.#progress.next;
  }

  /**
   * The newest heartbeat round of this leader that the member has acknowledged. This proves that the member
   * was not in a newer term when the round was sent.
   */
  get ackedRound(): number {
    return this.#ackedRound;
  }

  /** The newest heartbeat round that check-quorum treats as acknowledged by this member. */
  get activeRound(): number {
    return Math.max(this.#ackedRound, this.assumedRound);
  }

  /**
   * True if the member has the whole log up to `lastIndex` and needs no snapshot. A member with a corrupt
   * state can't lead.
   */
  isCaughtUp(lastIndex: LogIndex): boolean {
    return this.#progress.state !== "snapshot" && this.#progress.match === lastIndex;
  }

  /** True if entries may be sent now. */
  get ready(): boolean {
    const progress = this.#progress;
    if (progress.state === "probe") return !progress.paused;
    return (
      progress.state === "replicate" &&
      !progress.inflights.full &&
      !(this.isPaced && progress.inflights.isLinkSaturated)
    );
  }

  /** The maximum size of one append to this member, derived from the congestion window. */
  get appendBytesMax(): number {
    const progress = this.#progress;
    return this.isPaced && progress.state === "replicate"
      ? progress.inflights.congestionWindow.bytes / APPENDS_PER_CONGESTION_WINDOW
      : Infinity;
  }

  /**
   * True if an append must be sent even without new entries: to find the last matching entry, or to detect
   * lost messages.
   */
  get appendDue(): boolean {
    if (this.#progress.state === "probe") return !this.#progress.paused;
    return this.#progress.state === "replicate" && this.#resendDue;
  }

  /** True if the member must be told a new commit index, even without new entries. */
  needsCommitUpdate(commit: LogIndex): boolean {
    return (
      this.#progress.state === "replicate" && Math.min(commit, this.#progress.next - 1) > this.#commitSent
    );
  }

  tick(): void {
    if (this.#progress.state === "replicate") this.#progress.inflights.tick();
  }

  recordRoundAck(round: number): void {
    this.#ackedRound = Math.max(this.#ackedRound, round);
  }

  /**
   * The member answered a heartbeat, so it is reachable and unanswered messages may have been lost. Probes
   * and snapshot offers are repeated. In "replicate", the next append is sent even if it is empty. The member
   * rejects it if earlier entries are missing, and probing starts. Unlike a timer, this needs no estimate of
   * the round-trip time.
   */
  onHeartbeatResponse(lastIndex: LogIndex): void {
    if (this.#progress.state === "probe") this.#progress.paused = false;
    else if (this.#progress.state === "snapshot") this.#progress.responded = true;
    else if (this.#progress.match < lastIndex) this.#resendDue = true;
  }

  /** An append with `count` entries (`bytes` in total), starting at `next`, was sent. */
  appended(count: number, bytes: number, commit: LogIndex): void {
    const lastSentIndex = (this.#progress.next + count - 1) as LogIndex;
    this.#resendDue = false;
    invariant(this.#progress.state !== "snapshot", "no entries are sent while a snapshot is needed");
    if (this.#progress.state === "probe") {
      this.#progress.paused = true;
      return;
    }
    if (count > 0) this.#progress.inflights.add(lastSentIndex, bytes);
    this.#progress.next = (lastSentIndex + 1) as LogIndex;
    this.#commitSent = Math.max(this.#commitSent, Math.min(commit, lastSentIndex)) as LogIndex;
  }

  /** The member holds everything up to `match`. Late and repeated responses change nothing. */
  accepted(match: LogIndex): void {
    const progress = this.#progress;
    progress.match = Math.max(progress.match, match) as LogIndex;
    if (progress.state === "snapshot" && progress.match < progress.next) return;
    if (progress.state !== "replicate") {
      const inflights = new Inflights(this.#limits);
      const next = (progress.match + 1) as LogIndex;
      this.#progress = { state: "replicate", match: progress.match, next, inflights };
      this.#commitSent = 0 as LogIndex;
      return;
    }
    progress.inflights.freeUpTo(match);
    progress.next = Math.max(progress.next, progress.match + 1) as LogIndex;
    invariant(progress.next > progress.match, "next is above match");
  }

  /**
   * Handles the rejection of an append: the member has no entry that matches the leader's entry at index
   * `previous`.
   *
   * @param lastPossibleMatch The last index at which the two logs could match.
   * @param isUrgent True if writes may be waiting for this member. The entries are then resent at once, but
   *   only once, so that a slow link is not flooded.
   */
  rejected(previous: LogIndex, lastPossibleMatch: LogIndex, isUrgent = false): void {
    const progress = this.#progress;
    if (progress.state === "snapshot") return;
    if (progress.state === "replicate") {
      // The rejection may be spurious, because a small append can overtake a large append on another
      // connection. Ignoring it is safe: if entries are really lost, each heartbeat causes a new rejection.
      if (this.isPaced && progress.inflights.mayStillArrive) {
        if (!isUrgent || this.#matchAtLastEarlyResend === progress.match) return;
        if (previous > progress.match) this.#matchAtLastEarlyResend = progress.match;
      }
      // Probe again only if `previous` is above the match index. If it isn't, the member has that entry by
      // now, and the rejection is stale.
      if (previous > progress.match) this.probe();
      return;
    }
    // Ignore the response to an older probe.
    if (previous !== progress.next - 1 || previous <= progress.match) return;
    progress.next = Math.max(progress.match + 1, Math.min(previous, lastPossibleMatch + 1)) as LogIndex;
    progress.paused = false;
  }

  /** Unanswered appends may be lost: probes again from the last entry that is known to match. */
  probe(): void {
    if (this.#progress.state !== "replicate") return;
    const { match } = this.#progress;
    this.#progress = { state: "probe", match, next: (match + 1) as LogIndex, paused: false };
    this.#resendDue = false;
  }

  /**
   * Switches to the state "snapshot", because the leader no longer has the entries that the member needs, or
   * the member's state is corrupt.
   *
   * @param next The first entry that the member needs.
   */
  needSnapshot(transfer: number, next: LogIndex): void {
    if (this.#progress.state === "snapshot") return;
    const { match } = this.#progress;
    this.#progress = { state: "snapshot", match, next, transfer, at: undefined, responded: false };
    this.#resendDue = false;
  }

  /** Records that the snapshot with the id `transfer` is open, at the position `view`. */
  snapshotOpened(transfer: number, view: StateView): void {
    const progress = this.#progress;
    if (progress.state === "snapshot" && progress.transfer === transfer)
      this.#progress = { ...progress, at: view };
  }

  snapshotOffered(): void {
    if (this.#progress.state === "snapshot") this.#progress.responded = false;
  }

  /**
   * Records that the snapshot was closed before the member had received all of it. A new snapshot is opened
   * when the member responds again.
   */
  snapshotClosed(nextTransfer: number): void {
    const progress = this.#progress;
    if (progress.state !== "snapshot") return;
    this.#progress = { ...progress, transfer: nextTransfer, at: undefined, responded: false };
  }

  /** The member restarted and may have lost unsynced entries, so nothing is known about its log. */
  restarted(next: LogIndex): void {
    this.#progress = { state: "probe", match: 0 as LogIndex, next, paused: false };
    this.#ackedRound = 0;
    this.#commitSent = 0 as LogIndex;
    this.#resendDue = false;
  }
}
