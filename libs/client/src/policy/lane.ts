/**
 * Limits how many calls of one kind are in flight.
 *
 * Calls that a cluster can't take yet have to wait somewhere. If they wait in the cluster, they time out there: the work is wasted, and the
 * outcome of each write is unknown. So they wait here, where a timeout is definite and costs the cluster nothing. The limit falls while
 * answers are slow, and rises while they are fast.
 *
 * The lane also tells a lost call from a slow one, as TCP does: a call is lost if a later one has been answered. Without such evidence
 * only one call a second is given up or sent beyond the limit, and its response is the evidence for the others. So a cluster that stalls gets
 * hardly any more requests.
 */
import { Deque, type Clock, type Timer } from "@quorate/base";
import { LOST_MS } from "./retries";

/** What a lane knows of a call. */
export interface LaneCall {
  readonly isDone: boolean;
  readonly timeoutMs: number;
  readonly remainingMs: number;
  /** Ends it as timed out. It has not been sent. */
  expire(): void;
}

export interface LaneEntry {
  readonly call: LaneCall;
  readonly bytes: number;
  /** See `step` in retries.ts. */
  readonly isStep: boolean;
  readonly send: () => void;
}

/** How an attempt has ended. "overloaded": it has timed out, or the cluster has refused it for its load. "aborted": by its signal, which may stand for a deadline. "stale": the gateway knows another leader than the client. */
export type AttemptEnd = "answered" | "overloaded" | "aborted" | "no-leader" | "stale" | "other";

interface Flight {
  readonly number: number;
  readonly sentAt: number;
  readonly bytes: number;
  readonly isStep: boolean;
}

const CALLS_MAX = 2048;
const CALLS_MIN = 128;
const BYTES_MAX = 16 * 1024 * 1024;
/** Answers count as slow above this time, and above twice the best time. A third of the call's timeout is slow in any case. */
const SLOW_MS = 500;
/** No link is slower. A longer time comes from the load of other clients. */
const BEST_MS_MAX = 400;
/** So few calls in flight cause no queue. */
const LIGHT_CALLS = 8;
/** The limit rises by a quarter for each round of responses. */
const GROWTH = 1 / 4;
/** The weight of one answer in the average latency. */
const LATENCY_WEIGHT = 1 / 8;
const PATIENCE_MS_MAX = 5000;
/** The interval of the calls that find out whether a stalled lane works again. */
const TRIAL_MS = 1000;
const TICK_MS = 250;
const PRUNE_ABOVE = 1024;

export class Lane {
  /** Steps and other calls take turns, so that a flood of one kind doesn't starve the other. */
  readonly #steps = new Deque<LaneEntry>();
  readonly #others = new Deque<LaneEntry>();
  /** In the order in which they were sent. */
  readonly #flights = new Map<LaneCall, Flight>();
  readonly #waitingSteps = new Set<LaneCall>();
  #limit = CALLS_MAX;
  #bytes = 0;
  #stepsInFlight = 0;
  #isTurnOfSteps = true;
  #sent = 0;
  #sentAt = -Infinity;
  #newestAnswered = 0;
  /** Calls up to this number were sent before the limit fell. Their latency says nothing about the new limit. */
  #reducedAfter = 0;
  #gaveUpAt = -Infinity;
  #latencyMs: number | undefined;
  #bestMs = BEST_MS_MAX;
  #isPaused = false;
  #isOpen = false;
  #isSending = false;
  #pruneAbove = PRUNE_ABOVE;
  #timer: Timer | undefined;

  constructor(private readonly clock: Clock) {}

  get limit(): number {
    return this.#limit;
  }

  /** The average time of recent answers. */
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

