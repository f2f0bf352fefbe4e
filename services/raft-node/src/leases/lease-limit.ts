import type { Logger } from "@quorate/telemetry";

export interface LeaseLimitOptions {
  /**
   * How many leases fit into the memory limit. More are allowed with a warning, because the process survives
   * them.
   */
  readonly advised: number;
  /** How many leases fit into the memory of the container or machine. */
  readonly max: number;
}

/**
 * Tells gateways to refuse grants while the leader holds as many leases as it can. The state machine can't
 * refuse them: its results must not depend on the memory of a member.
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
   * Called at each tick of the lessor. Gateways forget a notice that isn't repeated, so a lost one does no
   * lasting harm.
   */
  check(leases: number): void {
    const { advised, max } = this.options;
    const { logger, notifyGateways } = this.dependencies;
    const isFull = leases >= max;
    if (this.#isFull || isFull) {
      this.#isFull = isFull;
      notifyGateways(isFull);
    }
    if (leases < advised / 2) this.#hasWarned = false;
    if (this.#hasWarned || leases < 0.75 * advised) return;
    this.#hasWarned = true;
    logger.warn(`there are ${leases} leases, and the memory limit has room for ${advised}`, {
      remedy: "raise the limit of all members, or let keys share leases",
    });
  }
}
