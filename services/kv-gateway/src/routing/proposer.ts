/**
 * Sends the writes of a gateway to the leader, in batches. A batch has the calls of one turn of the event
 * loop, or those that arrived while too many batches were in flight. It becomes one log entry.
 *
 * The hard part is a change of the leader. Clients should notice as little of it as possible, so the proposer
 * sends their writes again. But the obvious rule, to repeat a batch until it is answered, loses updates.
 * Suppose that `put x=1` is applied and its response is lost. Another client then writes `x=2`, and the
 * repeated put sets x back to 1. Members could recognize a repeated write by an id (thesis §6.3), but each of
 * them would have to store the ids, and etcd's clients send none.
 *
 * So the proposer distinguishes a batch that certainly had no effect from one whose outcome is unknown:
 *
 * - A call is sent again only if it certainly had no effect: it was refused, not sent, or the leader wasn't
 *   connected. Without a response it fails with an unknown outcome and is never sent again.
 * - A batch names the leader's term, and is accepted only in that term. So a copy that the broker delivers
 *   after a change of the leader has no effect.
 * - A leader that restarted during its term can't refuse a batch: the broker may have delivered the same
 *   batch before the restart. So the outcome is unknown.
 *
 * Sending again could also reverse the order of a connection's writes, because several batches are in flight
 * at once. So new batches wait a moment for those that will probably be refused. And a call is not sent again
 * after a later write of its connection to the same key that may have taken effect. Such a call fails
 * instead.
 *
 * A write of Quorate's client library is valid for one leader only. After a leader change it is refused,
 * because its client may have given it up: see `WriteSequence`.
 */
import {
  assertNever,
  EMPTY_BYTES,
  type Instant,
  BackOff,
  type BackOffOptions,
  DeadlineTimer,
  invariant,
} from "@quorate/base";
import type { CommandTrace } from "@quorate/protocol";
import type { RequestResult, Subscription } from "@quorate/transport";
import {
  backlogHeaders,
  readBatchCost,
  stalePositionFilter,
  PROPOSALS,
  readStaleCommands,
  type Refusal,
  type StaleCommands,
  type StampedCommands,
} from "@quorate/wire";
import { definiteFailure, staleWrite, unknownOutcome, type RequestFailure } from "../call/request-failure";
import type { WriteCall } from "../call/routed-call";
import type { CallQueueOptions } from "./call-queue";
import type { LeaderTracker } from "./leader-tracker";
import type { LeaderTerm, MemberId } from "./leader-view";
import { decodeBatchResults, settleFromResult } from "./node-result";
import type { TimeoutCause } from "./timeout-cause";
import { type BatchDependencies, BatchSender, latestDeadline } from "./batch-sender";
import { markUnsafeToResend } from "./write-order";
import { WriteFencing } from "./write-fencing";

/**
 * The error message for a proposal that the leader refuses as "malformed". The leader also gives that refusal
 * for a command that the cluster version doesn't support yet.
 */
const UNREADABLE_PROPOSAL_MESSAGE =
  "the leader could not read the proposal. If an upgrade is under way, start and upgrade all members, then try again";

export interface ProposerOptions {
  /** The id of this gateway, which is new at each start. */
  readonly gateway: bigint;
  /**
   * The maximum number of batches in flight to one leader. At the limit, new calls wait for the next batch.
   */
  readonly batchesInFlightMax: number;
  readonly queue: CallQueueOptions;
  /**
   * How long a leader may still take to respond after it was deposed, or has reconnected to a broker, in
   * milliseconds. The wait ends early if a deposed leader's process is gone or hangs.
   */
  readonly lateResponseMs: number;
  /** The backoff between a refused batch and the next attempt. It is cut short when a new leader is known. */
  readonly backOff: BackOffOptions;
}

export interface ProposerDependencies extends BatchDependencies {
  readonly tracker: LeaderTracker;
  readonly timeoutCause: TimeoutCause;
}

interface WriteBatch {
  readonly calls: readonly WriteCall[];
  readonly leader: LeaderTerm;
  readonly sentAt: Instant;
  /**
   * The sequence numbers that clients have put on these writes, so that the leader can reject writes that a
   * client has abandoned.
   */
  readonly stamps: readonly StampedCommands[] | undefined;
  /**
   * The time at which another batch was refused while this batch was in flight. This batch will then probably
   * be refused too.
   */
  suspectedAt: Instant | undefined;
  /** True if the leader has reconnected to a broker while this batch was in flight. */
  hasLeaderReconnected: boolean;
}

