import { invariant } from "@quorate/base";

/**
 * Faults for messages from one client to another. Probabilities are from 0 to 1, per message and receiver.
 */
export interface NetworkFaults {
  /**
   * The range of the delay in milliseconds, with a uniform distribution. Messages keep their order unless
   * they are reordered.
   */
  readonly delayMs: { readonly min: number; readonly max: number };
  readonly lossChance: number;
  readonly duplicateChance: number;
  /**
   * The probability that a message is reordered: it leaves its ordered queue and arrives up to `reorderMs`
   * later.
   */
  readonly reorderChance: number;
  readonly reorderMs: number;
  /**
   * Milliseconds until a new subscription is known to senders, as between two brokers. Earlier messages miss
   * it. This starts again with each reconnect.
   */
  readonly interestLagMs: number;
  /**
   * The probability that messages which have already reached the broker are delivered although their
   * connection broke. It is decided once for each broken connection. A message reaches the broker after half
   * of its delay.
   */
  readonly outliveChance: number;
  /** The probability that a direct connection ends in place of carrying a message. */
  readonly breakChance: number;
}

export const NO_FAULTS: NetworkFaults = {
  delayMs: { min: 0, max: 0 },
  lossChance: 0,
  duplicateChance: 0,
  reorderChance: 0,
  reorderMs: 20,
  interestLagMs: 0,
  outliveChance: 0,
  breakChance: 0,
};

/**
 * The faults between each pair of clients. Clients are identified by name, and several connections (such as
 * those of a node) may share one.
 */
export class FaultPlan {
  readonly #initial: NetworkFaults;
  #everywhere: NetworkFaults;
  readonly #between = new Map<string, Partial<NetworkFaults>>();
  readonly #cuts = new Set<string>();
  readonly #hidden = new Set<string>();
  readonly #clogs = new Map<string, number>();

  constructor(initial: Partial<NetworkFaults> = {}) {
    this.#initial = validated({ ...NO_FAULTS, ...initial });
    this.#everywhere = this.#initial;
  }

  /** Changes the faults for all pairs without their own settings. */
  setEverywhere(faults: Partial<NetworkFaults>): void {
    this.#everywhere = validated({ ...this.#everywhere, ...faults });
  }

  /** Changes the faults in one direction. Missing fields follow `setEverywhere`. */
  setOneWay(from: string, to: string, faults: Partial<NetworkFaults>): void {
    validated({ ...NO_FAULTS, ...faults });
    this.#between.set(direction(from, to), { ...this.#between.get(direction(from, to)), ...faults });
  }

  /** The faults for all pairs without their own settings. */
  get everywhere(): NetworkFaults {
    return this.#everywhere;
  }

  /**
   * Delays messages in this direction until `untilMs` and then delivers them in order, like a stuck
   * connection.
   */
  clogOneWay(from: string, to: string, untilMs: number): void {
    this.#clogs.set(direction(from, to), Math.max(untilMs, this.clogUntil(from, to)));
  }

  /** In milliseconds on the network's clock; 0 if the direction was never clogged. */
  clogUntil(from: string, to: string): number {
    return this.#clogs.size === 0 ? 0 : (this.#clogs.get(direction(from, to)) ?? 0);
  }

  /** Loses all messages in this direction, including those in transit. */
  cutOneWay(from: string, to: string): void {
    this.#cuts.add(direction(from, to));
  }

  cut(a: string, b: string): void {
    this.cutOneWay(a, b);
    this.cutOneWay(b, a);
  }

  mendOneWay(from: string, to: string): void {
    this.#cuts.delete(direction(from, to));
  }

  mend(a: string, b: string): void {
    this.mendOneWay(a, b);
    this.mendOneWay(b, a);
  }

  /** Makes the broker of `from` forget the subscriptions of `to`, like a broken route between brokers. */
  hideOneWay(from: string, to: string): void {
    this.#hidden.add(direction(from, to));
  }

  showOneWay(from: string, to: string): void {
    this.#hidden.delete(direction(from, to));
  }

  isHidden(from: string, to: string): boolean {
    return this.#hidden.size > 0 && this.#hidden.has(direction(from, to));
  }

  /**
   * Restores the initial faults, removes cuts and clogs, and shows hidden subscriptions again. Delayed
   * messages keep their delay.
   */
  clear(): void {
    this.#everywhere = this.#initial;
    this.#between.clear();
    this.#cuts.clear();
    this.#hidden.clear();
    this.#clogs.clear();
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(direction(from, to));
  }

  faultsOf(from: string, to: string): NetworkFaults {
    const own = this.#between.size > 0 ? this.#between.get(direction(from, to)) : undefined;
    return own === undefined ? this.#everywhere : { ...this.#everywhere, ...own };
  }
}

function validated(faults: NetworkFaults): NetworkFaults {
  const { delayMs } = faults;
  invariant(delayMs.min >= 0 && delayMs.max >= delayMs.min, "a delay is a range of times to come", {
    delayMs,
  });
  return faults;
}

function direction(from: string, to: string): string {
  return `${from}\u0000${to}`;
}
