import { traceHeaders } from "@quorate/telemetry";
import { requestPayload, type Headers, type Transport, type RequestResult } from "@quorate/transport";
import { readMemberWaits, type Subjects, type RespondAs, type Result } from "@quorate/wire";
import {
  type Clock,
  type Instant,
  type Payload,
  type Scheduler,
  type ActorRef,
  DeadlineTimer,
} from "@quorate/base";
import type { RoutedCall, Attempt } from "../call/routed-call";
import {
  definiteFailure,
  tooManyRequests,
  unknownOutcome,
  type RequestFailure,
} from "../call/request-failure";
import type { NewestRevision } from "./newest-revision";
import { CallQueue, type CallQueueOptions, type QueueLimit } from "./call-queue";

/** The dependencies of the proposer and the readers. */
export interface BatchDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Returns the member id to put into response headers. */
  readonly answerAs: () => RespondAs;
  /** The newest revision that the gateway has seen. Each response updates it. */
  readonly newestSeen: NewestRevision;
  /** Called for each call that is refused because the queue is full. */
  readonly limitReached?: (limit: QueueLimit) => void;
}

/**
 * A call may be failed up to this long after its deadline, so that calls with similar deadlines can share one
 * timer.
 */
const DEADLINE_TOLERANCE_MS = 10;
/**
 * The minimum delay that a refused client is told to wait before it retries. The delay is longer if calls
 * currently wait longer than this in the queue.
 */
const RETRY_MS_MIN = 100;
/**
 * The cluster counts as working if any batch got a response within this time. If a call times out in the
 * queue while the cluster works, the cause is overload. The call then fails with "too many requests" instead
 * of a timeout.
 */
const RECENT_RESPONSE_MS = 500;

/**
 * The base class for sending calls to members in batches. It queues the calls, and fails each call at its
 * deadline, whether the call is queued or in flight.
 */
export abstract class BatchSender<
  Call extends RoutedCall,
  Batch extends { readonly calls: readonly Call[] },
