/**
 * An adaptive concurrency limiter for one kind of call.
 *
 * Calls that a cluster can't take yet have to wait somewhere. If they wait in the cluster, they time out
 * there: the work is wasted, and the outcome of each write is unknown. So they wait here, where a timeout is
 * definite and costs the cluster nothing. The limit falls while responses are slow, and rises while they are
 * fast.
 *
 * The limiter also tells a lost call from a slow one, as TCP does: a call is lost if a later one has received
 * its response. Without such evidence only one call a second is abandoned or sent beyond the limit, as a
 * probe whose response is the evidence for the others. So a cluster that stalls gets hardly any more
 * requests.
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
  readonly bytes: number;
  /** True for a call that the library makes within a larger operation. See `stepOptions` in retries.ts. */
  readonly isStep: boolean;
  readonly send: () => void;
}

/**
 * How an attempt has ended. "overloaded": it has timed out, or the cluster has refused it for its load.
 * "aborted": by its signal, which may stand for a deadline. "stale": the gateway knows another leader than
 * the client.
 */
export type AttemptEnd = "answered" | "overloaded" | "aborted" | "no-leader" | "stale" | "other";

interface InFlightCall {
  readonly sequence: number;
  readonly sentAt: number;
  readonly bytes: number;
  readonly isStep: boolean;
}

const CALLS_MAX = 2048;
const CALLS_MIN = 128;
const BYTES_MAX = 16 * 1024 * 1024;
/**
 * A response counts as slow above this time, if it also takes more than twice the best latency. More than a
 * third of the call's timeout is slow in any case.
 */
const SLOW_MS = 500;
/**
 * The upper bound of the best latency. No network link is slower, so a longer time comes from the load of
 * other clients.
 */
const BEST_MS_MAX = 400;
/** With at most this many calls in flight, this client causes no queueing in the cluster. */
const LIGHT_LOAD_CALLS_MAX = 8;
/** The limit rises by a quarter for each round of responses. */
const LIMIT_INCREMENT = 1 / 4;
/** The weight of one answer in the average latency. */
const LATENCY_WEIGHT = 1 / 8;
/** The upper bound on how long high latency can postpone declaring a call lost. */
const LOSS_DELAY_MS_MAX = 5000;
/** The interval of the probe calls that test whether a stalled cluster responds again. */
const PROBE_INTERVAL_MS = 1000;
const TICK_MS = 250;
const PRUNE_THRESHOLD = 1024;

/** The adaptive concurrency limiter for one kind of call. Calls beyond the limit are queued. */
export class Lane {
  /**
   * The library's internal steps and the application's calls have separate queues that alternate, so that a
   * flood of one kind doesn't starve the other.
   */
  readonly #stepQueue = new Deque<LaneEntry>();
  readonly #applicationQueue = new Deque<LaneEntry>();
  /** The calls in flight, in the order in which they were sent. */
  readonly #inFlight = new Map<LaneCall, InFlightCall>();
  readonly #waitingSteps = new Set<LaneCall>();
  #limit = CALLS_MAX;
  #bytesInFlight = 0;
  #stepsInFlight = 0;
  #prefersStepNext = true;
  #lastSequence = 0;
  #lastSentAt = -Infinity;
  #highestRespondedSequence = 0;
  /**
   * Calls up to this number were sent before the limit fell. Their latency says nothing about the new limit.
   */
  #reducedAfter = 0;
  #lastAbandonedAt = -Infinity;
  #latencyMs: number | undefined;
  #bestLatencyMs = BEST_MS_MAX;
  #isPaused = false;
  #isUnlimited = false;
  #isSending = false;
  #pruneThreshold = PRUNE_THRESHOLD;
  #timer: Timer | undefined;

  constructor(private readonly clock: Clock) {}

  get limit(): number {
    return this.#limit;
  }

  /** The moving average of the response latency. */
  get latencyMs(): number {
    return this.#latencyMs ?? 0;
  }

  /** True from a refusal for lack of a leader until there is one again. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** The steps that wait or are in flight. */
  get steps(): number {
    return this.#waitingSteps.size + this.#stepsInFlight;
  }

