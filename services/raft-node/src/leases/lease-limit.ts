import type { Logger } from "@quorate/telemetry";

export interface LeaseLimitOptions {
  /**
   * How many leases fit into the configured memory limit. Exceeding this number only causes a warning,
   * because the process can survive it.
   */
  readonly advisedLeasesMax: number;
  /** The hard limit: how many leases fit into the memory of the container or machine. */
  readonly max: number;
}

/**
 * Tells gateways to refuse lease grants while the leader holds the maximum number of leases. The state
 * machine can't refuse the grants, because its results must not depend on the memory of a member.
 */
export class LeaseLimit {
  #isFull = false;
  #hasWarned = false;

  constructor(
    private readonly options: LeaseLimitOptions,
    private readonly dependencies: {
      readonly logger: Logger;
      readonly notifyGateways: (isFull: boolean) => void;
    },
  ) {}

  /**
   * Compares the number of leases with the limits; called at each tick of the lessor. Gateways forget a
   * "limit reached" notice that isn't repeated, so a lost notice does no lasting harm.
   */
  check(leaseCount: number): void {
    const { advisedLeasesMax, max } = this.options;
    const { logger, notifyGateways } = this.dependencies;
    const isFull = leaseCount >= max;
    if (this.#isFull || isFull) {
      this.#isFull = isFull;
      notifyGateways(isFull);
    }
    if (leaseCount < advisedLeasesMax / 2) this.#hasWarned = false;
    if (this.#hasWarned || leaseCount < 0.75 * advisedLeasesMax) return;
    this.#hasWarned = true;
    logger.warn(`there are ${leaseCount} leases, and the memory limit has room for ${advisedLeasesMax}`, {
      remedy: "raise the limit of all members, or let keys share leases",
    });
  }
}
