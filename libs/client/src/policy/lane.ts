/**
 * An adaptive concurrency limiter for one kind of call.
 *
 * Calls that a cluster can't take yet have to wait somewhere. If they wait in the cluster, they time out
 * there: the work is wasted, and the outcome of each write is unknown. So they wait here, where a call that
 * times out certainly had no effect, and costs the cluster nothing. The limit falls while responses are slow,
 * and rises while they are fast.
 *
 * The limiter also tells a lost call from a slow one, as TCP does: a call is lost if a later call has
 * received its response. While no responses arrive, there is no such evidence. The limiter then abandons only
 * one call a second, or sends one beyond the limit. That call is a probe: if it gets a response, the earlier
 * calls are lost. So a stalled cluster gets hardly any more requests.
 */
import { Deque, type Clock, type Timer } from "@quorate/base";
import { LOST_AFTER_MS_MIN } from "./retries";

/** The part of a call that the concurrency limiter uses. */
export interface LaneCall {
  readonly isDone: boolean;
  readonly timeoutMs: number;
  readonly remainingMs: number;
  /** Fails the call with a timeout, before it has been sent. */
  expire(): void;
}

export interface LaneEntry {
  readonly call: LaneCall;
  /** The size of the call's request. */
  readonly bytes: number;
  /**
   * True for a "step": an internal call that the library makes within a larger operation, such as a
   * transaction. See `stepOptions` in retries.ts.
   */
  readonly isStep: boolean;
  readonly send: () => void;
}

/**
 * How an attempt of a call has ended. "overloaded": the attempt timed out, or the cluster rejected it because
 * of load. "aborted": the call's signal was aborted, possibly by a deadline. "stale": the gateway and the
 * client disagree on who the leader is.
 */
export type AttemptEnd = "answered" | "overloaded" | "aborted" | "no-leader" | "stale" | "other";

interface InFlightCall {
  /** Numbers the calls in the order in which they were sent. */
  readonly sequence: number;
  readonly sentAt: number;
  readonly bytes: number;
  readonly isStep: boolean;
}

const CONCURRENCY_LIMIT_MAX = 2048;
const CONCURRENCY_LIMIT_MIN = 128;
const BYTES_IN_FLIGHT_MAX = 16 * 1024 * 1024;
/**
 * A response counts as slow if it takes longer than this time, and also more than twice the best latency. A
 * response that takes more than a third of the call's timeout always counts as slow.
 */
const SLOW_RESPONSE_MS = 500;
/**
 * The upper bound for the estimate of the best latency, which is the latency without load. No network link is
 * assumed to be slower than this, so any excess must come from the load of other clients.
 */
const BEST_LATENCY_MS_MAX = 400;
/** With at most this many calls in flight, this client causes no queueing in the cluster. */
const LIGHT_LOAD_CALLS_MAX = 8;
/**
 * The amount by which each fast response raises the concurrency limit. So the limit grows by a quarter per
 * round trip.
 */
const LIMIT_INCREMENT = 1 / 4;
/** The weight of one response in the moving average of the latency. */
const LATENCY_WEIGHT = 1 / 8;
/**
 * The higher the average latency, the longer a call may wait before it counts as lost. This caps that wait.
 */
const LOSS_DELAY_MS_MAX = 5000;
/** The interval of the probe calls that test whether a stalled cluster responds again. */
const PROBE_INTERVAL_MS = 1000;
const QUEUE_CHECK_INTERVAL_MS = 250;
/**
 * Ended calls are removed from the queues when the queues have grown by at least this many calls since the
 * last removal.
 */
const PRUNE_THRESHOLD = 1024;

/** The adaptive concurrency limiter for one kind of call. Calls beyond the limit are queued. */
export class Lane {
  /**
   * The queue for steps, which are the library's internal calls. The application's calls have a separate
   * queue. The two queues take turns, so that a flood of one kind doesn't starve the other.
   */
  readonly #stepQueue = new Deque<LaneEntry>();
  readonly #applicationQueue = new Deque<LaneEntry>();
  /** The calls in flight, in the order in which they were sent. */
  readonly #inFlight = new Map<LaneCall, InFlightCall>();
  readonly #queuedSteps = new Set<LaneCall>();
  #concurrencyLimit = CONCURRENCY_LIMIT_MAX;
  #bytesInFlight = 0;
  #stepsInFlight = 0;
  /** The two queues take turns. True if it is the step queue's turn. */
  #prefersStepNext = true;
  #lastSequence = 0;
  #lastSentAt = -Infinity;
  #highestRespondedSequence = 0;
  /**
   * The sequence number of the last call that was sent before the limit was reduced. The latency of calls up
   * to this number says nothing about the new limit.
   */
  #lastSequenceBeforeReduction = 0;
  /** When a call was last given up as lost without evidence, to serve as a probe. */
  #lastAbandonedAt = -Infinity;
  #latencyMs: number | undefined;
  #bestLatencyMs = BEST_LATENCY_MS_MAX;
  #isPaused = false;
  #isUnlimited = false;
  #isSending = false;
  #pruneThreshold = PRUNE_THRESHOLD;
  #queueCheckTimer: Timer | undefined;

