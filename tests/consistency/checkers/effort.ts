import { isOk, type Operation } from "./history";
import { NotCheckedError } from "./violation";

/** A period of a run. Times are in milliseconds of the history's clock. */
export interface Phase {
  readonly name: string;
  readonly from: number;
  readonly to: number;
  /** The minimum average number of successful operations per second. */
  readonly operationsPerSecondMin: number;
}

/** The minimum requirements for a run. A run that does less proves nothing. */
export interface Effort {
  readonly operations: readonly Operation[];
  readonly phases: readonly Phase[];
  readonly durationMsMin: number;
  /** Other counts, such as effects of faults, watch events and expired leases. */
  readonly counts: Readonly<Record<string, { readonly seen: number; readonly min: number }>>;
}

/**
 * Checks that a run did enough: operations before, during and after a fault, effective faults, and its duration.
 *
 * @returns A summary in one line.
 * @throws {NotCheckedError} The run did too little. The message has one line for each shortfall.
 */
export function checkEffort({ operations, phases, durationMsMin, counts }: Effort): string {
  const missing: string[] = [];
  const seen: string[] = [];
  const note = (what: string, found: number, min: number): void => {
    const line = `${what}: ${Number(found.toFixed(1))}`;
    seen.push(line);
    // Also true for NaN.
    if (!(found >= min)) missing.push(`${line}, needed ${min}`);
  };
  const answered = operations.filter(isOk);
  for (const { name, from, to, operationsPerSecondMin } of phases) {
    const count = answered.filter(({ returnedAt }) => returnedAt >= from && returnedAt < to).length;
    note(
      `operations per second ${name}`,
      to > from ? (count * 1000) / (to - from) : 0,
      operationsPerSecondMin,
    );
  }
  const times = operations.flatMap(({ calledAt, returnedAt }) =>
    returnedAt === Infinity ? [calledAt] : [calledAt, returnedAt],
  );
  const [first, last] = times.reduce<readonly [number, number]>(
    ([low, high], time) => [Math.min(low, time), Math.max(high, time)] as const,
    [Infinity, -Infinity],
  );
  note("milliseconds", Math.max(0, last - first), durationMsMin);
  for (const [what, { seen: found, min }] of Object.entries(counts)) note(what, found, min);
  if (missing.length > 0) throw new NotCheckedError(["too little happened:", ...missing].join("\n  "));
  return seen.join(", ");
}