> implements ActorRef<Call> {
  /** Totals since the start, for metrics. */
  readonly counters = { batches: 0, calls: 0, failed: 0 };
  protected readonly queue: CallQueue<Call>;
  protected readonly inFlight = new Set<Batch>();
  readonly #deadlineTimer: DeadlineTimer;
  #isSendScheduled = false;
  #isStopping = false;
  #lastResponseAt: Instant = -Infinity;
  /** How long the oldest call of the last batch waited in the queue. */
  #lastQueueWaitMs = 0;

  protected constructor(
    queueOptions: CallQueueOptions,
    protected readonly dependencies: BatchDependencies,
  ) {
    this.queue = new CallQueue(queueOptions, (call, limit) => this.refuse(call, limit));
    this.#deadlineTimer = new DeadlineTimer(dependencies.clock, () => this.#failExpired());
  }

  /** True if no call is queued or in flight. */
  get idle(): boolean {
    return this.queue.size === 0 && this.inFlight.size === 0;
  }

  /** An early warning of overload: true if the queue has begun to fill up, or if memory is short. */
  get isFilling(): boolean {
    return this.queue.isFilling;
  }

  /**
   * Queues a call. The call fails at once if this sender is stopping, or if the queue is full and the call's
   * client has the largest share of the queue.
   */
  tell(call: Call): void {
    if (this.#isStopping) return call.fail(definiteFailure("stopped"));
    this.queue.push(call);
    this.#deadlineTimer.fireBy(call.deadline, DEADLINE_TOLERANCE_MS);
    this.scheduleSend();
  }

  /** Refuses new calls from now on. Calls that are already queued or in flight continue. */
  stopIntake(): void {
    this.#isStopping = true;
  }

  /** Fails all calls. */
  close(): void {
    this.stopIntake();
    this.#deadlineTimer.cancel();
    for (const call of this.queue.takeExpired(Infinity).expired) call.fail(definiteFailure("stopped"));
    for (const batch of [...this.inFlight]) {
      this.inFlight.delete(batch);
      for (const call of batch.calls)
        call.fail(call.isWrite ? unknownOutcome("stopped") : definiteFailure("stopped"));
    }
  }

  /** Sends queued calls, as far as the limit for batches in flight allows. */
  protected abstract sendBatches(): void;

  /** Returns the failure of a call whose deadline has passed. */
  protected abstract deadlineFailure(call: Call, isInFlight: boolean): RequestFailure;

  protected scheduleSend(): void {
    if (this.#isSendScheduled || this.queue.size === 0) return;
    this.#isSendScheduled = true;
    this.dependencies.scheduler.post(this.#send);
  }

  readonly #send = (): void => {
    this.#isSendScheduled = false;
    this.sendBatches();
  };

  /** Counts a new batch, and adds it to the batches in flight. */
  protected begin(batch: Batch): void {
    this.counters.batches += 1;
    this.counters.calls += batch.calls.length;
    this.inFlight.add(batch);
  }

  /**
   * Sends one attempt of a batch. The trace context of the batch's first sampled call is passed on to the
   * member.
   */
  protected request(
    { calls }: Batch,
    subject: string,
    payload: Payload,
    timeoutMs: number,
    onResult: (result: RequestResult) => void,
    headers?: Headers,
  ): void {
    const { transport, clock } = this.dependencies;
    const trace = calls.find((call) => call.traceContext !== undefined)?.traceContext;
    const attempt: Attempt = { sentAt: clock.now(), trace, responseHeaders: undefined };
    for (const call of calls) call.attempt = attempt;
    this.#lastQueueWaitMs = attempt.sentAt - calls[0]!.startedAt;
    const tracingHeaders = traceHeaders(trace);
    requestPayload(
      transport,
      subject,
      payload,
      {
        timeoutMs: Math.max(1, timeoutMs),
        headers: headers ? { ...tracingHeaders, ...headers } : tracingHeaders,
        lasting: true,
      },
      (result) => {
        if (result.kind === "answer") attempt.responseHeaders = result.headers;
        onResult(result);
      },
    );
  }

  /**
   * Records how much work the calls of a completed batch have caused at the member. The queue uses this to
   * estimate the cost of later calls.
   */
  protected recordCosts({ calls }: Batch, results: readonly Result[]): void {
    this.#lastResponseAt = this.dependencies.clock.now();
    const headers = calls[0]!.attempt?.responseHeaders;
    const { apply: applyMs = 0, read: readMs = 0 } = headers === undefined ? {} : readMemberWaits(headers);
    this.queue.costs.learn(calls, results, applyMs + readMs);
  }

  protected fail(call: Call, failure: RequestFailure): void {
    if (!call.settled) this.counters.failed += 1;
    call.fail(failure);
  }

  /** Refuses a call because of overload, and tells its client when to retry. */
  protected refuse(call: Call, limit: QueueLimit): void {
    this.dependencies.limitReached?.(limit);
    this.fail(call, tooManyRequests(Math.max(RETRY_MS_MIN, this.#lastQueueWaitMs)));
  }

  #failExpired(): void {
    const now = this.dependencies.clock.now();
    const expiryResult = this.queue.takeExpired(now);
    const isClusterResponding = now - this.#lastResponseAt < RECENT_RESPONSE_MS;
    for (const call of expiryResult.expired) {
      if (isClusterResponding && call.startedAt < this.#lastResponseAt) this.refuse(call, "waiting-requests");
      else this.fail(call, this.deadlineFailure(call, false));
    }
    let { next: nextDeadline } = expiryResult;
    for (const { calls } of this.inFlight) {
      for (const call of calls) {
        if (call.settled) continue;
        if (call.deadline > now) nextDeadline = Math.min(nextDeadline, call.deadline);
        else this.fail(call, this.deadlineFailure(call, true));
      }
    }
    if (nextDeadline < Infinity) this.#deadlineTimer.fireBy(nextDeadline, DEADLINE_TOLERANCE_MS);
  }
}

export function latestDeadline(calls: readonly RoutedCall[]): number {
  let latest = -Infinity;
  for (const call of calls) latest = Math.max(latest, call.deadline);
  return latest;
}