  /** Sends a call now, or when it is its turn. Returns true if it has to wait. `ended` must follow. */
  add(entry: LaneEntry): boolean {
    if (this.#waiting === 0 && (this.#hasRoom || this.#isTrialDue)) {
      this.#send(entry);
      return false;
    }
    (entry.isStep ? this.#steps : this.#others).push(entry);
    if (entry.isStep) this.#waitingSteps.add(entry.call);
    if (this.#waiting > this.#pruneAbove) this.#prune();
    this.#tickLater();
    return true;
  }

  /** Called when an attempt of a call is over, whether or not it was sent. */
  ended(call: LaneCall, end: AttemptEnd): void {
    this.#waitingSteps.delete(call);
    const flight = this.#flights.get(call);
    if (flight === undefined) return;
    const isLate = end === "overloaded" || (end === "aborted" && this.clock.now() - flight.sentAt > SLOW_MS);
    if (end === "answered" || isLate) this.#adapt(call, flight, isLate);
    if (end === "answered") this.#newestAnswered = Math.max(this.#newestAnswered, flight.number);
    if (end === "answered" || end === "stale" || end === "no-leader") this.#isPaused = end === "no-leader";
    this.#forget(call, flight);
    this.#sendWaiting();
  }

  /** Says whether a step that has waited for `lostAfterMs` should be given up now, so that its operation tries again. */
  isLost(call: LaneCall, lostAfterMs: number): boolean {
    const flight = this.#flights.get(call);
    if (flight === undefined) return this.#isPaused || !this.#waitingSteps.has(call);
    const now = this.clock.now();
    if (now - flight.sentAt < Math.max(lostAfterMs, Math.min(3 * this.latencyMs, PATIENCE_MS_MAX)))
      return false;
    if (flight.number < this.#newestAnswered) return true;
    if (now - this.#gaveUpAt < TRIAL_MS) return false;
    this.#gaveUpAt = now;
    // If the cluster is only slow, no response would ever come in time to tell the lane so.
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

  /** Called after a move. The calls that are in flight at the former broker are no load on the new one. */
  restart(): void {
    for (const [call, flight] of this.#flights) this.#forget(call, flight);
    this.#isPaused = false;
    this.#sendWaiting();
  }

  /** Sends all calls that wait, and all later ones. The client is being closed, and they were made before. */
  open(): void {
    this.#isOpen = true;
    this.#sendWaiting();
  }

  get #waiting(): number {
    return this.#steps.size + this.#others.size;
  }

  get #hasRoom(): boolean {
    return this.#isOpen || (!this.#isPaused && this.#flights.size < this.#limit && this.#bytes < BYTES_MAX);
  }

  get #isTrialDue(): boolean {
    return this.clock.now() - this.#sentAt >= TRIAL_MS;
  }

  #send({ call, bytes, isStep, send }: LaneEntry): void {
    this.#sent += 1;
    this.#sentAt = this.clock.now();
    this.#flights.set(call, { number: this.#sent, sentAt: this.#sentAt, bytes, isStep });
    if (isStep) this.#stepsInFlight += 1;
    this.#bytes += bytes;
    send();
  }

  #forget(call: LaneCall, { bytes, isStep }: Flight): void {
    if (isStep) this.#stepsInFlight -= 1;
    this.#flights.delete(call);
    this.#bytes -= bytes;
  }

  #sendWaiting(): void {
    // A call that can't be sent ends at once, and would begin this loop again.
    if (this.#isSending) return;
    this.#isSending = true;
    while (this.#hasRoom && this.#sendNext());
    this.#isSending = false;
    if (this.#waiting > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /**
   * Ends the calls whose response would come too late. Under lasting overload the oldest call is always about to time out, so without this
   * rule none would succeed.
   */
  #sendNext(): boolean {
    const [first, second] = this.#isTurnOfSteps ? [this.#steps, this.#others] : [this.#others, this.#steps];
    this.#isTurnOfSteps = !this.#isTurnOfSteps;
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

  #adapt({ timeoutMs }: LaneCall, { number, sentAt }: Flight, isOverloaded: boolean): void {
    const ms = this.clock.now() - sentAt;
    this.#latencyMs =
      this.#latencyMs === undefined ? ms : this.#latencyMs + (ms - this.#latencyMs) * LATENCY_WEIGHT;
    const inFlight = this.#flights.size;
    const isLight = inFlight <= LIGHT_CALLS;
    // What is slow with so few calls isn't slow because of them: the cluster is far away, or has slow disks.
    if (!isOverloaded && (isLight || ms < this.#bestMs)) this.#bestMs = Math.min(ms, BEST_MS_MAX);
    const slowMs = Math.min(Math.max(SLOW_MS, 2 * this.#bestMs), timeoutMs / 3);
    if (!isOverloaded && ms <= slowMs) this.#limit = Math.min(CALLS_MAX, this.#limit + GROWTH);
    else if (number > this.#reducedAfter && !isLight) {
      const factor = isOverloaded ? 0.5 : Math.max(0.5, (0.9 * slowMs) / ms);
      this.#limit = Math.max(CALLS_MIN, Math.min(this.#limit, 2 * inFlight) * factor);
      this.#reducedAfter = this.#sent;
    } else if (isOverloaded) this.#limit = Math.max(CALLS_MIN, this.#limit - 1); // the cluster may still work on it
  }

  #tickLater(): void {
    this.#timer ??= this.clock.setTimer(TICK_MS, () => {
      this.#timer = undefined;
      const now = this.clock.now();
      // Lost calls wait for their deadlines, but must not keep others from the gateways that work.
      for (const [call, flight] of this.#flights) {
        if (flight.number > this.#newestAnswered || now - flight.sentAt < LOST_MS) break;
        this.#forget(call, flight);
      }
      if (this.#isTrialDue) this.#sendNext();
      this.#sendWaiting();
      if (this.#waiting > 0) this.#tickLater();
    });
  }

  /** Drops the calls that have ended while they waited. In a long outage, nothing else would. */
  #prune(): void {
    for (const queue of [this.#steps, this.#others])
      for (const entry of queue.drain()) if (!entry.call.isDone) queue.push(entry);
    this.#pruneAbove = 2 * this.#waiting + PRUNE_ABOVE;
  }
}
