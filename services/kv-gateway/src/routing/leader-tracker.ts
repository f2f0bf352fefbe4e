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
  /** The time at which this gateway first learned of this leader. */
  readonly since: Instant;
}

/** The space in the store, as the leader has last reported it. */
export interface ReportedSpace extends StoreCapacity {
  /** The time at which the gateway received this report from the leader. */
  readonly since: Instant;
}

/**
 * When a follower reports that it has lost the leader, some node must confirm within this time that the
 * leader still leads. Otherwise the gateway stops treating that member as the leader.
 */
const LEADER_CONFIRM_TIMEOUT_MS = 1000;
/**
 * When the leader reports that it has no memory for more leases, the gateway refuses new leases for this
 * long. The leader repeats the report twice a second until it has memory again.
 */
const REFUSE_LEASES_MS = 5000;

/**
 * Tracks the current leader from the leader notices on the NATS subject `q.<cluster>.leader`. A node
 * publishes a notice when its view of the leader changes, and when it is asked with an empty message on that
 * subject.
 */
export class LeaderTracker {
  /**
   * The cluster's lineage (its identity and the clusters that it replaces), from the leader's last notice.
   */
  lineage: LeaderNotice["lineage"];
  readonly #leaderView = new LeaderView();
  readonly #changeListeners = new Set<() => void>();
  readonly #lossListeners = new Set<() => void>();
  readonly #reconnectListeners = new Set<() => void>();
  /** How often each member has reconnected to a broker, from its last notice. */
  readonly #reconnectsByMember = new Map<MemberId, number>();
  readonly #noticeSubscription: Subscription;
  readonly #brokerStatusSubscription: Subscription;
  readonly #startedAt: Instant;
  #leader: KnownLeader | undefined;
  #lastKnownLeader: KnownLeader | undefined;
  #storeSpace: ReportedSpace | undefined;
  #refuseLeasesUntil = -Infinity;
  /** When the gateway last asked again because the leader had reported a lower term than the known one. */
  #lastLowerTermCheckAt = -Infinity;
  #pollTimer: Timer | undefined;
  /** Runs while the gateway waits for a node to confirm the leader. */
  #confirmTimer: Timer | undefined;
  /** Runs while there is no leader. When it fires, the `onLoss` listeners are called. */
  #lossTimer: Timer | undefined;
  /**
   * How long the cluster may be without a leader before the `onLoss` listeners are called. The value comes
   * from the last leader notice. The nodes supply it because it depends on whether they use a witness.
   */
  #reportedLostAfterMs = 0;
  #isClosed = false;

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
    this.#noticeSubscription = transport.subscribe(subjects.leader, ({ payload }) => this.#onNotice(payload));
    // Notices may have been missed while the connection was down.
    this.#brokerStatusSubscription = transport.onStatus((status) => {
      if (status === "connected") this.#requestNotices();
    });
    this.#scheduleLossNotification(this.#startedAt);
    this.#requestNotices();
  }

  /** The current leader, or `undefined` while none is known. */
  get leader(): KnownLeader | undefined {
    return this.#leader;
  }

  /**
   * Whether calls that require a leader are refused now.
   *
   * Right after the gateway's start, such calls wait for the first election instead. etcd opens its client
   * port only after that election. So etcd's clients don't expect a refusal at the start, and they would give
   * up a watch that is refused.
   */
  get isLeaderMissing(): boolean {
    if (this.#leader !== undefined) return false;
    return this.#lastKnownLeader !== undefined || this.clock.now() - this.#startedAt >= this.firstElectionMs;
  }

  /** The last known leader, even if it doesn't lead any more. */
  get lastKnownLeader(): KnownLeader | undefined {
    return this.#lastKnownLeader;
  }

  /**
   * The store's free space as the leader last reported it. The leader reports it only if its auto-compaction
   * mode is "space".
   */
  get storeSpace(): ReportedSpace | undefined {
    return this.#storeSpace;
  }

  /** True if the leader has no memory for more leases. */
  get isFullOfLeases(): boolean {
    return this.clock.now() < this.#refuseLeasesUntil;
  }

  /** All members that have sent a leader notice, in the order of their first notice. */
  get members(): Iterable<MemberId> {
    return this.#leaderView.members;
  }

  /** Calls `listener` after each change of the leader or its term. */
  onChange(listener: () => void): Subscription {
    this.#changeListeners.add(listener);
    return { unsubscribe: () => void this.#changeListeners.delete(listener) };
  }

  /**
   * Calls `listener` when there has been no leader for longer than a failover takes. Streams that require a
   * leader end then.
   */
  onLoss(listener: () => void): Subscription {
    this.#lossListeners.add(listener);
    return { unsubscribe: () => void this.#lossListeners.delete(listener) };
  }

  /**
   * Calls `listener` when the leader reports that it has reconnected to a broker. Requests to the leader, or
   * its responses, may have been lost with the old connection.
   */
  onLeaderReconnect(listener: () => void): Subscription {
    this.#reconnectListeners.add(listener);
    return { unsubscribe: () => void this.#reconnectListeners.delete(listener) };
  }

  /**
   * Records which leader a node knows. The report may come from a leader notice, or from another message such
   * as a refusal.
   */
  learn(report: LeaderReport): void {
    const wasFollowingLeader = this.#leaderView.follows(report.sender);
    if (this.#leaderView.learn(report)) return this.#onLeaderChanged();
    const leader = this.#leader;
    if (leader === undefined) return;
    if (report.leader === leader.member && report.term === leader.term) this.#confirmTimer?.cancel();
    else if (wasFollowingLeader && !this.#leaderView.follows(report.sender))
      this.#requireConfirmation(leader);
    else if (report.sender === leader.member && report.term < leader.term) this.#checkLowerTerm(leader);
  }

  /**
   * Marks the leader as suspected, because it doesn't respond. The gateway ignores that leader until a node
   * reports it again, and polls the nodes if no other leader is known.
   */
  suspect(leader: LeaderTerm): void {
    if (this.#leaderView.suspect(leader)) this.#onLeaderChanged();
  }

  close(): void {
    this.#isClosed = true;
    this.#pollTimer?.cancel();
    this.#confirmTimer?.cancel();
    this.#lossTimer?.cancel();
    this.#noticeSubscription.unsubscribe();
    this.#brokerStatusSubscription.unsubscribe();
    this.#changeListeners.clear();
  }

  #onNotice(payload: Uint8Array): void {
    if (payload.length === 0) return; // an empty message is a gateway's request for notices
    const notice = tryDecode(decodeLeaderNotice, payload);
    if (notice === undefined) return;
    this.#reportedLostAfterMs = notice.leaderLostAfterMs;
    this.learn(notice);
    const { sender, reconnects = 0 } = notice;
    const hasReconnected = reconnects > (this.#reconnectsByMember.get(sender) ?? reconnects);
    this.#reconnectsByMember.set(sender, reconnects);
    if (sender !== this.#leader?.member || notice.term !== this.#leader.term) return;
    if (hasReconnected) for (const listener of [...this.#reconnectListeners]) listener();
    this.lineage = notice.lineage;
    this.#refuseLeasesUntil =
      notice.isFullOfLeases === true ? this.clock.now() + REFUSE_LEASES_MS : -Infinity;
    this.#storeSpace = notice.room && { ...notice.room, since: this.clock.now() };
  }

  /**
   * Asks the nodes who leads. Unless a node soon confirms this leader, the gateway stops using it.
   *
   * A killed leader sends no final notice, and without a quorum no later term begins. So only the missing
   * confirmation shows that the leader is gone.
   */
  #requireConfirmation(leader: LeaderTerm): void {
    this.#confirmTimer?.cancel();
    this.#confirmTimer = this.clock.setTimer(LEADER_CONFIRM_TIMEOUT_MS, () => this.suspect(leader));
    this.#requestNotices();
  }

  /**
   * Handles a report in which the leader itself has a lower term than the gateway knows. Either the notice
   * was delayed, or the leader's disk was rolled back. Asking again tells which: a rolled-back leader keeps
   * responding with the lower term.
   */
  #checkLowerTerm(leader: LeaderTerm): void {
    const now = this.clock.now();
    if (now - this.#lastLowerTermCheckAt < 2 * LEADER_CONFIRM_TIMEOUT_MS) return;
    this.#lastLowerTermCheckAt = now;
    this.#requireConfirmation(leader);
  }

  #onLeaderChanged(): void {
    this.#confirmTimer?.cancel();
    this.#leader = this.#toKnownLeader(this.#leaderView.leader);
    this.#lossTimer?.cancel();
    if (this.#leader === undefined && !this.#isClosed) this.#scheduleLossNotification(this.clock.now());
    if (this.#leader === undefined) this.#requestNotices();
    else this.#lastKnownLeader = this.#leader;
    for (const listener of [...this.#changeListeners]) listener();
  }

  #scheduleLossNotification(leaderlessSince: Instant): void {
    const lossTimeoutMs = Math.max(
      leaderLostAfterMs(this.electionTimeoutMs, false),
      this.#reportedLostAfterMs,
    );
    const remainingMs = leaderlessSince + lossTimeoutMs - this.clock.now();
    if (remainingMs > 0)
      this.#lossTimer = this.clock.setTimer(remainingMs, () =>
        this.#scheduleLossNotification(leaderlessSince),
      );
    else for (const listener of [...this.#lossListeners]) listener();
  }

  #toKnownLeader(leader: LeaderTerm | undefined): KnownLeader | undefined {
    const lastKnown = this.#lastKnownLeader;
    if (leader === undefined) return undefined;
    // A leader that was suspected and then confirmed in the same term is not a new leader, so it keeps its
    // original `since` time.
    const isSameLeader = lastKnown?.member === leader.member && lastKnown.term === leader.term;
    return isSameLeader ? lastKnown : { ...leader, since: this.clock.now() };
  }

  #requestNotices(): void {
    if (this.#isClosed) return;
    this.transport.publish(this.subjects.leader, EMPTY_BYTES);
    if (this.#leader !== undefined) return;
    this.#pollTimer?.cancel();
    this.#pollTimer = this.clock.setTimer(this.pollIntervalMs, () => {
      if (this.#leader !== undefined) return;
      if (this.#leaderView.expireReports()) this.#onLeaderChanged();
      else this.#requestNotices();
    });
  }
}
