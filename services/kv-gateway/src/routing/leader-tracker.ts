import { type Clock, EMPTY_BYTES, type Instant, type Timer } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { Subscription, Transport } from "@quorate/transport";
import {
  decodeLeaderNotice,
  leaderLostAfterMs,
  type LeaderNotice,
  type StoreCapacity,
  type Subjects,
} from "@quorate/wire";
import { LeaderView, type LeaderTerm, type LeaderReport, type MemberId } from "./leader-view";

export interface KnownLeader extends LeaderTerm {
  /** The time at which this gateway first learned of it. */
  readonly since: Instant;
}

/** The space in the store, as the leader has last reported it. */
export interface ReportedSpace extends StoreCapacity {
  /** The time at which the leader reported it. */
  readonly since: Instant;
}

/** The time in which a node must name the leader again after a follower has lost it. */
const CONFIRM_MS = 1000;
/**
 * How long a notice that the leader has no memory for more leases stays valid. The leader repeats it twice a
 * second.
 */
const FULL_OF_LEASES_MS = 5000;

/**
 * Tracks the leader by the notices on `q.<cluster>.leader`. Nodes publish one when their view changes, and
 * when somebody requests it with an empty message.
 */
export class LeaderTracker {
  /** The cluster's lineage, from the last notice of a leader. */
  lineage: LeaderNotice["lineage"];
  readonly #view = new LeaderView();
  readonly #listeners = new Set<() => void>();
  readonly #lossListeners = new Set<() => void>();
  readonly #subscription: Subscription;
  readonly #statusSubscription: Subscription;
  readonly #startedAt: Instant;
  #leader: KnownLeader | undefined;
  #lastKnownLeader: KnownLeader | undefined;
  #storeSpace: ReportedSpace | undefined;
  #fullOfLeasesUntil = -Infinity;
  #checkedLowerTermAt = -Infinity;
  #pollTimer: Timer | undefined;
  #confirmTimer: Timer | undefined;
  #lossTimer: Timer | undefined;
  /**
   * After how long without a leader it counts as lost, from the last notice. Only the nodes know whether they
   * have a witness.
   */
  #reportedLostAfterMs = 0;
  #closed = false;