  constructor(private readonly clock: Clock) {}

  get limit(): number {
    return this.#concurrencyLimit;
  }

  /** The moving average of the response latency. */
  get latencyMs(): number {
    return this.#latencyMs ?? 0;
  }

  /** True after a call was rejected because the cluster has no leader, until there is a leader again. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** The number of steps (the library's internal calls) that are queued or in flight. */
  get steps(): number {
    return this.#queuedSteps.size + this.#stepsInFlight;
  }

  /**
   * Sends a call now, or queues it until the limit allows. Returns true if it was queued. The caller must
   * call `ended` later.
   */
  add(queuedCall: LaneEntry): boolean {
    if (this.#queuedCount === 0 && (this.#hasCapacity || this.#isProbeDue)) {
      this.#send(queuedCall);
      return false;
    }
    (queuedCall.isStep ? this.#stepQueue : this.#applicationQueue).push(queuedCall);
    if (queuedCall.isStep) this.#queuedSteps.add(queuedCall.call);
    if (this.#queuedCount > this.#pruneThreshold) this.#prune();
    this.#scheduleTick();
    return true;
  }

  /** Called when an attempt of a call is over, whether or not it was sent. */
  ended(call: LaneCall, attemptEnd: AttemptEnd): void {
    this.#queuedSteps.delete(call);
    const inFlightCall = this.#inFlight.get(call);
    if (inFlightCall === undefined) return;
    const isLate =
      attemptEnd === "overloaded" ||
      (attemptEnd === "aborted" && this.clock.now() - inFlightCall.sentAt > SLOW_RESPONSE_MS);
    if (attemptEnd === "answered" || isLate) this.#adjustLimit(call, inFlightCall, isLate);
    if (attemptEnd === "answered")
      this.#highestRespondedSequence = Math.max(this.#highestRespondedSequence, inFlightCall.sequence);
    if (attemptEnd === "answered" || attemptEnd === "stale" || attemptEnd === "no-leader")
      this.#isPaused = attemptEnd === "no-leader";
    this.#removeInFlightCall(call, inFlightCall);
    this.#sendWaiting();
  }

  /**
   * Returns whether a step (an internal call) that has waited for `lostAfterMs` should be abandoned now, so
   * that the operation that made the call can retry.
   */
  isLost(call: LaneCall, lostAfterMs: number): boolean {
    const inFlightCall = this.#inFlight.get(call);
    if (inFlightCall === undefined) return this.#isPaused || !this.#queuedSteps.has(call);
    const now = this.clock.now();
    if (now - inFlightCall.sentAt < Math.max(lostAfterMs, Math.min(3 * this.latencyMs, LOSS_DELAY_MS_MAX)))
      return false;
    if (inFlightCall.sequence < this.#highestRespondedSequence) return true;
    if (now - this.#lastAbandonedAt < PROBE_INTERVAL_MS) return false;
    this.#lastAbandonedAt = now;
    // Raise the latency estimate without waiting for a response. Otherwise, if the cluster is merely slow,
    // every call would be abandoned before its response arrives, and the estimate would never rise.
    this.#latencyMs = Math.max(this.latencyMs, (now - inFlightCall.sentAt) / 2);
    return true;
  }

  /** Returns false if the response to a queued call would probably come after the call's timeout. */
  hasTimeFor({ remainingMs, timeoutMs }: LaneCall): boolean {
    return remainingMs >= Math.min(3 * this.latencyMs, timeoutMs / 2);
  }

  /** Called when the cluster has a leader again. */
  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#sendWaiting();
  }

  /**
   * Called after a move to another broker. The calls in flight at the old broker are no load on the new one.
   */
  restart(): void {
    for (const [call, inFlightCall] of this.#inFlight) this.#removeInFlightCall(call, inFlightCall);
    this.#isPaused = false;
    this.#sendWaiting();
  }

  /**
   * Removes the limit, so that all queued and later calls are sent. Called when the client is being closed,
   * because calls made before the close must still be sent.
   */
  open(): void {
    this.#isUnlimited = true;
    this.#sendWaiting();
  }

  get #queuedCount(): number {
    return this.#stepQueue.size + this.#applicationQueue.size;
  }

  get #hasCapacity(): boolean {
    return (
      this.#isUnlimited ||
      (!this.#isPaused &&
        this.#inFlight.size < this.#concurrencyLimit &&
        this.#bytesInFlight < BYTES_IN_FLIGHT_MAX)
    );
  }

  get #isProbeDue(): boolean {
    return this.clock.now() - this.#lastSentAt >= PROBE_INTERVAL_MS;
  }

  #send({ call, bytes, isStep, send }: LaneEntry): void {
    this.#lastSequence += 1;
    this.#lastSentAt = this.clock.now();
    this.#inFlight.set(call, { sequence: this.#lastSequence, sentAt: this.#lastSentAt, bytes, isStep });
    if (isStep) this.#stepsInFlight += 1;
    this.#bytesInFlight += bytes;
    send();
  }

  #removeInFlightCall(call: LaneCall, { bytes, isStep }: InFlightCall): void {
    if (isStep) this.#stepsInFlight -= 1;
    this.#inFlight.delete(call);
    this.#bytesInFlight -= bytes;
  }

