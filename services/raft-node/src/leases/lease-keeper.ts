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
  /** Queries of a gateway. */
  | { readonly kind: "query"; readonly queries: readonly LeaseQuery[]; readonly requester: Requester }
  /**
   * The leadership has changed. This is sent before any other actor is notified. `commit` is the current
   * commit index.
   */
  | { readonly kind: "leadership"; readonly leadership: LeadershipChange; readonly commit: LogIndex }
  /** These entries are handed to the applier. */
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
   * The log index after which a recovery may have lost writes. See `lossIndexOf`. Default: no write was lost.
   */
  readonly lossIndex?: number | undefined;
}

export interface LeaseKeeperDependencies {
  readonly raft: ActorRef<RaftMessage>;
  readonly applier: ActorRef<ApplierMessage>;
  readonly clock: Clock;
  readonly tracer: Tracer;
  /** The position of the applied state when it was opened. */
  readonly position: AppliedPosition;
  /** Whether authentication is on in the applied state. */
  readonly isAuthEnabled: () => boolean;
  readonly limit?: LeaseLimit | undefined;
}

/** Batches of queries that may wait at once. Further ones are refused as overloaded. */
const BATCHES_MAX = 10_000;
/** The most leases that expire in one scan, as in etcd. */
const EXPIRIES_PER_SCAN_MAX = 500;
/**
 * Leases that expire with one log entry, which takes about ten milliseconds to apply. Writes of clients pass
 * between the entries.
 */
const EXPIRIES_PER_ENTRY_MAX = 100;
const CHECKPOINTS_PER_SCAN_MAX = 1000;

/**
 * How long renewals wait for the applier before they bypass the unapplied entries that don't concern them.
 */
export const RENEWAL_WAIT_MS = 20;

/** Encoded `keys` of a LeaseTimeToLiveResponse. */
type EncodedLeaseKeys = Extract<ApplierReport, { kind: "lease-keys" }>["keys"];

/** A renewal that waits until an entry has cleared the checkpoint of the lease. */
interface CheckpointReset {
  readonly proposedAt: number;
  readonly waiters: LeaseWaiter[];
}

/** The leases of the cluster with their deadlines. It holds none while this member doesn't lead. */
export class LeaseKeeper {
  readonly #lessor: Lessor;
  readonly #encoder: ResponseEncoder;
  #view: LeadershipView = { term: 0 as Term, leader: undefined };
  /** The term that this member leads. */
  #leaderTerm: Term | undefined;
  #hasRequestedLeaseList = false;
  #position: AppliedPosition;
  readonly #batches = new Set<LeaseQueryBatch>();
  /**
   * Batches whose leadership is confirmed. They wait until their index is applied, or until the leases are
   * loaded.
   */
  #waiting: LeaseQueryBatch[] = [];
  readonly #unapplied = new UnappliedEntries();
  #isBypassScheduled = false;
  /**
   * Leases whose expiry is proposed. Until it is applied or refused, they are neither renewed nor proposed
   * again.
   */
  readonly #expiring = new Set<LeaseId>();
  /** Renewals that came too late. They are answered once the lease has been deleted. */
  readonly #lateRenewals = new Map<LeaseId, LeaseWaiter[]>();
  readonly #checkpointResets = new Map<LeaseId, CheckpointReset>();
  readonly #keyQueries = new Map<number, (keys: EncodedLeaseKeys) => void>();
  #nextKeyQueryId = 1;

  constructor(
    private readonly options: LeaseKeeperOptions,
    private readonly dependencies: LeaseKeeperDependencies,
  ) {
    const { electionTimeoutMs, checkpointEveryMs = LESSOR_DEFAULTS.checkpointEveryMs } = options;
    this.#lessor = new Lessor({ ...LESSOR_DEFAULTS, electionTimeoutMs, checkpointEveryMs });
    this.#encoder = new ResponseEncoder(options);
    this.#position = dependencies.position;
  }

