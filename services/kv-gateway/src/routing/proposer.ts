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
 * A write of the client library is valid for one leader only. It goes back to its client, which may have
 * given it up: see `WriteSequence`.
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
 * The message for a proposal that the leader refuses as "malformed". It also does so for a command that its
 * cluster version lacks.
 */
const UNREADABLE_PROPOSAL =
  "the leader could not read the proposal. If an upgrade is under way, start and upgrade all members, then try again";

export interface ProposerOptions {
  /** Identifies this gateway. New at each start. */
  readonly gateway: bigint;
  /** Batches in flight to one leader. Above it, new calls collect in the next batch. */
  readonly batchesInFlightMax: number;
  readonly queue: CallQueueOptions;
  /**
   * The time for a deposed leader to answer after the next one was elected, in milliseconds. It ends early if
   * the process of the old leader is gone, or hangs.
   */
  readonly deposedGraceMs: number;
  /** The delay between a refusal and the next attempt. A new leader ends it. */
  readonly backOff: BackOffOptions;
}

export interface ProposerDependencies extends BatchDependencies {
  readonly tracker: LeaderTracker;
  readonly timeoutCause: TimeoutCause;
}

interface Batch {
  readonly calls: readonly WriteCall[];
  readonly leader: LeaderTerm;
  readonly sentAt: Instant;
  readonly stamps: readonly StampedCommands[] | undefined;
  /** When another batch was refused while this one was in flight. This one will probably be refused too. */
  suspectedAt: Instant | undefined;
}

/**
 * New batches wait at most this many milliseconds for a batch that will probably be refused, so that its
 * calls keep their order when they are sent again. A former leader that still runs refuses sooner.
 */
const REFUSAL_WAIT_MS_MAX = 250;
/**
 * The time after which a batch may count as lost. A route between brokers that breaks for a moment loses
 * batches, which would then block all writes until their deadlines. So one more batch is sent as a probe
 * after this long without any. If it gets a response, the older ones no longer count towards the limit.
 */
const LOST_BATCH_MS = 1000;

/** The queue of writes, and the batches of them that are in flight. */
export class Proposer extends BatchSender<WriteCall, Batch> {
  readonly #backOff: BackOff;
  readonly #stamps = new WriteFencing();

  readonly #retryTimer: DeadlineTimer;
  readonly #deposedTimer: DeadlineTimer;
  readonly #refusalTimer: DeadlineTimer;
  readonly #probeTimer: DeadlineTimer;
  readonly #leaderChange: Subscription;
  /** The leader that refused the last batch. It gets no batch before `#retryTimer` expires. */
  #refusedBy: LeaderTerm | undefined;
  /** A leader that restarted during its term. It gets no more batches for that term. */
  #restartedLeader: LeaderTerm | undefined;

  #sequence = 0;
  #lastSendSequence = 0;
  /** When the last batch was sent. The next field has that time for the last batch that got results. */
  #lastSentAt: Instant = -Infinity;
  #lastCompletedSentAt: Instant = -Infinity;
  /** The limit that the leader has set for batches, if any. */
  #batchCostMax: number | undefined;

  constructor(
    private readonly options: ProposerOptions,
    protected override readonly dependencies: ProposerDependencies,
  ) {
    super(options.queue, dependencies);
    const { clock, tracker } = dependencies;

    this.#backOff = new BackOff(options.backOff);
    this.#retryTimer = new DeadlineTimer(clock, () => this.#tryAgain());
    this.#deposedTimer = new DeadlineTimer(clock, () => this.#giveUpDeposed());
    this.#refusalTimer = new DeadlineTimer(clock, () => this.scheduleSend());
    this.#probeTimer = new DeadlineTimer(clock, () => this.scheduleSend());
    this.#leaderChange = tracker.onChange(() => this.#leaderChanged());
  }

  /** The number of calls in the queue or in flight. */
  get pending(): number {
    let calls = this.queue.size;
    for (const batch of this.inFlight) calls += batch.calls.length;
    return calls;
  }

  /** The epoch that the writes of the client library must have, if a leader is known. */
  get epoch(): string | undefined {
    const { leader } = this.dependencies.tracker;
    return leader && this.#stamps.epochOfTerm(leader.term);
  }

  override tell(call: WriteCall): void {
    call.isWrite = true;
    super.tell(call);
  }