  #sendWaiting(): void {
    // Guard against re-entry: a call that can't be sent ends synchronously, which calls this method again.
    if (this.#isSending) return;
    this.#isSending = true;
    while (this.#hasCapacity && this.#sendNext());
    this.#isSending = false;
    if (this.#queuedCount > 0) return;
    this.#queueCheckTimer?.cancel();
    this.#queueCheckTimer = undefined;
  }

  /**
   * Sends the next queued call, and returns whether there was such a call. Calls whose response would come
   * too late are failed instead. Under lasting overload the oldest call is always about to time out, so
   * without this rule no call would succeed.
   */
  #sendNext(): boolean {
    const [preferredQueue, otherQueue] = this.#prefersStepNext
      ? [this.#stepQueue, this.#applicationQueue]
      : [this.#applicationQueue, this.#stepQueue];
    this.#prefersStepNext = !this.#prefersStepNext;
    for (let queuedCall; (queuedCall = preferredQueue.shift() ?? otherQueue.shift()) !== undefined;) {
      const { call } = queuedCall;
      this.#queuedSteps.delete(call);
      if (call.isDone) continue;
      if (this.hasTimeFor(call)) {
        this.#send(queuedCall);
        return true;
      }
      call.expire();
    }
    return false;
  }

  #adjustLimit({ timeoutMs }: LaneCall, { sequence, sentAt }: InFlightCall, isOverloaded: boolean): void {
    const latencyMs = this.clock.now() - sentAt;
    this.#latencyMs =
      this.#latencyMs === undefined
        ? latencyMs
        : this.#latencyMs + (latencyMs - this.#latencyMs) * LATENCY_WEIGHT;
    const inFlightCount = this.#inFlight.size;
    const isLightLoad = inFlightCount <= LIGHT_LOAD_CALLS_MAX;
    // Latency under light load is not caused by this client: the cluster is far away, or has slow disks.
    if (!isOverloaded && (isLightLoad || latencyMs < this.#bestLatencyMs))
      this.#bestLatencyMs = Math.min(latencyMs, BEST_LATENCY_MS_MAX);
    const slowThresholdMs = Math.min(Math.max(SLOW_RESPONSE_MS, 2 * this.#bestLatencyMs), timeoutMs / 3);
    if (!isOverloaded && latencyMs <= slowThresholdMs)
      this.#concurrencyLimit = Math.min(CONCURRENCY_LIMIT_MAX, this.#concurrencyLimit + LIMIT_INCREMENT);
    else if (sequence > this.#lastSequenceBeforeReduction && !isLightLoad) {
      const reductionFactor = isOverloaded ? 0.5 : Math.max(0.5, (0.9 * slowThresholdMs) / latencyMs);
      this.#concurrencyLimit = Math.max(
        CONCURRENCY_LIMIT_MIN,
        Math.min(this.#concurrencyLimit, 2 * inFlightCount) * reductionFactor,
      );
      this.#lastSequenceBeforeReduction = this.#lastSequence;
    } else if (isOverloaded)
      // The cluster may still be working on the timed-out call.
      this.#concurrencyLimit = Math.max(CONCURRENCY_LIMIT_MIN, this.#concurrencyLimit - 1);
  }

  #scheduleTick(): void {
    this.#queueCheckTimer ??= this.clock.setTimer(QUEUE_CHECK_INTERVAL_MS, () => {
      this.#queueCheckTimer = undefined;
      const now = this.clock.now();
      // Stop counting lost calls as in flight. They stay pending until their deadlines, and would otherwise
      // use up the concurrency limit although other gateways still respond.
      for (const [call, inFlightCall] of this.#inFlight) {
        if (
          inFlightCall.sequence > this.#highestRespondedSequence ||
          now - inFlightCall.sentAt < LOST_AFTER_MS_MIN
        )
          break;
        this.#removeInFlightCall(call, inFlightCall);
      }
      if (this.#isProbeDue) this.#sendNext();
      this.#sendWaiting();
      if (this.#queuedCount > 0) this.#scheduleTick();
    });
  }

  /**
   * Removes the calls that have ended while they were queued. In a long outage, nothing else would remove
   * them.
   */
  #prune(): void {
    for (const queue of [this.#stepQueue, this.#applicationQueue])
      for (const entry of queue.drain()) if (!entry.call.isDone) queue.push(entry);
    this.#pruneThreshold = 2 * this.#queuedCount + PRUNE_THRESHOLD;
  }
}