/**
 * New batches wait at most this many milliseconds for a batch that will probably be refused, so that its
 * calls keep their order when they are sent again. A former leader that still runs refuses sooner.
 */
const REFUSAL_WAIT_MS_MAX = 250;
/**
 * The time after which a batch without a response may be considered lost.
 *
 * A brief outage of a route between brokers loses batches. They would fill the in-flight limit, and block all
 * writes until their deadlines. So if no batch could be sent for this long, one extra batch is sent as a
 * probe. If the probe gets a response, the older batches no longer count towards the limit.
 */
const LOST_BATCH_MS = 1000;

/** Queues the gateway's writes, sends them to the leader in batches, and tracks the batches in flight. */
export class Proposer extends BatchSender<WriteCall, WriteBatch> {
  readonly #backOff: BackOff;
  readonly #writeFencing = new WriteFencing();

  readonly #retryTimer: DeadlineTimer;
  /** Fails the batches of a deposed or reconnected leader when its time to respond is over. */
  readonly #lateResponseTimer: DeadlineTimer;
  /** Resumes sending after the wait for a batch that will probably be refused. */
  readonly #refusalWaitTimer: DeadlineTimer;
  /** Sends an extra batch when the batches in flight may be lost: see `LOST_BATCH_MS`. */
  readonly #probeTimer: DeadlineTimer;
  readonly #subscriptions: readonly Subscription[];
  /** The leader that refused the last batch. It gets no batch before `#retryTimer` expires. */
  #refusingLeader: LeaderTerm | undefined;
  /** A leader that restarted during its term. It gets no more batches for that term. */
  #restartedLeader: LeaderTerm | undefined;

  /** The number of the last batch that was sent. */
  #lastBatchSequence = 0;
  /** The number of the last write that was sent. Each write is numbered when it is first sent. */
  #lastSendSequence = 0;
  /** The time at which the last batch was sent. */
  #lastSentAt: Instant = -Infinity;
  /** The time at which the newest batch that has got its results was sent. */
  #lastCompletedSentAt: Instant = -Infinity;
  /**
   * The maximum cost (estimated work) of a batch, if the leader has set such a limit in its last response.
   */
  #batchCostMax: number | undefined;

