import type { Clock, Instant } from "@quorate/base";
import type { Subscription, Transport } from "@quorate/transport";
import type { DeliveryFailureCode } from "../call/request-failure";
import type { LeaderTracker } from "./leader-tracker";

export interface TimeoutCauseOptions {
  /** The nodes' minimum election timeout, in milliseconds. */
  readonly electionTimeoutMs: number;
}

export interface TimeoutCauseDependencies {
  readonly tracker: LeaderTracker;
  readonly transport: Transport;
  readonly clock: Clock;
}

/** Finds out why a request got no response, by etcd's rules (server/etcdserver/v3_server.go). */
export class TimeoutCause {
  /** The time of the last connection to the broker. Infinity while disconnected. */
  #connectedSince: Instant;
  readonly #subscription: Subscription;

  constructor(
    private readonly options: TimeoutCauseOptions,
    private readonly dependencies: TimeoutCauseDependencies,
  ) {
    const { transport, clock } = dependencies;
    this.#connectedSince = transport.status === "connected" ? -Infinity : Infinity;
    this.#subscription = transport.onStatus((status) => {
      this.#connectedSince = status === "connected" ? clock.now() : Infinity;
    });
  }

  /**
   * Returns "leader failed" if the request started less than two election timeouts before the current leader was elected. Returns
   * "connection lost" if the connection to the broker was down after the request started. Otherwise it is a plain timeout.
   */
  of(startedAt: Instant): DeliveryFailureCode {
    const elected = this.dependencies.tracker.newest?.since;
    if (
      elected !== undefined &&
      startedAt < elected &&
      startedAt > elected - 2 * this.options.electionTimeoutMs
    ) {
      return "timeout-leader-failed";
    }
    return this.#connectedSince > startedAt ? "timeout-connection-lost" : "timeout";
  }

  close(): void {
    this.#subscription.unsubscribe();
  }
}
