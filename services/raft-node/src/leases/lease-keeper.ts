/**
 * Decides on the leader when leases expire, and answers renewals and other queries about them.
 *
 * A lease must not end before the time that its last renewal has promised, because its holder may rely on a
 * lock until then. Writing each renewal to the log would ensure that, but would cost a write on every member
 * for each renewal. So, as in etcd, the deadlines exist only in the leader's memory. This leaves two dangers:
 * a deposed leader may still answer, and a new leader doesn't know what the old one has promised. These rules
 * meet them:
 *
 * - A renewal is confirmed only after a quorum has answered a round of heartbeats that began after the
 *   request arrived. An expiry is proposed only after a round that began after the deadline. So a leader that
 *   was deposed while its process was paused does neither.
 * - A renewal is confirmed within an election timeout of its arrival, or not at all. A new leader gives each
 *   lease its full TTL plus an election timeout, which is more than such a confirmation promises.
 * - Every entry names the term in which it was proposed, and has no effect in another term.
 * - When the leadership ends, all leases are forgotten before any other message is handled.
 *
 * If each new leader began with the full TTL, a long lease might never expire. So the leader regularly writes
 * the remaining time of long leases to the log, as a *checkpoint*, and the next leader starts from that. A
 * renewal of such a lease must first clear the checkpoint with another entry.
 *
 * A renewal waits until the entries that were committed before it are applied, because one of them may revoke
 * the lease. But a large deletion can keep the applier busy for longer than a TTL. So after
 * `RENEWAL_WAIT_MS`, a renewal is answered ahead of the unapplied entries that can't change its response.
 */
import { type ActorRef, assertNever, type Clock, pushAll } from "@quorate/base";
import { Lessor, LESSOR_DEFAULTS, type LeaseId, type LeaseRecord, type LeaseView } from "@quorate/lease";
import type { Entry, LogIndex, MemberId, Term } from "@quorate/raft";
import type { AppliedPosition, LeaseChange } from "@quorate/state-machine";
import type { Tracer } from "@quorate/telemetry";
import {
  decodeNodeResponse,
  encodeLeaseCheckpoint,
  encodeLeaseExpire,
  ResponseEncoder,
  type LeaseQuery,
  type NodeResponse,
  type RawCommand,
  type RefusalReason,
  type Result,
} from "@quorate/wire";
import type { LeaseLimit } from "./lease-limit";
import { LeaseQueryBatch, type LeaseWaiter } from "./lease-query-batch";
import { UnappliedEntries } from "./unapplied-entries";
import { startOwnSpan, type RequestSpan } from "../meters/request-span";
import {
  ownProposal,
  type Requester,
  type LeadershipView,
  type LeadershipChange,
  type RaftMessage,
} from "../messages/raft-messages";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";

export type LessorMessage =
  /** Time to look for expired leases. */
  | { readonly kind: "tick" }
  /** Keep-alive and time-to-live queries from a gateway. */
  | { readonly kind: "query"; readonly queries: readonly LeaseQuery[]; readonly requester: Requester }
  /**
   * The leadership has changed. This is sent before any other actor is notified. `commit` is the current
   * commit index.
   */
  | { readonly kind: "leadership"; readonly leadership: LeadershipChange; readonly commit: LogIndex }
  /** Committed entries that are being passed to the applier. */
  | { readonly kind: "committed"; readonly entries: readonly Entry[] }
  | { readonly kind: "applied"; readonly position: AppliedPosition; readonly changes: readonly LeaseChange[] }
  | Extract<ApplierReport, { kind: "lease-list" | "lease-keys" }>;

export interface LeaseKeeperOptions {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /** The minimum election timeout in milliseconds. */
  readonly electionTimeoutMs: number;
  /**
   * How often the remaining TTL of a long lease is written to the log, in milliseconds. Default: once a
   * minute.
   */
  readonly checkpointEveryMs?: number | undefined;
  /**
   * The log index after which a disaster recovery may have lost writes. Leases that were granted up to this
   * index can't be renewed. See `lossIndexOf`. Default: no write was lost.
   */
  readonly lossIndex?: number | undefined;
}

