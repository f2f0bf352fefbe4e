import type { Clock, Instant } from "@quorate/base";
import type { Subscription, Transport } from "@quorate/transport";
import type { FailureCode } from "../call/request-failure";
import type { LeaderTracker } from "./leader-tracker";

/** Finds out why a request got no response, by etcd's rules (server/etcdserver/v3_server.go). */
export class TimeoutCause {
  /** The time of the last connection to the broker. Infinity while disconnected. */
  #connectedSince: Instant;
  readonly #subscription: Subscription;

  constructor(
    /** The nodes' minimum election timeout, in milliseconds. */
    private readonly electionTimeoutMs: number,
    private readonly tracker: LeaderTracker,
    transport: Transport,
    clock: Clock,
  ) {
    this.#connectedSince = transport.status === "connected" ? -Infinity : Infinity;
    this.#subscription = transport.onStatus((status) => {
      this.#connectedSince = status === "connected" ? clock.now() : Infinity;
    });
  }

  /**
   * Returns "leader failed" if the request started less than two election timeouts before the current leader
   * was elected. Returns "connection lost" if the connection to the broker was down after the request
   * started. Otherwise it is a plain timeout.
   */
  classify(startedAt: Instant): FailureCode {
    const electedAt = this.tracker.lastKnownLeader?.since;
    if (
      electedAt !== undefined &&
      startedAt < electedAt &&
      startedAt > electedAt - 2 * this.electionTimeoutMs
    ) {
      return "timeout-leader-failed";
    }
    return this.#connectedSince > startedAt ? "timeout-connection-lost" : "timeout";
  }

  close(): void {
    this.#subscription.unsubscribe();
  }
}
