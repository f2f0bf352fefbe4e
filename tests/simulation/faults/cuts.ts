import type { FaultPlan } from "../../../libs/transport/testing/network-faults";

/** Injects one-way partitions: either of the messages, or of the broker's knowledge of subscriptions. */
export type CutPlan = Pick<FaultPlan, "cutOneWay" | "mendOneWay">;

export type Direction = readonly [from: string, to: string];

/** Counts overlapping one-way partitions. A direction works again when its last partition ends. */
export class Cuts {
  readonly #counts = new Map<string, number>();

  constructor(private readonly plan: CutPlan) {}

  /** @returns A function that ends these cuts. */
  cut(directions: readonly Direction[]): () => void {
    for (const [from, to] of directions) {
      this.#count(from, to, 1);
      this.plan.cutOneWay(from, to);
    }
    return () => {
      for (const [from, to] of directions)
        if (this.#count(from, to, -1) === 0) this.plan.mendOneWay(from, to);
    };
  }

  #count(from: string, to: string, change: number): number {
    const direction = `${from} ${to}`;
    const count = (this.#counts.get(direction) ?? 0) + change;
    this.#counts.set(direction, count);
    return count;
  }
}

/** All directions between `left` and `right`, both ways. */
export function between(left: readonly string[], right: readonly string[]): Direction[] {
  return left.flatMap((a) => right.flatMap((b) => (a === b ? [] : [[a, b] as const, [b, a] as const])));
}