export interface LeaseKeeperDependencies {
  readonly raft: ActorRef<RaftMessage>;
  readonly applier: ActorRef<ApplierMessage>;
  readonly clock: Clock;
  readonly tracer: Tracer;
  /** How far the log was applied (index and revision) when the state was opened. */
  readonly position: AppliedPosition;
  /** Whether authentication is on in the applied state. */
  readonly isAuthEnabled: () => boolean;
  /** Makes the gateways refuse new leases while there are too many. Default: no limit. */
  readonly limit?: LeaseLimit | undefined;
}

/** The maximum number of pending batches of lease queries. Further batches are refused as overloaded. */
const PENDING_BATCHES_MAX = 10_000;
/** The maximum number of leases that expire in one periodic scan for overdue leases, as in etcd. */
const EXPIRIES_PER_SCAN_MAX = 500;
/**
 * The maximum number of leases that one log entry expires. Such an entry takes about ten milliseconds to
 * apply. Clients' writes can be applied between these entries.
 */
const EXPIRIES_PER_ENTRY_MAX = 100;
/**
 * The maximum number of checkpoints (remaining TTLs, written to the log) in one periodic scan of the leases.
 */
const CHECKPOINTS_PER_SCAN_MAX = 1000;

/**
 * How long a lease renewal waits for the applier to catch up. After that, the renewal is answered early if no
 * unapplied entry can affect the lease.
 */
export const RENEWAL_WAIT_MS = 20;

/** Encoded `keys` of a LeaseTimeToLiveResponse. */
type EncodedLeaseKeys = Extract<ApplierReport, { kind: "lease-keys" }>["keys"];

/** Renewals that wait until a log entry has cleared the lease's checkpoint (its persisted remaining TTL). */
interface CheckpointReset {
  readonly proposedAt: number;
  readonly waiters: LeaseWaiter[];
}

/**
 * Tracks the leases of the cluster with their deadlines. The keeper holds no leases while this member doesn't
 * lead.
 */
export class LeaseKeeper {
  readonly #lessor: Lessor;
  readonly #encoder: ResponseEncoder;
  #leadership: LeadershipView = { term: 0 as Term, leader: undefined };
  /** The term in which this member is leader. `undefined` while it doesn't lead. */
  #leaderTerm: Term | undefined;
  #hasRequestedLeaseList = false;
  #appliedPosition: AppliedPosition;
  readonly #pendingBatches = new Set<LeaseQueryBatch>();
  /**
   * The query batches for which a quorum has confirmed this member's leadership. Each batch waits until its
   * read index is applied and the leases are loaded.
   */
  #confirmedBatches: LeaseQueryBatch[] = [];
  readonly #unappliedEntries = new UnappliedEntries();
  #isEarlyAnswerTimerSet = false;
  /**
   * The leases whose expiry has been proposed. Until the proposal is applied or refused, such a lease is not
   * renewed, and its expiry is not proposed again.
   */
  readonly #expiringLeases = new Set<LeaseId>();
  /** Renewals that arrived after the lease's deadline. They are answered once the lease has been deleted. */
  readonly #lateRenewals = new Map<LeaseId, LeaseWaiter[]>();
  /**
   * The leases whose checkpoint (persisted remaining TTL) is being cleared, with the renewals that wait for
   * that.
   */
  readonly #checkpointResets = new Map<LeaseId, CheckpointReset>();
  /** The callbacks that wait for the applier to list the keys of a lease, by query id. */
  readonly #leaseKeysCallbacks = new Map<number, (keys: EncodedLeaseKeys) => void>();
  #nextLeaseKeysQueryId = 1;

  constructor(
    private readonly options: LeaseKeeperOptions,
    private readonly dependencies: LeaseKeeperDependencies,
  ) {
    const { electionTimeoutMs, checkpointEveryMs = LESSOR_DEFAULTS.checkpointEveryMs } = options;
    this.#lessor = new Lessor({ ...LESSOR_DEFAULTS, electionTimeoutMs, checkpointEveryMs });
    this.#encoder = new ResponseEncoder(options);
    this.#appliedPosition = dependencies.position;
  }