  constructor(
    private readonly options: ProposerOptions,
    protected override readonly dependencies: ProposerDependencies,
  ) {
    super(options.queue, dependencies);
    const { clock, tracker } = dependencies;

    this.#backOff = new BackOff(options.backOff);
    this.#retryTimer = new DeadlineTimer(clock, () => this.#endBackOff());
    this.#lateResponseTimer = new DeadlineTimer(clock, () => this.#failLostBatches());
    this.#refusalWaitTimer = new DeadlineTimer(clock, () => this.scheduleSend());
    this.#probeTimer = new DeadlineTimer(clock, () => this.scheduleSend());
    this.#subscriptions = [
      tracker.onChange(() => this.#leaderChanged()),
      tracker.onLeaderReconnect(() => this.#leaderReconnected()),
    ];
  }

  /** The number of calls in the queue or in flight. */
  get pending(): number {
    let calls = this.queue.size;
    for (const batch of this.inFlight) calls += batch.calls.length;
    return calls;
  }

  /**
   * The current write epoch, or `undefined` if no leader is known. The epoch identifies the leader's
   * in-memory table of the clients' write sequence numbers, and changes with each term. The client library
   * must send it with its writes.
   */
  get epoch(): string | undefined {
    const { leader } = this.dependencies.tracker;
    return leader && this.#writeFencing.epochOfTerm(leader.term);
  }

  override tell(call: WriteCall): void {
    call.isWrite = true;
    super.tell(call);
  }

  override close(): void {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.#retryTimer.cancel();
    this.#lateResponseTimer.cancel();
    this.#refusalWaitTimer.cancel();
    this.#probeTimer.cancel();
    super.close();
  }

  protected deadlineFailure(call: WriteCall, isInFlight: boolean): RequestFailure {
    const code = this.dependencies.timeoutCause.classify(call.startedAt);
    return isInFlight ? unknownOutcome(code) : definiteFailure(code);
  }

  protected sendBatches(): void {
    const { leader } = this.dependencies.tracker;
    if (leader === undefined || isSameLeader(leader, this.#restartedLeader)) return;
    const now = this.dependencies.clock.now();
    for (const batch of this.inFlight) {
      const suspectedSince =
        batch.suspectedAt ?? (isSameLeader(batch.leader, leader) ? -Infinity : batch.sentAt);
      if (suspectedSince + REFUSAL_WAIT_MS_MAX > now)
        return this.#refusalWaitTimer.fireBy(suspectedSince + REFUSAL_WAIT_MS_MAX);
    }
    // Check `#refusingLeader` in every iteration. A transport may report "not sent" synchronously, which sets
    // that field inside `#send`.
    while (!isSameLeader(leader, this.#refusingLeader) && this.queue.size > 0) {
      const probeAt = this.#lastSentAt + LOST_BATCH_MS;
      const isAtInFlightLimit = this.#countInFlightTo(leader, now) >= this.options.batchesInFlightMax;
      if (isAtInFlightLimit && now < probeAt) return this.#probeTimer.fireBy(probeAt, 1);
      const dequeuedCalls = this.queue.takeBatch(undefined, this.#batchCostMax);
      if (dequeuedCalls.length === 0) return;
      // Resent calls come first in a batch, so checking the first call is enough. A resent call must not
      // overtake a later write to the same key that is already in flight.
      if (dequeuedCalls[0]!.sendSequence > 0)
        for (const batch of this.inFlight) markUnsafeToResend(dequeuedCalls, batch.calls);
      const epoch = this.#writeFencing.epochOfTerm(leader.term);
      const calls = dequeuedCalls.filter((call) => this.#checkBeforeSend(call, epoch));
      if (calls.length > 0) this.#send(calls, leader, now);
    }
  }

  #checkBeforeSend(call: WriteCall, epoch: string): boolean {
    let refusal: RequestFailure | undefined;
    if (call.stamp !== undefined && call.stamp.epoch !== epoch) refusal = staleWrite(epoch);
    else
      refusal = call.laterWriteMayHaveApplied ? definiteFailure("leader-changed") : call.checkBeforeSend?.();
    call.checkBeforeSend = undefined;
    call.sendSequence ||= ++this.#lastSendSequence;
    if (refusal !== undefined) call.fail(refusal);
    return refusal === undefined;
  }

  /**
   * Called when a batch has taken effect, or may have. Finds the earlier writes that are still unanswered and
   * conflict with the batch, and marks them so that they are never resent. Resending them would reverse the
   * order of writes.
   */
  #markEarlierWritesUnsafeToResend({ calls }: WriteBatch): void {
    const { requeued } = this.queue;
    if (requeued.length > 0) markUnsafeToResend(requeued, calls);
    for (const otherBatch of this.inFlight)
      if (otherBatch.calls[0]!.sendSequence < calls.at(-1)!.sendSequence)
        markUnsafeToResend(otherBatch.calls, calls);
  }

  #send(calls: readonly WriteCall[], leader: LeaderTerm, now: Instant): void {
    const { subjects, clock } = this.dependencies;
    invariant(calls.every(isUnsent), "a write is sent again only after a definite refusal");
    this.#lastBatchSequence += 1;
    const stamps = this.#writeFencing.stampsForProposal(calls, this.#lastBatchSequence);
    const batch: WriteBatch = {
      calls,
      leader,
      sentAt: now,
      stamps,
      suspectedAt: undefined,
      hasLeaderReconnected: false,
    };
    this.#lastSentAt = batch.sentAt;
    this.begin(batch);
    const subject = subjects.node(batch.leader.member, "propose");
    const payload = PROPOSALS.pack({
      expectedTerm: batch.leader.term,
      gateway: this.options.gateway,
      sequence: this.#lastBatchSequence,
      answerAs: this.dependencies.answerAs(),
      leavesUnread: batch.calls.some(isInFullClientBatch),
      traces: collectTraces(batch.calls),
      stamps,
      commands: batch.calls, // safe to share without a copy: the calls' kinds, bytes and callers never change
    });
    const timeoutMs = latestDeadline(batch.calls) - clock.now();
    const { queue } = this;
    const headers =
      queue.size === 0 ? undefined : backlogHeaders(queue.onlyClient ?? `gateway ${this.options.gateway}`);
    this.request(batch, subject, payload, timeoutMs, (result) => this.#onResult(batch, result), headers);
  }

  #onResult(batch: WriteBatch, result: RequestResult): void {
    if (!this.inFlight.delete(batch)) return; // the batch has already been failed
    switch (result.kind) {
      case "answer": {
        this.#batchCostMax = readBatchCost(result.headers);
        const staleCommands = readStaleCommands(result.headers);
        const acceptedBatch = staleCommands === undefined ? batch : this.#refuseStale(batch, staleCommands);
        if (acceptedBatch.calls.length > 0) this.#settle(acceptedBatch, result.payload);
        break;
      }
      case "no-responders":
        this.#requeue(batch);
        this.dependencies.tracker.suspect(batch.leader);
        break;
      case "not-sent":
        this.#requeue(batch);
        break;
      case "no-answer":
        this.#failWithUnknownOutcome(batch, result.why === "timeout" ? undefined : "timeout-connection-lost");
        break;
      default:
        assertNever(result);
    }
    this.scheduleSend();
  }

  /**
   * Fails the calls that the leader has skipped as stale, because their client had abandoned them or named an
   * old epoch (see `WriteSequence`). Returns the batch with the remaining calls.
   */
  #refuseStale(batch: WriteBatch, staleCommands: StaleCommands): WriteBatch {
    const { term } = batch.leader;
    this.#writeFencing.setEpoch(term, staleCommands.generation);
    const failure = staleWrite(this.#writeFencing.epochOfTerm(term));
    const isStale = stalePositionFilter(batch.stamps!, staleCommands);
    for (const [index, call] of batch.calls.entries()) if (isStale(index)) call.fail(failure);
    return { ...batch, calls: batch.calls.filter((_, index) => !isStale(index)) };
  }

  #settle(batch: WriteBatch, payload: Uint8Array): void {
    const response = decodeBatchResults(payload, batch.calls.length);
    // The response can't be decoded. But the leader did respond, so it may have executed the batch.
    if (response === undefined) return this.#failWithUnknownOutcome(batch, undefined);
    if (response.kind === "refused") return this.#onRefused(batch, response.refusal);
    invariant(response.results.length === batch.calls.length, "each write gets its own result");
    this.#backOff.reset();
    this.#lastCompletedSentAt = Math.max(this.#lastCompletedSentAt, batch.sentAt);
    this.#markEarlierWritesUnsafeToResend(batch);
    this.recordCosts(batch, response.results);
    this.dependencies.newestSeen.recordBatch(response.results);
    // A large response is fetched in parts. If a later part is lost, the write has taken effect, but the
    // caller can't know that.
    const partSource = {
      member: batch.leader.member,
      lostFailure: unknownOutcome("timeout-connection-lost"),
    };
    response.results.forEach((result, index) => {
      const call = batch.calls[index]!;
      if (call.kind === "compact" && result.ok) this.dependencies.newestSeen.recordCompaction(call.bytes);
      settleFromResult(call, result, partSource, this.dependencies);
    });
  }

  #onRefused(batch: WriteBatch, refusal: Refusal): void {
    if (refusal.reason === "overloaded") {
      for (const call of batch.calls) this.refuse(call, "waiting-requests");
      return;
    }
    if (refusal.reason === "malformed") {
      for (const call of batch.calls) {
        this.fail(call, definiteFailure("internal", UNREADABLE_PROPOSAL_MESSAGE));
      }
      return;
    }
    const { term, leader } = refusal;
    if (refusal.reason === "restarted") {
      this.#restartedLeader = batch.leader;
      this.#failWithUnknownOutcome(batch, undefined);
      this.dependencies.tracker.suspect(batch.leader);
    } else this.#requeue(batch);
    if (term > 0) this.dependencies.tracker.learn({ sender: batch.leader.member, term, leader });
  }

  /**
   * Returns the calls of a batch that certainly had no effect to the head of the queue, and delays the next
   * batch to the same leader.
   */
  #requeue(batch: WriteBatch): void {
    const { clock } = this.dependencies;
    const now = clock.now();
    const unsettledCalls = batch.calls.filter((call) => !call.settled);
    const unexpired = unsettledCalls.filter((call) => call.deadline > now);
    for (const call of unsettledCalls)
      if (call.deadline <= now) this.fail(call, this.deadlineFailure(call, false));
    for (const call of unexpired) call.attempt = undefined;
    this.queue.requeue(unexpired);
    for (const otherBatch of this.inFlight) otherBatch.suspectedAt ??= now;
    if (!isSameLeader(batch.leader, this.#refusingLeader)) this.#retryTimer.cancel();
    this.#refusingLeader = batch.leader;
    this.#retryTimer.fireBy(now + this.#backOff.next());
  }

  #endBackOff(): void {
    this.#refusingLeader = undefined;
    this.scheduleSend();
  }

  #leaderChanged(): void {
    const { tracker, clock } = this.dependencies;
    const { leader } = tracker;
    if (leader === undefined) return;
    // Once there is another leader, lift the ban on the leader that had restarted during its term. After a
    // disk rollback, the same member may legitimately win the same term again.
    if (!isSameLeader(leader, this.#restartedLeader)) this.#restartedLeader = undefined;
    if (!isSameLeader(leader, this.#refusingLeader)) {
      this.#refusingLeader = undefined;
      this.#retryTimer.cancel();
      this.#backOff.reset();
    }
    const deposedBatches = [...this.inFlight].filter((batch) => batch.leader.term < leader.term);
    if (deposedBatches.length > 0) this.#lateResponseTimer.fireBy(clock.now() + this.options.lateResponseMs);
    for (const member of new Set(deposedBatches.map((batch) => batch.leader.member)))
      this.#failBatchesIfLeaderIsGone(member);
    this.scheduleSend();
  }

  #leaderReconnected(): void {
    for (const batch of this.inFlight) batch.hasLeaderReconnected = true;
    this.#lateResponseTimer.fireBy(this.dependencies.clock.now() + this.options.lateResponseMs);
  }

  /**
   * Sends a status request to a deposed leader, to fail its batches early if it is gone. It counts as gone if
   * the broker reports no responders. It also counts as gone if the request times out while one of its
   * batches is already overdue.
   */
  #failBatchesIfLeaderIsGone(member: MemberId): void {
    const { transport, subjects, clock } = this.dependencies;
    const { lateResponseMs } = this.options;
    const isOverdue = [...this.inFlight].some(
      ({ leader, calls }) =>
        leader.member === member && clock.now() - calls[0]!.attempt!.sentAt >= lateResponseMs,
    );
    const timeoutMs = isOverdue ? lateResponseMs / 4 : lateResponseMs;
    transport.request(subjects.node(member, "status"), EMPTY_BYTES, { timeoutMs }, ({ kind }) => {
      if (kind === "no-responders" || (isOverdue && kind === "no-answer")) this.#failLostBatches(member);
    });
  }

  /**
   * Fails the batches whose leader was deposed or has reconnected. They may never get a response, and the
   * callers shouldn't have to wait until their deadlines.
   *
   * @param member If set, only the batches that were sent to this member are failed.
   */
  #failLostBatches(member?: MemberId): void {
    const { lastKnownLeader } = this.dependencies.tracker;
    if (lastKnownLeader === undefined) return;
    for (const batch of [...this.inFlight]) {
      const isDeposed = batch.leader.term < lastKnownLeader.term;
      if (!isDeposed && !batch.hasLeaderReconnected) continue;
      if (member !== undefined && batch.leader.member !== member) continue;
      this.inFlight.delete(batch);
      this.#failWithUnknownOutcome(batch, isDeposed ? undefined : "timeout-connection-lost");
    }
    this.scheduleSend();
  }