  constructor(
    /** The interval of requests to the nodes while no leader is known, in milliseconds. */
    private readonly pollIntervalMs: number,
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    private readonly clock: Clock,
    /** How long after its start a gateway expects the first leader, in milliseconds. */
    private readonly firstElectionMs = 0,
    private readonly electionTimeoutMs = 1000,
  ) {
    this.#startedAt = clock.now();
    this.#subscription = transport.subscribe(subjects.leader, ({ payload }) => this.#onNotice(payload));
    // Notices may have been missed while the connection was down.
    this.#statusSubscription = transport.onStatus((status) => {
      if (status === "connected") this.#requestNotices();
    });
    this.#awaitLoss(this.#startedAt);
    this.#requestNotices();
  }

  /** The current leader, or `undefined` while none is known. */
  get leader(): KnownLeader | undefined {
    return this.#leader;
  }

  /**
   * Whether callers that require a leader are refused now. After a start they wait for the first election
   * instead, because etcd opens its port only after it, and its clients give up a watch that is refused.
   */
  get isLeaderMissing(): boolean {
    if (this.#leader !== undefined) return false;
    return this.#lastKnownLeader !== undefined || this.clock.now() - this.#startedAt >= this.firstElectionMs;
  }

  /** The last known leader, even if it doesn't lead any more. */
  get lastKnownLeader(): KnownLeader | undefined {
    return this.#lastKnownLeader;
  }

  /** The free space in the store, if the last leader compacts in the mode "space". */
  get storeSpace(): ReportedSpace | undefined {
    return this.#storeSpace;
  }

  /** True if the leader has no memory for more leases. */
  get isFullOfLeases(): boolean {
    return this.clock.now() < this.#fullOfLeasesUntil;
  }

  /** All members that ever sent a notice, in the order of their first one. */
  get members(): Iterable<MemberId> {
    return this.#view.members;
  }

  /** Calls `listener` after each change of the leader or its term. */
  onChange(listener: () => void): Subscription {
    this.#listeners.add(listener);
    return { unsubscribe: () => void this.#listeners.delete(listener) };
  }

  /**
   * Calls `listener` when there has been no leader for longer than a failover takes. Streams that require a
   * leader end then.
   */
  onLoss(listener: () => void): Subscription {
    this.#lossListeners.add(listener);
    return { unsubscribe: () => void this.#lossListeners.delete(listener) };
  }

  /** Adds a node's report about the leader that came outside a notice, such as in a refusal. */
  learn(report: LeaderReport): void {
    const followed = this.#view.follows(report.sender);
    if (this.#view.learn(report)) return this.#changed();
    const leader = this.#leader;
    if (leader === undefined) return;
    if (report.leader === leader.member && report.term === leader.term) this.#confirmTimer?.cancel();
    else if (followed && !this.#view.follows(report.sender)) this.#confirm(leader);
    else if (report.sender === leader.member && report.term < leader.term) this.#checkLowerTerm(leader);
  }

  /**
   * Called when the leader doesn't respond. Ignores it until a node names it again. Polls the nodes if no
   * other leader is known.
   */
  suspect(leader: LeaderTerm): void {
    if (this.#view.suspect(leader)) this.#changed();
  }

  close(): void {
    this.#closed = true;
    this.#pollTimer?.cancel();
    this.#confirmTimer?.cancel();
    this.#lossTimer?.cancel();
    this.#subscription.unsubscribe();
    this.#statusSubscription.unsubscribe();
    this.#listeners.clear();
  }

  #onNotice(payload: Uint8Array): void {
    if (payload.length === 0) return; // a request of another gateway
    const notice = tryDecode(decodeLeaderNotice, payload);
    if (notice === undefined) return;
    this.#reportedLostAfterMs = notice.leaderLostAfterMs;
    this.learn(notice);
    if (notice.sender !== this.#leader?.member || notice.term !== this.#leader.term) return;
    this.lineage = notice.lineage;
    this.#fullOfLeasesUntil =
      notice.isFullOfLeases === true ? this.clock.now() + FULL_OF_LEASES_MS : -Infinity;
    this.#storeSpace = notice.room && { ...notice.room, since: this.clock.now() };
  }

  /**
   * Suspects the leader unless a node names it again soon. A killed leader sends no last notice, and without
   * a quorum no later term begins, so only the lack of a response shows that it is gone.
   */
  #confirm(leader: LeaderTerm): void {
    this.#confirmTimer?.cancel();
    this.#confirmTimer = this.clock.setTimer(CONFIRM_MS, () => this.suspect(leader));
    this.#requestNotices();
  }

  /**
   * Handles a lower term from the leader itself. Either the notice is late, or the leader's disk was rolled
   * back. In that case it responds to each request with that term again.
   */
  #checkLowerTerm(leader: LeaderTerm): void {
    const now = this.clock.now();
    if (now - this.#checkedLowerTermAt < 2 * CONFIRM_MS) return;
    this.#checkedLowerTermAt = now;
    this.#confirm(leader);
  }

  #changed(): void {
    this.#confirmTimer?.cancel();
    this.#leader = this.#withSince(this.#view.leader);
    this.#lossTimer?.cancel();
    if (this.#leader === undefined && !this.#closed) this.#awaitLoss(this.clock.now());
    if (this.#leader === undefined) this.#requestNotices();
    else this.#lastKnownLeader = this.#leader;
    for (const listener of [...this.#listeners]) listener();
  }

  #awaitLoss(since: Instant): void {
    const afterMs = Math.max(leaderLostAfterMs(this.electionTimeoutMs, false), this.#reportedLostAfterMs);
    const remainingMs = since + afterMs - this.clock.now();
    if (remainingMs > 0) this.#lossTimer = this.clock.setTimer(remainingMs, () => this.#awaitLoss(since));
    else for (const listener of [...this.#lossListeners]) listener();
  }

  #withSince(leader: LeaderTerm | undefined): KnownLeader | undefined {
    const lastKnown = this.#lastKnownLeader;
    if (leader === undefined) return undefined;
    // A leader that was suspected and then confirmed was not elected again.
    const isSameLeader = lastKnown?.member === leader.member && lastKnown.term === leader.term;
    return isSameLeader ? lastKnown : { ...leader, since: this.clock.now() };
  }

  #requestNotices(): void {
    if (this.#closed) return;
    this.transport.publish(this.subjects.leader, EMPTY_BYTES);
    if (this.#leader !== undefined) return;
    this.#pollTimer?.cancel();
    this.#pollTimer = this.clock.setTimer(this.pollIntervalMs, () => {
      if (this.#leader !== undefined) return;
      if (this.#view.expireReports()) this.#changed();
      else this.#requestNotices();
    });
  }
}
