/**
 * The one place that decides where a client connects, how much it has in flight, and when it tries again.
 *
 * | question                           | answer                                                     |
 * | ---------------------------------- | ---------------------------------------------------------- |
 * | which broker                       | broker-choice.ts, carried out by moving-transport.ts       |
 * | which gateway or fan-out           | `InstanceChoice` of the transport                          |
 * | how many calls, and which are lost | lane.ts                                                    |
 * | how many transactions              | admission.ts                                               |
 * | how many requests of watches       | request-throttle.ts                                        |
 * | how long until the next attempt    | retries.ts                                                 |
 *
 * It has no I/O of its own, so the simulation runs it unchanged.
 */
import type { Clock } from "@quorate/base";
import { Admission } from "./admission";
import type { BrokerChoice, HealthCheck } from "./broker-choice";
import { Lane, type AttemptEnd, type LaneCall } from "./lane";
import { RequestThrottle } from "./request-throttle";

/**
 * What a call waits for in the cluster. "itself" means that the call is slow because of its own work, such as
 * reading a large range.
 */
export type WaitsFor = "one member" | "read index" | "log" | "itself";

/**
 * Separate throttles for opening streams and for heartbeats, so that a flood of new watches doesn't delay the
 * heartbeats of working ones.
 */
export type WatchThrottles = Readonly<Record<"open" | "heartbeat", RequestThrottle>>;

/** How the policy treats a call. */
export interface CallKind {
  /**
   * What the call waits for in the cluster, which selects its concurrency limiter. If omitted, no limiter
   * applies and the call never queues. That suits a lease renewal or an operator's request.
   */
  readonly waitsFor?: WaitsFor | undefined;
  readonly needsLeader?: boolean | undefined;
}

/** The part of a {@link BrokerChoice} that the policy uses. */
export type LeaderSearch = Pick<BrokerChoice, "health" | "expectLeader" | "served" | "doubt">;

export interface CallPolicyOptions {
  readonly healthCheck: HealthCheck;
  readonly pendingCallsMax: number;
}

/**
 * The maximum time for which a watch heartbeat is throttled when a fan-out can't keep up. A fan-out closes a
 * stream after 6 s without a heartbeat.
 */
const HEARTBEAT_WAIT_MS_MAX = 3000;

export function newWatchThrottles(clock: Clock): WatchThrottles {
  return { open: new RequestThrottle(clock), heartbeat: new RequestThrottle(clock, HEARTBEAT_WAIT_MS_MAX) };
}

export class CallPolicy {
  readonly admission: Admission;
  readonly watchThrottles: WatchThrottles;
  /**
   * One concurrency limiter per kind of call, so that reads continue while writes stall, and serializable
   * reads continue without a quorum.
   */
  readonly #limiters: Readonly<Record<Exclude<WaitsFor, "itself">, Lane>>;

  /**
   * @param choice Moves the client to a better broker. `undefined` if the client can't choose its broker, or
   *   must stay with its current broker.
   */
  constructor(
    options: CallPolicyOptions,
    private readonly choice: LeaderSearch | undefined,
    clock: Clock,
  ) {
    const writes = new Lane(clock);
    const reads = new Lane(clock);
    this.#limiters = { log: writes, "read index": reads, "one member": new Lane(clock) };
    this.admission = new Admission(options.pendingCallsMax, { writes, reads }, clock);
    this.watchThrottles = newWatchThrottles(clock);
    if (choice !== undefined)
      choice.health = {
        check: options.healthCheck,
        served: () => writes.resume(),
        moved: () => Object.values(this.#limiters).forEach((limiter) => limiter.restart()),
      };
  }

  limiterFor({ waitsFor }: CallKind): Lane | undefined {
    return waitsFor === undefined || waitsFor === "itself" ? undefined : this.#limiters[waitsFor];
  }

  /**
   * Returns whether a gateway without a leader should reject the call at once. The call then waits in the
   * client, and can still go to another broker.
   */
  waitsForLeaderInClient({ waitsFor }: CallKind): boolean {
    return waitsFor === "log" && this.choice !== undefined;
  }

  attemptBegins({ needsLeader }: CallKind): void {
    if (needsLeader === true) this.choice?.expectLeader();
  }

  attemptEnded(call: LaneCall, callKind: CallKind, attemptEnd: AttemptEnd): void {
    this.limiterFor(callKind)?.ended(call, attemptEnd);
    if (attemptEnd === "no-leader") this.choice?.doubt();
    else if (attemptEnd === "answered" && callKind.needsLeader === true) this.choice?.served();
  }

  /** Called when a watch finds no fan-out that serves it. */
  readonly watchUnserved = (): void => this.choice?.doubt();

  /** Removes all limits, so that queued calls are sent. Called when the client is being closed. */
  removeLimits(): void {
    this.admission.open();
    for (const limiter of Object.values(this.#limiters)) limiter.open();
  }
}