  /**
   * Handles a message synchronously. The lease keeper can't be an actor with a mailbox, because it must learn
   * that a leadership has ended before anything else happens.
   */
  handle(message: LessorMessage): void {
    switch (message.kind) {
      case "tick":
        this.dependencies.limit?.check(this.#lessor.size);
        return this.#expireAndCheckpointLeases();
      case "query":
        return this.#query(message.queries, message.requester);
      case "leadership":
        return this.#leadershipChanged(message.leadership, message.commit);
      case "committed":
        return this.#unappliedEntries.add(message.entries);
      case "applied":
        return this.#applied(message.position, message.changes);
      case "lease-list":
        return this.#promote(message.term, message.leases);
      case "lease-keys": {
        const onKeys = this.#leaseKeysCallbacks.get(message.id);
        this.#leaseKeysCallbacks.delete(message.id);
        return onKeys?.(message.keys);
      }
      default:
        assertNever(message);
    }
  }

  #leadershipChanged({ role, term, leader, established }: LeadershipChange, commit: LogIndex): void {
    this.#leadership = { term, leader };
    const leaderTerm = role === "leader" ? term : undefined;
    if (leaderTerm !== this.#leaderTerm) this.#demote();
    this.#leaderTerm = leaderTerm;
    if (leaderTerm === undefined || !established || this.#hasRequestedLeaseList) return;
    // An entry of the current term is committed, and so are all entries of earlier leaders. So the applier's
    // list of leases is complete once it has applied the commit index.
    this.#hasRequestedLeaseList = true;
    this.dependencies.applier.tell({ kind: "lease-list", term, minIndex: commit });
  }

  #demote(): void {
    this.#lessor.demote();
    this.#hasRequestedLeaseList = false;
    this.#confirmedBatches = [];
    this.#expiringLeases.clear();
    this.#lateRenewals.clear();
    this.#checkpointResets.clear();
    this.#leaseKeysCallbacks.clear();
    for (const batch of [...this.#pendingBatches]) this.#refuse(batch, "not-confirmed");
  }

  /**
   * Starts the lease deadlines on a new leader, from the applier's list of leases. No lease change is missed:
   * the applier reports in order, so later changes arrive with an "applied" message.
   */
  #promote(term: Term, leases: readonly LeaseRecord[]): void {
    if (term !== this.#leaderTerm || this.#lessor.primary) return;
    this.#lessor.promote(leases, this.dependencies.clock.now());
    this.#serveWaitingBatches();
  }

  #query(queries: readonly LeaseQuery[], requester: Requester): void {
    const batch = new LeaseQueryBatch(queries, this.dependencies.clock.now(), requester);
    if (this.#leaderTerm === undefined) return batch.refuse("not-leader", this.#leadership);
    if (this.#pendingBatches.size >= PENDING_BATCHES_MAX) return batch.refuse("overloaded", this.#leadership);
    this.#pendingBatches.add(batch);
    this.#confirmLeadership(this.#leaderTerm, (readIndex) => {
      if (!this.#pendingBatches.has(batch)) return;
      if (readIndex === undefined) return this.#refuse(batch, "not-confirmed");
      batch.index = readIndex;
      this.#confirmedBatches.push(batch);
      this.#serveWaitingBatches();
    });
  }

  #confirmLeadership(term: Term, onReadIndex: (index: LogIndex | undefined) => void): void {
    this.dependencies.raft.tell({ kind: "confirm", term, settled: onReadIndex });
  }

  /**
   * Answers the batches whose read index is applied.
   *
   * @param mayAnswerEarly Whether a renewal may be answered early if no unapplied entry can affect its lease.
   */
  #serveWaitingBatches(mayAnswerEarly = false): void {
    if (!this.#lessor.primary) return;
    const waitingBatches = this.#confirmedBatches;
    this.#confirmedBatches = [];
    for (const batch of waitingBatches) {
      if (!this.#pendingBatches.has(batch)) continue;
      if (!this.#isWithinElectionTimeout(batch.arrivedAt)) this.#refuse(batch, "not-confirmed");
      else if (batch.index! > this.#appliedPosition.index && !(mayAnswerEarly && this.#canAnswerEarly(batch)))
        this.#confirmedBatches.push(batch);
      else
        batch.queries.forEach((query, positionInBatch) =>
          this.#serveQuery({ batch, position: positionInBatch }, query),
        );
    }
    if (this.#confirmedBatches.length === 0 || this.#isEarlyAnswerTimerSet) return;
    this.#isEarlyAnswerTimerSet = true;
    this.dependencies.clock.setTimer(RENEWAL_WAIT_MS, () => {
      this.#isEarlyAnswerTimerSet = false;
      this.#serveWaitingBatches(true);
    });
  }

  /**
   * Whether a batch of lease queries may be answered before the committed entries are all applied. A query
   * for an unknown lease must wait, because an unapplied entry may grant that lease. A query for the keys of
   * a lease must wait too, because an unapplied entry may change the keys.
   */
  #canAnswerEarly({ queries, index }: LeaseQueryBatch): boolean {
    return queries.every(
      (query) =>
        !(query.kind === "time-to-live" && query.keys) &&
        this.#lessor.find(query.id) !== undefined &&
        this.#unappliedEntries.cannotAffect(query.id, index!),
    );
  }

  #serveQuery(waiter: LeaseWaiter, query: LeaseQuery): void {
    if (query.isUnchecked && this.dependencies.isAuthEnabled())
      return this.#settle(waiter, { ok: false, failure: { code: "user-name-empty", detail: "" } });
    switch (query.kind) {
      case "keep-alive":
        return this.#keepAlive(waiter, query.id);
      case "time-to-live":
        return this.#timeToLive(waiter, query.id, query.keys);
      default:
        return assertNever(query);
    }
  }

  #keepAlive(waiter: LeaseWaiter, id: LeaseId): void {
    const lease = this.#lessor.find(id);
    // A lease can't be renewed if it was granted before a recovery that lost writes. Keys that the holder has
    // deleted may be back, so the holder is told that the lease has ended. The lease's keys stay until its
    // deadline, because a holder at the lost site may still rely on them.
    if (lease === undefined || lease.sequence <= (this.options.lossIndex || -1))
      return this.#settleRenewal(waiter, id, 0);
    if (this.#expiringLeases.has(id) || lease.deadline <= waiter.batch.arrivedAt) {
      // The keys of the lease still exist. The client is told of the expiry only after the keys are deleted.
      getOrCreateWaiters(this.#lateRenewals, id).push(waiter);
      // No further leadership check is needed: the heartbeat round that confirmed this query began after the
      // deadline.
      if (!this.#expiringLeases.has(id)) this.#proposeExpiries([lease]);
      return;
    }
    const now = this.dependencies.clock.now();
    this.#lessor.renew(id, now);
    if (lease.checkpointed) return this.#clearCheckpointFirst(waiter, lease, now);
    this.#settleRenewal(waiter, id, lease.ttlSeconds);
  }

  #timeToLive(waiter: LeaseWaiter, id: LeaseId, keysWanted: boolean): void {
    const lease = this.#lessor.find(id);
    const remainingMs = lease === undefined ? 0 : lease.deadline - this.dependencies.clock.now();
    const respondWithTtl = (keys: EncodedLeaseKeys | undefined): void => {
      const { revision } = this.#appliedPosition;
      const remainingSeconds = lease === undefined ? -1 : Math.trunc(remainingMs / 1000);
      const result = { revision, id, remainingSeconds, grantedSeconds: lease?.ttlSeconds ?? 0 };
      const bytes = this.#encoderFor(waiter).leaseTimeToLive(result, this.#leadership.term);
      if (keys === undefined) this.#settle(waiter, { ok: true, bytes });
      else this.#settle(waiter, { ...keys, bytes: Buffer.concat([bytes, keys.bytes]) });
    };
    if (lease === undefined || !keysWanted) return respondWithTtl(undefined);
    const queryId = this.#nextLeaseKeysQueryId;
    this.#nextLeaseKeysQueryId += 1;
    this.#leaseKeysCallbacks.set(queryId, respondWithTtl);

    const minIndex = 0 as LogIndex;
    this.dependencies.applier.tell({ kind: "lease-keys", id: queryId, lease: id, minIndex });
  }

  /**
   * Clears the lease's checkpoint (its persisted remaining TTL) before the renewal is confirmed. Otherwise
   * the next leader would start from the old checkpoint, and could end the lease too early.
   */
  #clearCheckpointFirst(waiter: LeaseWaiter, { id, sequence }: LeaseView, now: number): void {
    const pendingReset = this.#checkpointResets.get(id);
    if (pendingReset !== undefined) return void pendingReset.waiters.push(waiter);
    const checkpointReset: CheckpointReset = { proposedAt: now, waiters: [waiter] };
    this.#checkpointResets.set(id, checkpointReset);
    const term = this.#leaderTerm!;
    const bytes = encodeLeaseCheckpoint({ term, checkpoints: [{ id, sequence, remainingSeconds: 0 }] });
    this.#propose(term, [{ kind: "lease-checkpoint", bytes }], (hasFailed) => {
      if (!hasFailed || this.#checkpointResets.get(id) !== checkpointReset) return;
      this.#checkpointResets.delete(id);
      for (const { batch } of checkpointReset.waiters) this.#refuse(batch, "not-confirmed");
    });
  }

  #expireAndCheckpointLeases(): void {
    const term = this.#leaderTerm;
    if (term === undefined || !this.#lessor.primary) return;
    const now = this.dependencies.clock.now();
    this.#expireOverdueLeases(term, EXPIRIES_PER_SCAN_MAX);
    // A lease whose checkpoint is being cleared gets no new checkpoint meanwhile. Otherwise the two log
    // entries could be applied in the wrong order.
    const checkpoints = this.#lessor
      .takeCheckpoints(now, CHECKPOINTS_PER_SCAN_MAX)
      .filter(({ id }) => !this.#checkpointResets.has(id));
    if (checkpoints.length === 0) return;
    this.#propose(term, [{ kind: "lease-checkpoint", bytes: encodeLeaseCheckpoint({ term, checkpoints }) }]);
  }

  /**
   * Expires up to `countMax` overdue leases. Each log entry is proposed only after the previous entry was
   * applied.
   */
  #expireOverdueLeases(term: Term, countMax: number): void {
    const now = this.dependencies.clock.now();
    const overdueLeases = this.#lessor.takeExpired(now, Math.min(countMax, EXPIRIES_PER_ENTRY_MAX));
    if (overdueLeases.length === 0) return;
    const isEntryFull = overdueLeases.length === EXPIRIES_PER_ENTRY_MAX;
    const expireNextLeases = (): void =>
      this.#expireOverdueLeases(term, isEntryFull ? countMax - overdueLeases.length : 0);
    this.#confirmLeadership(term, (readIndex) => {
      if (term === this.#leaderTerm)
        this.#expire(overdueLeases, now, readIndex !== undefined, expireNextLeases);
    });
  }

  /**
   * Proposes the expiry of overdue leases, after a heartbeat round has checked this member's leadership.
   *
   * @param foundOverdueAt When the leases were found to be overdue. The heartbeat round began after that
   *   time.
   */
  #expire(
    overdueLeases: readonly LeaseView[],
    foundOverdueAt: number,
    isLeadershipConfirmed: boolean,
    onApplied: () => void,
  ): void {
    const leasesToExpire = overdueLeases.filter(
      (lease) =>
        isLeadershipConfirmed &&
        this.#lessor.find(lease.id) === lease &&
        lease.deadline <= foundOverdueAt &&
        !this.#expiringLeases.has(lease.id),
    );
    if (leasesToExpire.length > 0) this.#proposeExpiries(leasesToExpire, onApplied);
    for (const { id } of overdueLeases) if (!this.#expiringLeases.has(id)) this.#lessor.postpone(id);
  }

  #proposeExpiries(leases: readonly LeaseView[], onApplied?: () => void): void {
    const term = this.#leaderTerm!;
    const commands = leases.map(({ id, sequence }): RawCommand => {
      this.#expiringLeases.add(id);
      return { kind: "lease-expire", bytes: encodeLeaseExpire({ id, sequence, term }) };
    });
    const onProposalOutcome = (hasFailed: boolean): void => {
      if (!hasFailed) return onApplied?.();
      for (const { id } of leases) if (this.#expiringLeases.delete(id)) this.#lessor.postpone(id);
    };
    this.#propose(term, commands, onProposalOutcome, startOwnSpan(this.dependencies.tracer, "lease expiry"));
  }

  /**
   * Proposes lease commands to Raft.
   *
   * @param settled Called with the outcome, but only while this member still leads the term. `hasFailed` is
   *   true if the entry certainly has no effect.
   */
  #propose(
    term: Term,
    commands: readonly RawCommand[],
    settled?: (hasFailed: boolean) => void,
    span?: RequestSpan,
  ): void {
    const respond = (bytes: Uint8Array): void => {
      if (term === this.#leaderTerm) settled?.(isFailure(decodeNodeResponse(bytes)));
    };
    this.dependencies.raft.tell(ownProposal(term, commands, respond, span));
  }

  #applied(position: AppliedPosition, changes: readonly LeaseChange[]): void {
    this.#appliedPosition = position;
    this.#unappliedEntries.applied(position.index);
    if (!this.#lessor.primary) return;
    for (const change of changes) this.#applyLeaseChange(change);
    if (this.#confirmedBatches.length > 0) this.#serveWaitingBatches();
  }

  #applyLeaseChange(change: LeaseChange): void {
    const { id } = change;
    switch (change.kind) {
      case "granted":
        return this.#lessor.grant({ ...change, remainingSeconds: 0 }, this.dependencies.clock.now());
      case "ended": {
        this.#lessor.end(id);
        this.#expiringLeases.delete(id);
        const waiters = [
          ...(this.#lateRenewals.get(id) ?? []),
          ...(this.#checkpointResets.get(id)?.waiters ?? []),
        ];
        this.#lateRenewals.delete(id);
        this.#checkpointResets.delete(id);
        for (const waiter of waiters) this.#settleRenewal(waiter, id, 0);
        return;
      }
      case "checkpointed":
        if (change.remainingSeconds === 0) this.#checkpointCleared(id);
        return;
      default:
        return assertNever(change);
    }
  }

  #checkpointCleared(id: LeaseId): void {
    const checkpointReset = this.#checkpointResets.get(id);
    const lease = this.#lessor.find(id);
    if (checkpointReset === undefined || lease === undefined) return;
    this.#checkpointResets.delete(id);
    this.#lessor.checkpointCleared(id);
    if (this.#expiringLeases.has(id))
      return pushAll(getOrCreateWaiters(this.#lateRenewals, id), checkpointReset.waiters);
    this.#lessor.renew(id, this.dependencies.clock.now());
    for (const waiter of checkpointReset.waiters) {
      // The entry that cleared the checkpoint is committed, which proves that this member was leader when it
      // proposed the entry.
      if (this.#isWithinElectionTimeout(Math.max(checkpointReset.proposedAt, waiter.batch.arrivedAt))) {
        this.#settleRenewal(waiter, id, lease.ttlSeconds);
      } else this.#refuse(waiter.batch, "not-confirmed");
    }
  }

  #isWithinElectionTimeout(since: number): boolean {
    return this.dependencies.clock.now() - since <= this.options.electionTimeoutMs;
  }

  #settleRenewal(waiter: LeaseWaiter, id: LeaseId, ttlSeconds: number): void {
    const { revision } = this.#appliedPosition;
    const bytes = this.#encoderFor(waiter).leaseKeepAlive(
      { revision, id, ttlSeconds },
      this.#leadership.term,
    );
    this.#settle(waiter, { ok: true, bytes });
  }

  #encoderFor({ batch }: LeaseWaiter): ResponseEncoder {
    return this.#encoder.forMember(batch.answerAs);
  }

  #settle({ batch, position }: LeaseWaiter, result: Result): void {
    if (this.#pendingBatches.has(batch) && batch.settle(position, result)) this.#pendingBatches.delete(batch);
  }

  #refuse(batch: LeaseQueryBatch, reason: RefusalReason): void {
    if (this.#pendingBatches.delete(batch)) batch.refuse(reason, this.#leadership);
  }
}

/**
 * Whether a proposal had no effect: either Raft refused the entry, or an alarm blocked the entry when it was
 * applied.
 */
function isFailure(response: NodeResponse): boolean {
  return response.kind === "refused" || response.results.some((result) => !result.ok);
}

function getOrCreateWaiters(waiters: Map<LeaseId, LeaseWaiter[]>, id: LeaseId): LeaseWaiter[] {
  return waiters.getOrInsert(id, []);
}
