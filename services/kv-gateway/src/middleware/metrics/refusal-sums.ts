import { AGGREGATION_PERIOD_MS, type EventRecord } from "@quorate/inspection";
import { quotaLimitText } from "@quorate/protocol";
import type { RequestFailure } from "../../call/request-failure";

/**
 * The maximum number of quotas whose refusals are counted separately in one aggregation period of the event
 * timeline. Refusals by further quotas are counted together.
 */
export const SUMMED_QUOTAS_MAX = 10;
const OTHER_QUOTAS_REASON = "other quotas are exceeded";

/** The number of requests that were refused for one reason in one aggregation period. */
interface RefusalSum {
  /** The wall-clock time of the first refusal. */
  readonly time: number;
  /** The wall-clock time of the latest refusal. */
  until: number;
  count: number;
  /** The value of `count` when it was last reported. */
  reportedCount: number;
}

/**
 * Counts the refused requests for the cluster's event timeline. There is one count for each quota and each
 * period of `AGGREGATION_PERIOD_MS`.
 */
export class RefusalSums {
  #currentPeriodNumber = 0;
  #sumsByReason = new Map<string, RefusalSum>();
  /** The final sums of the previous period. */
  #previousSums: (readonly [reason: string, sum: RefusalSum])[] = [];

  constructor(private readonly wallClock: () => number) {}

  /** Counts a refusal by a quota or for lack of space. Other failures are ignored. */
  add(failure: Pick<RequestFailure, "code" | "quota">): void {
    const exactReason = describeRefusal(failure);
    if (exactReason === undefined) return;
    const now = this.wallClock();
    if (periodOf(now) !== this.#currentPeriodNumber) {
      this.#currentPeriodNumber = periodOf(now);
      this.#previousSums = [...this.#sumsByReason];
      this.#sumsByReason = new Map();
    }
    const reason =
      this.#sumsByReason.has(exactReason) || this.#sumsByReason.size < SUMMED_QUOTAS_MAX
        ? exactReason
        : OTHER_QUOTAS_REASON;
    const sum = this.#sumsByReason.getOrInsert(reason, { time: now, until: now, count: 0, reportedCount: 0 });
    sum.count += 1;
    sum.until = now;
  }

  /**
   * Returns a timeline event for each refusal count that has grown since it was last reported. The same
   * events are returned again until `markReported` is called.
   *
   * @param counterId The key under which an event holds this gateway's count, beside the counts of other
   *   gateways. It differs between gateways and between restarts.
   */
  unreported(counterId: string): { readonly events: EventRecord[]; readonly markReported: () => void } {
    const changedSums = [...this.#previousSums, ...this.#sumsByReason]
      .filter(([, { count, reportedCount }]) => count > reportedCount)
      .map(([reason, sum]) => ({ reason, sum, ...sum }));
    return {
      events: changedSums.map(({ reason, time, until, count }) => ({
        id: `refusals/${periodOf(time)}/${reason}`,
        kind: "quota-refusals",
        text: `a request was refused: ${reason}`,
        time,
        until,
        counts: { [counterId]: count },
      })),
      markReported: () => changedSums.forEach(({ sum, count }) => (sum.reportedCount = count)),
    };
  }
}

function periodOf(time: number): number {
  return Math.floor(time / AGGREGATION_PERIOD_MS);
}

function describeRefusal({ code, quota }: Pick<RequestFailure, "code" | "quota">): string | undefined {
  if (code === "no-space") return "the store is full";
  if (code === "too-much-history") return "its client would fill the store with history";
  if (code !== "quota-exceeded") return undefined;
  const reason = quota === undefined ? OTHER_QUOTAS_REASON : quotaLimitText(quota);
  return reason.length <= 200 ? reason : `${reason.slice(0, 140)}…${reason.slice(-59)}`;
}