  /**
   * Sends a call now, or queues it until the limit allows. Returns true if it was queued. The caller must
   * call `ended` later.
   */
  add(entry: LaneEntry): boolean {
    if (this.#queuedCount === 0 && (this.#hasCapacity || this.#isProbeDue)) {
      this.#send(entry);
      return false;
    }
    (entry.isStep ? this.#stepQueue : this.#applicationQueue).push(entry);
    if (entry.isStep) this.#waitingSteps.add(entry.call);
    if (this.#queuedCount > this.#pruneThreshold) this.#prune();
    this.#scheduleTick();
    return true;
  }

  /** Called when an attempt of a call is over, whether or not it was sent. */
  ended(call: LaneCall, end: AttemptEnd): void {
    this.#waitingSteps.delete(call);
    const flight = this.#inFlight.get(call);
    if (flight === undefined) return;
    const isLate = end === "overloaded" || (end === "aborted" && this.clock.now() - flight.sentAt > SLOW_MS);
    if (end === "answered" || isLate) this.#adjustLimit(call, flight, isLate);
    if (end === "answered")
      this.#highestRespondedSequence = Math.max(this.#highestRespondedSequence, flight.sequence);
    if (end === "answered" || end === "stale" || end === "no-leader") this.#isPaused = end === "no-leader";
    this.#forget(call, flight);
    this.#sendWaiting();
  }

  /**
   * Says whether a step that has waited for `lostAfterMs` should be given up now, so that its operation tries
   * again.
   */
  isLost(call: LaneCall, lostAfterMs: number): boolean {
    const flight = this.#inFlight.get(call);
    if (flight === undefined) return this.#isPaused || !this.#waitingSteps.has(call);
    const now = this.clock.now();
    if (now - flight.sentAt < Math.max(lostAfterMs, Math.min(3 * this.latencyMs, LOSS_DELAY_MS_MAX)))
      return false;
    if (flight.sequence < this.#highestRespondedSequence) return true;
    if (now - this.#lastAbandonedAt < PROBE_INTERVAL_MS) return false;
    this.#lastAbandonedAt = now;
    // Raise the latency estimate now. If the cluster is only slow, every call would be abandoned before its
    // response could show that.
    this.#latencyMs = Math.max(this.latencyMs, (now - flight.sentAt) / 2);
    return true;
  }

  /** False if the response to a call that has waited would probably come too late. */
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
    for (const [call, flight] of this.#inFlight) this.#forget(call, flight);
    this.#isPaused = false;
    this.#sendWaiting();
  }

  /** Sends all calls that wait, and all later ones. The client is being closed, and they were made before. */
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
      (!this.#isPaused && this.#inFlight.size < this.#limit && this.#bytesInFlight < BYTES_MAX)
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

  #forget(call: LaneCall, { bytes, isStep }: InFlightCall): void {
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
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /**
   * Sends the next queued call, and returns whether there was one. Calls whose response would come too late
   * are failed instead. Under lasting overload the oldest call is always about to time out, so without this
   * rule none would succeed.
   */
  #sendNext(): boolean {
    const [first, second] = this.#prefersStepNext
      ? [this.#stepQueue, this.#applicationQueue]
      : [this.#applicationQueue, this.#stepQueue];
    this.#prefersStepNext = !this.#prefersStepNext;
    for (let entry; (entry = first.shift() ?? second.shift()) !== undefined;) {
      const { call } = entry;
      this.#waitingSteps.delete(call);
      if (call.isDone) continue;
      if (this.hasTimeFor(call)) {
        this.#send(entry);
        return true;
      }
      call.expire();
    }
    return false;
  }

  #adjustLimit(
    { timeoutMs }: LaneCall,
    { sequence: number, sentAt }: InFlightCall,
    isOverloaded: boolean,
  ): void {
    const latencyMs = this.clock.now() - sentAt;
    this.#latencyMs =
      this.#latencyMs === undefined
        ? latencyMs
        : this.#latencyMs + (latencyMs - this.#latencyMs) * LATENCY_WEIGHT;
    const inFlight = this.#inFlight.size;
    const isLightLoad = inFlight <= LIGHT_LOAD_CALLS_MAX;
    // Latency under light load is not caused by this client: the cluster is far away, or has slow disks.
    if (!isOverloaded && (isLightLoad || latencyMs < this.#bestLatencyMs))
      this.#bestLatencyMs = Math.min(latencyMs, BEST_MS_MAX);
    const slowMs = Math.min(Math.max(SLOW_MS, 2 * this.#bestLatencyMs), timeoutMs / 3);
    if (!isOverloaded && latencyMs <= slowMs)
      this.#limit = Math.min(CALLS_MAX, this.#limit + LIMIT_INCREMENT);
    else if (number > this.#reducedAfter && !isLightLoad) {
      const factor = isOverloaded ? 0.5 : Math.max(0.5, (0.9 * slowMs) / latencyMs);
      this.#limit = Math.max(CALLS_MIN, Math.min(this.#limit, 2 * inFlight) * factor);
      this.#reducedAfter = this.#lastSequence;
    } else if (isOverloaded) this.#limit = Math.max(CALLS_MIN, this.#limit - 1); // the cluster may still work on it
  }

  #scheduleTick(): void {
    this.#timer ??= this.clock.setTimer(TICK_MS, () => {
      this.#timer = undefined;
      const now = this.clock.now();
      // Lost calls stay pending until their deadlines, but must not use up the limit while other gateways
      // work.
      for (const [call, flight] of this.#inFlight) {
        if (flight.sequence > this.#highestRespondedSequence || now - flight.sentAt < LOST_AFTER_MS_MIN)
          break;
        this.#forget(call, flight);
      }
      if (this.#isProbeDue) this.#sendNext();
      this.#sendWaiting();
      if (this.#queuedCount > 0) this.#scheduleTick();
    });
  }

  /** Drops the calls that have ended while they waited. In a long outage, nothing else would. */
  #prune(): void {
    for (const queue of [this.#stepQueue, this.#applicationQueue])
      for (const entry of queue.drain()) if (!entry.call.isDone) queue.push(entry);
    this.#pruneThreshold = 2 * this.#queuedCount + PRUNE_THRESHOLD;
  }
}