  #failWithUnknownOutcome(batch: WriteBatch, code: "timeout-connection-lost" | undefined): void {
    this.#markEarlierWritesUnsafeToResend(batch);
    for (const call of batch.calls) {
      this.fail(call, unknownOutcome(code ?? this.dependencies.timeoutCause.classify(call.startedAt)));
    }
  }

  #countInFlightTo(leader: LeaderTerm, now: Instant): number {
    const lostIfSentBefore = Math.min(this.#lastCompletedSentAt, now - LOST_BATCH_MS);
    let count = 0;
    for (const batch of this.inFlight)
      if (isSameLeader(batch.leader, leader) && batch.sentAt >= lostIfSentBefore) count += 1;
    return count;
  }
}

function isUnsent({ attempt }: WriteCall): boolean {
  return attempt === undefined;
}

function isSameLeader(leader: LeaderTerm, other: LeaderTerm | undefined): boolean {
  return leader.member === other?.member && leader.term === other.term;
}

function collectTraces(calls: readonly WriteCall[]): CommandTrace[] | undefined {
  let traces: CommandTrace[] | undefined;
  for (let position = 0; position < calls.length; position += 1) {
    const traceparent = calls[position]!.writerTrace;
    if (traceparent !== undefined) (traces ??= []).push({ position, traceparent });
  }
  return traces;
}

function isInFullClientBatch({ clientBatch }: WriteCall): boolean {
  return clientBatch?.isFull === true;
}