  /**
   * Runs at once, in the turn of the caller. The keeper can't be an actor with a mailbox, because it must
   * know of the end of a leadership before anything else happens.
   */
  handle(message: LessorMessage): void {
    switch (message.kind) {
      case "tick":
        this.dependencies.limit?.check(this.#lessor.size);
        return this.#scan();
      case "query":
        return this.#query(message.queries, message.requester);
      case "leadership":
        return this.#leadershipChanged(message.leadership, message.commit);
      case "committed":
        return this.#unapplied.add(message.entries);
      case "applied":
        return this.#applied(message.position, message.changes);
      case "lease-list":
        return this.#promote(message.term, message.leases);
      case "lease-keys": {
        const settle = this.#keyQueries.get(message.id);
        this.#keyQueries.delete(message.id);
        return settle?.(message.keys);
      }
      default:
        assertNever(message);
    }
  }

  #leadershipChanged({ role, term, leader, established }: LeadershipChange, commit: LogIndex): void {
    this.#view = { term, leader };
    const leaderTerm = role === "leader" ? term : undefined;
    if (leaderTerm !== this.#leaderTerm) this.#demote();
    this.#leaderTerm = leaderTerm;
    if (leaderTerm === undefined || !established || this.#hasRequestedLeaseList) return;
    // An entry of the current term is committed, and so are all entries of earlier leaders. So the list of
    // leases is complete.
    this.#hasRequestedLeaseList = true;
    this.dependencies.applier.tell({ kind: "lease-list", term, minIndex: commit });
  }

  #demote(): void {
    this.#lessor.demote();
    this.#hasRequestedLeaseList = false;
    this.#waiting = [];
    this.#expiring.clear();
    this.#lateRenewals.clear();
    this.#checkpointResets.clear();
    this.#keyQueries.clear();
    for (const batch of [...this.#batches]) this.#refuse(batch, "not-confirmed");
  }

  /**
   * Starts the deadlines of a new leader from the applier's list of leases. No change is missed: the applier
   * reports in order, so later changes come with `applied`.
   */
  #promote(term: Term, leases: readonly LeaseRecord[]): void {
    if (term !== this.#leaderTerm || this.#lessor.primary) return;
    this.#lessor.promote(leases, this.dependencies.clock.now());
    this.#serveWaitingBatches();
  }

  #query(queries: readonly LeaseQuery[], requester: Requester): void {
    const batch = new LeaseQueryBatch(queries, this.dependencies.clock.now(), requester);
    if (this.#leaderTerm === undefined) return batch.refuse("not-leader", this.#view);
    if (this.#batches.size >= BATCHES_MAX) return batch.refuse("overloaded", this.#view);
    this.#batches.add(batch);
    this.#confirmLeadership(this.#leaderTerm, (index) => {
      if (!this.#batches.has(batch)) return;
      if (index === undefined) return this.#refuse(batch, "not-confirmed");
      batch.index = index;
      this.#waiting.push(batch);
      this.#serveWaitingBatches();
    });
  }

  #confirmLeadership(term: Term, settled: (index: LogIndex | undefined) => void): void {
    this.dependencies.raft.tell({ kind: "confirm", term, settled });
  }

  /**
   * Answers the batches whose read index is applied.
   *
   * @param mayBypass Renewals may bypass unapplied entries.
   */
  #serveWaitingBatches(mayBypass = false): void {
    if (!this.#lessor.primary) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const batch of waiting) {
      if (!this.#batches.has(batch)) continue;
      if (!this.#isWithinElectionTimeout(batch.arrivedAt)) this.#refuse(batch, "not-confirmed");
      else if (batch.index! > this.#position.index && !(mayBypass && this.#canBypass(batch)))
        this.#waiting.push(batch);
      else batch.queries.forEach((query, position) => this.#serveQuery({ batch, position }, query));
    }
    if (this.#waiting.length === 0 || this.#isBypassScheduled) return;
    this.#isBypassScheduled = true;
    this.dependencies.clock.setTimer(RENEWAL_WAIT_MS, () => {
      this.#isBypassScheduled = false;
      this.#serveWaitingBatches(true);
    });
  }

  /**
   * Whether a batch may be answered ahead of the unapplied entries. A query for an unknown lease must wait,
   * because one of these entries may grant it. So must a query for the keys of a lease, because the entries
   * may change them.
   */
  #canBypass({ queries, index }: LeaseQueryBatch): boolean {
    return queries.every(
      (query) =>
        !(query.kind === "time-to-live" && query.keys) &&
        this.#lessor.find(query.id) !== undefined &&
        this.#unapplied.cannotAffect(query.id, index!),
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
    // After a loss of writes, the keys of an older lease may be back although its holder has deleted them. So
    // the holder is told that the lease has ended. The keys stay until the deadline, because a holder at the
    // lost site may rely on them.
    if (lease === undefined || lease.sequence <= (this.options.lossIndex || -1))
      return this.#settleRenewal(waiter, id, 0);
    if (this.#expiring.has(id) || lease.deadline <= waiter.batch.arrivedAt) {
      // The keys of the lease still exist. It counts as expired only after they are deleted.
      waitersOf(this.#lateRenewals, id).push(waiter);
      // The round that confirmed this query began after the deadline.
      if (!this.#expiring.has(id)) this.#proposeExpiries([lease]);
      return;
    }
    const now = this.dependencies.clock.now();
    this.#lessor.renew(id, now);
    if (lease.checkpointed) return this.#clearCheckpointFirst(waiter, lease, now);
    this.#settleRenewal(waiter, id, lease.ttlSeconds);
  }

  #timeToLive(waiter: LeaseWaiter, id: LeaseId, keysWanted: boolean): void {
    const lease = this.#lessor.find(id);
    const leftMs = lease === undefined ? 0 : lease.deadline - this.dependencies.clock.now();
    const settle = (keys: EncodedLeaseKeys | undefined): void => {
      const { revision } = this.#position;
      const remainingSeconds = lease === undefined ? -1 : Math.trunc(leftMs / 1000);
      const result = { revision, id, remainingSeconds, grantedSeconds: lease?.ttlSeconds ?? 0 };
      const bytes = this.#encoderFor(waiter).leaseTimeToLive(result, this.#view.term);
      if (keys === undefined) this.#settle(waiter, { ok: true, bytes });
      else this.#settle(waiter, { ...keys, bytes: Buffer.concat([bytes, keys.bytes]) });
    };
    if (lease === undefined || !keysWanted) return settle(undefined);
    const query = this.#nextKeyQueryId;
    this.#nextKeyQueryId += 1;
    this.#keyQueries.set(query, settle);

    const minIndex = 0 as LogIndex;
    this.dependencies.applier.tell({ kind: "lease-keys", id: query, lease: id, minIndex });
  }

  /**
   * Clears the checkpoint before the renewal is confirmed. Otherwise the next leader would start from the old
   * checkpoint, and could end the lease too early.
   */
  #clearCheckpointFirst(waiter: LeaseWaiter, { id, sequence }: LeaseView, now: number): void {
    const pendingReset = this.#checkpointResets.get(id);
    if (pendingReset !== undefined) return void pendingReset.waiters.push(waiter);
    const reset: CheckpointReset = { proposedAt: now, waiters: [waiter] };
    this.#checkpointResets.set(id, reset);
    const term = this.#leaderTerm!;
    const bytes = encodeLeaseCheckpoint({ term, checkpoints: [{ id, sequence, remainingSeconds: 0 }] });
    this.#propose(term, [{ kind: "lease-checkpoint", bytes }], (hasFailed) => {
      if (!hasFailed || this.#checkpointResets.get(id) !== reset) return;
      this.#checkpointResets.delete(id);
      for (const { batch } of reset.waiters) this.#refuse(batch, "not-confirmed");
    });
  }

  #scan(): void {
    const term = this.#leaderTerm;
    if (term === undefined || !this.#lessor.primary) return;
    const now = this.dependencies.clock.now();
    this.#findExpired(term, EXPIRIES_PER_SCAN_MAX);
    // A lease whose checkpoint is being cleared gets no new one before that. Otherwise the entries could come
    // in the wrong order.
    const checkpoints = this.#lessor
      .takeCheckpoints(now, CHECKPOINTS_PER_SCAN_MAX)
      .filter(({ id }) => !this.#checkpointResets.has(id));
    if (checkpoints.length === 0) return;
    this.#propose(term, [{ kind: "lease-checkpoint", bytes: encodeLeaseCheckpoint({ term, checkpoints }) }]);
  }

  /** Lets up to `countMax` leases expire, one entry after the other. */
  #findExpired(term: Term, countMax: number): void {
    const now = this.dependencies.clock.now();
    const expired = this.#lessor.takeExpired(now, Math.min(countMax, EXPIRIES_PER_ENTRY_MAX));
    if (expired.length === 0) return;
    const isFull = expired.length === EXPIRIES_PER_ENTRY_MAX;
    const findMore = (): void => this.#findExpired(term, isFull ? countMax - expired.length : 0);
    this.#confirmLeadership(term, (index) => {
      if (term === this.#leaderTerm) this.#expire(expired, now, index !== undefined, findMore);
    });
  }

  /** @param foundAt A time at which the deadlines had passed. The round that ends here began later. */
  #expire(expired: readonly LeaseView[], foundAt: number, confirmed: boolean, applied: () => void): void {
    const due = expired.filter(
      (lease) =>
        confirmed &&
        this.#lessor.find(lease.id) === lease &&
        lease.deadline <= foundAt &&
        !this.#expiring.has(lease.id),
    );
    if (due.length > 0) this.#proposeExpiries(due, applied);
    for (const { id } of expired) if (!this.#expiring.has(id)) this.#lessor.postpone(id);
  }

  #proposeExpiries(leases: readonly LeaseView[], applied?: () => void): void {
    const term = this.#leaderTerm!;
    const commands = leases.map(({ id, sequence }): RawCommand => {
      this.#expiring.add(id);
      return { kind: "lease-expire", bytes: encodeLeaseExpire({ id, sequence, term }) };
    });
    const settled = (hasFailed: boolean): void => {
      if (!hasFailed) return applied?.();
      for (const { id } of leases) if (this.#expiring.delete(id)) this.#lessor.postpone(id);
    };
    this.#propose(term, commands, settled, startOwnSpan(this.dependencies.tracer, "lease expiry"));
  }

  /**
   * @param settled Called only while this member still leads the term. `hasFailed`: the entry certainly has
   *   no effect.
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
    this.#position = position;
    this.#unapplied.applied(position.index);
    if (!this.#lessor.primary) return;
    for (const change of changes) this.#changed(change);
    if (this.#waiting.length > 0) this.#serveWaitingBatches();
  }

  #changed(change: LeaseChange): void {
    const { id } = change;
    switch (change.kind) {
      case "granted":
        return this.#lessor.grant({ ...change, remainingSeconds: 0 }, this.dependencies.clock.now());
      case "ended": {
        this.#lessor.end(id);
        this.#expiring.delete(id);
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
    const reset = this.#checkpointResets.get(id);
    const lease = this.#lessor.find(id);
    if (reset === undefined || lease === undefined) return;
    this.#checkpointResets.delete(id);
    this.#lessor.checkpointCleared(id);
    if (this.#expiring.has(id)) return pushAll(waitersOf(this.#lateRenewals, id), reset.waiters);
    this.#lessor.renew(id, this.dependencies.clock.now());
    for (const waiter of reset.waiters) {
      // The committed entry confirms the leadership at the time of its proposal.
      if (this.#isWithinElectionTimeout(Math.max(reset.proposedAt, waiter.batch.arrivedAt))) {
        this.#settleRenewal(waiter, id, lease.ttlSeconds);
      } else this.#refuse(waiter.batch, "not-confirmed");
    }
  }

  #isWithinElectionTimeout(since: number): boolean {
    return this.dependencies.clock.now() - since <= this.options.electionTimeoutMs;
  }

  #settleRenewal(waiter: LeaseWaiter, id: LeaseId, ttlSeconds: number): void {
    const { revision } = this.#position;
    const bytes = this.#encoderFor(waiter).leaseKeepAlive({ revision, id, ttlSeconds }, this.#view.term);
    this.#settle(waiter, { ok: true, bytes });
  }

  #encoderFor({ batch }: LeaseWaiter): ResponseEncoder {
    return this.#encoder.forMember(batch.answerAs);
  }

  #settle({ batch, position }: LeaseWaiter, result: Result): void {
    if (this.#batches.has(batch) && batch.settle(position, result)) this.#batches.delete(batch);
  }

  #refuse(batch: LeaseQueryBatch, reason: RefusalReason): void {
    if (this.#batches.delete(batch)) batch.refuse(reason, this.#view);
  }
}

/** Either the entry is not in the log, or an alarm prevented its effect when it was applied. */
function isFailure(response: NodeResponse): boolean {
  return response.kind === "refused" || response.results.some((result) => !result.ok);
}

function waitersOf(waiters: Map<LeaseId, LeaseWaiter[]>, id: LeaseId): LeaseWaiter[] {
  return waiters.getOrInsert(id, []);
}
