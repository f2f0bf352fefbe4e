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

/** What a run did, with the minimum that it must have done. A run that does less proves nothing. */
export interface Effort {
  readonly operations: readonly Operation[];
  readonly phases: readonly Phase[];
  readonly durationMsMin: number;
  /** Other counts, such as effects of faults, watch events and expired leases. */
  readonly counts: Readonly<Record<string, { readonly seen: number; readonly min: number }>>;
}

/**
 * Checks that a run did enough: operations before, during and after a fault, effective faults, and its
 * duration.
 *
 * @returns A summary in one line.
 * @throws {NotCheckedError} The run did too little. The message has one line for each shortfall.
 */
export function checkEffort({ operations, phases, durationMsMin, counts }: Effort): string {
  const shortfalls: string[] = [];
  const summary: string[] = [];
  const requireAtLeast = (what: string, actual: number, min: number): void => {
    const line = `${what}: ${Number(actual.toFixed(1))}`;
    summary.push(line);
    // Negated, so that NaN is a shortfall too.
    if (!(actual >= min)) shortfalls.push(`${line}, needed ${min}`);
  };
  const successful = operations.filter(isOk);
  for (const { name, from, to, operationsPerSecondMin } of phases) {
    const count = successful.filter(({ returnedAt }) => returnedAt >= from && returnedAt < to).length;
    requireAtLeast(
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
  requireAtLeast("milliseconds", Math.max(0, last - first), durationMsMin);
  for (const [what, { seen: actual, min }] of Object.entries(counts)) requireAtLeast(what, actual, min);
  if (shortfalls.length > 0) throw new NotCheckedError(["too little happened:", ...shortfalls].join("\n  "));
  return summary.join(", ");
}
