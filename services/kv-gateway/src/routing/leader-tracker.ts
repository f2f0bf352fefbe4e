import { type Clock, EMPTY_BYTES, type Instant, type Timer } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { Subscription, Transport } from "@quorate/transport";
import {
  decodeLeaderNotice,
  leaderLostAfterMs,
  type LeaderNotice,
  type Room,
  type Subjects,
} from "@quorate/wire";
import { LeaderView, type LeaderAt, type LeaderReport, type MemberId } from "./leader-view";

export interface KnownLeader extends LeaderAt {
  /** The time at which this gateway first learned of it. */
  readonly since: Instant;
}

export interface KnownRoom extends Room {
  /** The time at which the leader told it. */
  readonly since: Instant;
}

/** The time in which a node must name the leader again after a follower has lost it. */
const CONFIRM_MS = 1000;
/** A leader that is full of leases says so twice a second. */
const FULL_OF_LEASES_MS = 5000;

/**
 * Tracks the leader by the notices on `q.<cluster>.leader`. Nodes publish one when their view changes, and when somebody
 * requests it with an empty message.
 */
export class LeaderTracker {
  /** From the last notice of a leader. */
  lineage: LeaderNotice["lineage"];
  readonly #view = new LeaderView();
  readonly #listeners = new Set<() => void>();
  readonly #lossListeners = new Set<() => void>();
  readonly #subscription: Subscription;
  readonly #statusSubscription: Subscription;
  readonly #startedAt: Instant;
  #leader: KnownLeader | undefined;
  #newest: KnownLeader | undefined;
  #room: KnownRoom | undefined;
  #fullOfLeasesUntil = -Infinity;
  #checkedLowerTermAt = -Infinity;
  #asking: Timer | undefined;
  #confirming: Timer | undefined;
  #losing: Timer | undefined;
  /** From the last notice. Only the nodes know whether they have a witness. */
  #toldLostAfterMs = 0;
  #closed = false;