  override close(): void {
    this.#leaderChange.unsubscribe();
    this.#retryTimer.cancel();
    this.#deposedTimer.cancel();
    this.#refusalTimer.cancel();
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
      const since = batch.suspectedAt ?? (isSameLeader(batch.leader, leader) ? -Infinity : batch.sentAt);
      if (since + REFUSAL_WAIT_MS_MAX > now) return this.#refusalTimer.fireBy(since + REFUSAL_WAIT_MS_MAX);
    }
    // `#refusedBy` can change in the loop, because a transport may report "not sent" before `request`
    // returns.
    while (!isSameLeader(leader, this.#refusedBy) && this.queue.size > 0) {
      const probeAt = this.#lastSentAt + LOST_BATCH_MS;
      const isFull = this.#countInFlightTo(leader, now) >= this.options.batchesInFlightMax;
      if (isFull && now < probeAt) return this.#probeTimer.fireBy(probeAt, 1);
      const taken = this.queue.takeBatch(undefined, this.#batchCostMax);
      if (taken.length === 0) return;
      // Calls that were sent before come first in a batch.
      if (taken[0]!.sendSequence > 0)
        for (const batch of this.inFlight) markUnsafeToResend(taken, batch.calls);
      const epoch = this.#stamps.epochOfTerm(leader.term);
      const calls = taken.filter((call) => this.#checkBeforeSend(call, epoch));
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
   * Called when a batch has or may have taken effect. Marks the earlier calls without a response that must
   * not be sent again after it.
   */
  #markEarlierWrites({ calls }: Batch): void {
    const { requeued } = this.queue;
    if (requeued.length > 0) markUnsafeToResend(requeued, calls);
    for (const other of this.inFlight)
      if (other.calls[0]!.sendSequence < calls.at(-1)!.sendSequence) markUnsafeToResend(other.calls, calls);
  }

  #send(calls: readonly WriteCall[], leader: LeaderTerm, now: Instant): void {
    const { subjects, clock } = this.dependencies;
    invariant(calls.every(isUnsent), "a write is sent again only after a definite refusal");
    this.#sequence += 1;
    const stamps = this.#stamps.stampsForProposal(calls, this.#sequence);
    const batch: Batch = { calls, leader, sentAt: now, stamps, suspectedAt: undefined };
    this.#lastSentAt = batch.sentAt;
    this.begin(batch);
    const subject = subjects.node(batch.leader.member, "propose");
    const payload = PROPOSALS.pack({
      expectedTerm: batch.leader.term,
      gateway: this.options.gateway,
      sequence: this.#sequence,
      answerAs: this.dependencies.answerAs(),
      leavesUnread: batch.calls.some(isInFullClientBatch),
      traces: collectTraces(batch.calls),
      stamps,
      commands: batch.calls, // their kinds, bytes and callers never change
    });
    const timeoutMs = latestDeadline(batch.calls) - clock.now();
    const { queue } = this;
    const headers =
      queue.size === 0 ? undefined : backlogHeaders(queue.onlyClient ?? `gateway ${this.options.gateway}`);
    this.request(batch, subject, payload, timeoutMs, (result) => this.#onResult(batch, result), headers);
  }

  #onResult(batch: Batch, result: RequestResult): void {
    if (!this.inFlight.delete(batch)) return; // it has failed already
    switch (result.kind) {
      case "answer": {
        this.#batchCostMax = readBatchCost(result.headers);
        const stale = readStaleCommands(result.headers);
        const admitted = stale === undefined ? batch : this.#refuseStale(batch, stale);
        if (admitted.calls.length > 0) this.#settle(admitted, result.payload);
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
        this.#failUnknown(batch, result.why === "timeout" ? undefined : "timeout-connection-lost");
        break;
      default:
        assertNever(result);
    }
    this.scheduleSend();
  }

  /** Fails the calls that the leader has left out as stale, and returns the batch of the others. */
  #refuseStale(batch: Batch, stale: StaleCommands): Batch {
    const { term } = batch.leader;
    this.#stamps.setEpoch(term, stale.generation);
    const failure = staleWrite(this.#stamps.epochOfTerm(term));
    const isStale = stalePositionFilter(batch.stamps!, stale);
    for (const [index, call] of batch.calls.entries()) if (isStale(index)) call.fail(failure);
    return { ...batch, calls: batch.calls.filter((_, index) => !isStale(index)) };
  }

  #settle(batch: Batch, payload: Uint8Array): void {
    const response = decodeBatchResults(payload, batch.calls.length);
    // The leader answered, so it may have carried out the batch.
    if (response === undefined) return this.#failUnknown(batch, undefined);
    if (response.kind === "refused") return this.#refused(batch, response.refusal);
    invariant(response.results.length === batch.calls.length, "each write gets its own result");
    this.#backOff.reset();
    this.#lastCompletedSentAt = Math.max(this.#lastCompletedSentAt, batch.sentAt);
    this.#markEarlierWrites(batch);
    this.recordCosts(batch, response.results);
    this.dependencies.newestSeen.recordBatch(response.results);
    // If the rest of a large response is lost, the write took effect, but the caller can't know that.
    const source = { member: batch.leader.member, lostFailure: unknownOutcome("timeout-connection-lost") };
    response.results.forEach((result, index) => {
      const call = batch.calls[index]!;
      if (call.kind === "compact" && result.ok) this.dependencies.newestSeen.recordCompaction(call.bytes);
      settleFromResult(call, result, source, this.dependencies);
    });
  }

  #refused(batch: Batch, refusal: Refusal): void {
    if (refusal.reason === "overloaded") {
      for (const call of batch.calls) this.refuse(call, "waiting-requests");
      return;
    }
    if (refusal.reason === "malformed") {
      for (const call of batch.calls) {
        this.fail(call, definiteFailure("internal", UNREADABLE_PROPOSAL));
      }
      return;
    }
    const { term, leader } = refusal;
    if (refusal.reason === "restarted") {
      this.#restartedLeader = batch.leader;
      this.#failUnknown(batch, undefined);
      this.dependencies.tracker.suspect(batch.leader);
    } else this.#requeue(batch);
    if (term > 0) this.dependencies.tracker.learn({ sender: batch.leader.member, term, leader });
  }

  /**
   * Returns the calls of a batch without effect to the head of the queue, and delays the next batch to the
   * same leader.
   */
  #requeue(batch: Batch): void {
    const { clock } = this.dependencies;
    const now = clock.now();
    const waiting = batch.calls.filter((call) => !call.settled);
    const unexpired = waiting.filter((call) => call.deadline > now);
    for (const call of waiting) if (call.deadline <= now) this.fail(call, this.deadlineFailure(call, false));
    for (const call of unexpired) call.attempt = undefined;
    this.queue.requeue(unexpired);
    for (const other of this.inFlight) other.suspectedAt ??= now;
    if (!isSameLeader(batch.leader, this.#refusedBy)) this.#retryTimer.cancel();
    this.#refusedBy = batch.leader;
    this.#retryTimer.fireBy(now + this.#backOff.next());
  }

  #tryAgain(): void {
    this.#refusedBy = undefined;
    this.scheduleSend();
  }

  #leaderChanged(): void {
    const { tracker, clock } = this.dependencies;
    const { leader } = tracker;
    if (leader === undefined) return;
    // After disks were rolled back, a member may win the same term again.
    if (!isSameLeader(leader, this.#restartedLeader)) this.#restartedLeader = undefined;
    if (!isSameLeader(leader, this.#refusedBy)) {
      this.#refusedBy = undefined;
      this.#retryTimer.cancel();
      this.#backOff.reset();
    }
    const deposedBatches = this.#inFlightBefore(leader.term);
    if (deposedBatches.length > 0) this.#deposedTimer.fireBy(clock.now() + this.options.deposedGraceMs);
    for (const member of new Set(deposedBatches.map((batch) => batch.leader.member)))
      this.#giveUpIfGone(member);
    this.scheduleSend();
  }

  /**
   * Fails the batches of a deposed leader early if the broker reports that its process is gone, or if it has
   * long been unresponsive and still is.
   */
  #giveUpIfGone(member: MemberId): void {
    const { transport, subjects, clock } = this.dependencies;
    const { deposedGraceMs } = this.options;
    const isOverdue = [...this.inFlight].some(
      ({ leader, calls }) =>
        leader.member === member && clock.now() - calls[0]!.attempt!.sentAt >= deposedGraceMs,
    );
    const timeoutMs = isOverdue ? deposedGraceMs / 4 : deposedGraceMs;
    transport.request(subjects.node(member, "status"), EMPTY_BYTES, { timeoutMs }, ({ kind }) => {
      if (kind === "no-responders" || (isOverdue && kind === "no-answer")) this.#giveUpDeposed(member);
    });
  }

  /**
   * Fails the batches of deposed leaders. They may never answer, and the callers shouldn't wait until their
   * deadlines.
   *
   * @param member Only the batches of this member. Default: all.
   */
  #giveUpDeposed(member?: MemberId): void {
    const { lastKnownLeader } = this.dependencies.tracker;
    if (lastKnownLeader === undefined) return;
    for (const batch of this.#inFlightBefore(lastKnownLeader.term)) {
      if (member !== undefined && batch.leader.member !== member) continue;
      this.inFlight.delete(batch);
      this.#failUnknown(batch, undefined);
    }
    this.scheduleSend();
  }

  #failUnknown(batch: Batch, code: "timeout-connection-lost" | undefined): void {
    this.#markEarlierWrites(batch);
    for (const call of batch.calls) {
      this.fail(call, unknownOutcome(code ?? this.dependencies.timeoutCause.classify(call.startedAt)));
    }
  }

  #countInFlightTo(leader: LeaderTerm, now: Instant): number {
    const lostBefore = Math.min(this.#lastCompletedSentAt, now - LOST_BATCH_MS);
    let count = 0;
    for (const batch of this.inFlight)
      if (isSameLeader(batch.leader, leader) && batch.sentAt >= lostBefore) count += 1;
    return count;
  }

  #inFlightBefore(term: number): Batch[] {
    return [...this.inFlight].filter((batch) => batch.leader.term < term);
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