  constructor(
    /** The interval of requests to the nodes while no leader is known, in milliseconds. */
    private readonly askIntervalMs: number,
    private readonly transport: Transport,
    private readonly subjects: Subjects,
    private readonly clock: Clock,
    /** How long after its start a gateway expects the first leader, in milliseconds. */
    private readonly firstElectionMs = 0,
    private readonly electionTimeoutMs = 1000,
  ) {
    this.#startedAt = clock.now();
    this.#subscription = transport.subscribe(subjects.leader, ({ payload }) => this.#hear(payload));
    // Notices may have been missed while the connection was down.
    this.#statusSubscription = transport.onStatus((status) => {
      if (status === "connected") this.#ask();
    });
    this.#awaitLoss(this.#startedAt);
    this.#ask();
  }

  /** The current leader, or `undefined` while none is known. */
  get leader(): KnownLeader | undefined {
    return this.#leader;
  }

  /**
   * Whether callers that require a leader are refused. They wait for the first election after a start, because etcd opens its port only
   * behind it, and its clients give up a watch that is refused.
   */
  get isLeaderless(): boolean {
    if (this.#leader !== undefined) return false;
    return this.#newest !== undefined || this.clock.now() - this.#startedAt >= this.firstElectionMs;
  }

  /** The last known leader, even if it doesn't lead any more. */
  get newest(): KnownLeader | undefined {
    return this.#newest;
  }

  /** The room in the store, if the last leader compacts in the mode "space". */
  get room(): KnownRoom | undefined {
    return this.#room;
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

  /** Calls `listener` when there has been no leader for longer than a failover takes. Streams that require a leader end then. */
  onLoss(listener: () => void): Subscription {
    this.#lossListeners.add(listener);
    return { unsubscribe: () => void this.#lossListeners.delete(listener) };
  }

  /** Adds what a node said elsewhere, such as in a refusal. */
  learn(belief: LeaderReport): void {
    const followed = this.#view.follows(belief.sender);
    if (this.#view.learn(belief)) return this.#changed();
    const leader = this.#leader;
    if (leader === undefined) return;
    if (belief.leader === leader.member && belief.term === leader.term) this.#confirming?.cancel();
    else if (followed && !this.#view.follows(belief.sender)) this.#confirm(leader);
    else if (belief.sender === leader.member && belief.term < leader.term) this.#checkLowerTerm(leader);
  }

  /** Called when the leader doesn't answer. Ignores it until a node names it again. Asks the nodes if no other leader is known. */
  doubt(suspect: LeaderAt): void {
    if (this.#view.doubt(suspect)) this.#changed();
  }

  close(): void {
    this.#closed = true;
    this.#asking?.cancel();
    this.#confirming?.cancel();
    this.#losing?.cancel();
    this.#subscription.unsubscribe();
    this.#statusSubscription.unsubscribe();
    this.#listeners.clear();
  }

  #hear(payload: Uint8Array): void {
    if (payload.length === 0) return; // a request of another gateway
    const notice = tryDecode(decodeLeaderNotice, payload);
    if (notice === undefined) return;
    this.#toldLostAfterMs = notice.leaderLostAfterMs;
    this.learn(notice);
    if (notice.sender !== this.#leader?.member || notice.term !== this.#leader.term) return;
    this.lineage = notice.lineage;
    this.#fullOfLeasesUntil =
      notice.isFullOfLeases === true ? this.clock.now() + FULL_OF_LEASES_MS : -Infinity;
    this.#room = notice.room && { ...notice.room, since: this.clock.now() };
  }

  /** A killed leader sends no last notice. Without a majority no later term begins, so only its silence shows that it is gone. */
  #confirm(leader: LeaderAt): void {
    this.#confirming?.cancel();
    this.#confirming = this.clock.setTimer(CONFIRM_MS, () => this.doubt(leader));
    this.#ask();
  }

  /** A lower term from the leader itself is late, or its disk has gone back in time. Then it answers each request with that term again. */
  #checkLowerTerm(leader: LeaderAt): void {
    const now = this.clock.now();
    if (now - this.#checkedLowerTermAt < 2 * CONFIRM_MS) return;
    this.#checkedLowerTermAt = now;
    this.#confirm(leader);
  }

  #changed(): void {
    this.#confirming?.cancel();
    this.#leader = this.#dated(this.#view.leader);
    this.#losing?.cancel();
    if (this.#leader === undefined && !this.#closed) this.#awaitLoss(this.clock.now());
    if (this.#leader === undefined) this.#ask();
    else this.#newest = this.#leader;
    for (const listener of [...this.#listeners]) listener();
  }

  #awaitLoss(since: Instant): void {
    const afterMs = Math.max(leaderLostAfterMs(this.electionTimeoutMs, false), this.#toldLostAfterMs);
    const leftMs = since + afterMs - this.clock.now();
    if (leftMs > 0) this.#losing = this.clock.setTimer(leftMs, () => this.#awaitLoss(since));
    else for (const listener of [...this.#lossListeners]) listener();
  }

  #dated(leader: LeaderAt | undefined): KnownLeader | undefined {
    const newest = this.#newest;
    if (leader === undefined) return undefined;
    // A leader that was doubted and then confirmed was not elected again.
    const isBack = newest?.member === leader.member && newest.term === leader.term;
    return isBack ? newest : { ...leader, since: this.clock.now() };
  }

  #ask(): void {
    if (this.#closed) return;
    this.transport.publish(this.subjects.leader, EMPTY_BYTES);
    if (this.#leader !== undefined) return;
    this.#asking?.cancel();
    this.#asking = this.clock.setTimer(this.askIntervalMs, () => {
      if (this.#leader !== undefined) return;
      if (this.#view.age()) this.#changed();
      else this.#ask();
    });
  }
}
