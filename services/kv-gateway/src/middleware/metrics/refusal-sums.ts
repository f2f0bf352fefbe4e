import { AGGREGATION_PERIOD_MS, type EventRecord } from "@quorate/inspection";
import { quotaLimitText } from "@quorate/protocol";
import type { RequestFailure } from "../../call/request-failure";

/** How many quotas get a sum of their own in one period. Further quotas share one sum. */
export const SUMMED_QUOTAS_MAX = 10;
const OTHER_QUOTAS_REASON = "other quotas are exceeded";

interface Sum {
  readonly time: number;
  until: number;
  count: number;
  reportedCount: number;
}

/** Sums up the refusals by each quota, for the timeline. */
export class RefusalSums {
  #period = 0;
  #sums = new Map<string, Sum>();
  /** The final sums of the previous period. */
  #previousSums: (readonly [reason: string, sum: Sum])[] = [];

  constructor(private readonly wallClock: () => number) {}

  /** Counts a refusal by a quota or for lack of space. Other failures are ignored. */
  add(failure: Pick<RequestFailure, "code" | "quota">): void {
    const exactReason = describeRefusal(failure);
    if (exactReason === undefined) return;
    const now = this.wallClock();
    if (periodOf(now) !== this.#period) {
      this.#period = periodOf(now);
      this.#previousSums = [...this.#sums];
      this.#sums = new Map();
    }
    const reason =
      this.#sums.has(exactReason) || this.#sums.size < SUMMED_QUOTAS_MAX ? exactReason : OTHER_QUOTAS_REASON;
    const sum = this.#sums.getOrInsert(reason, { time: now, until: now, count: 0, reportedCount: 0 });
    sum.count += 1;
    sum.until = now;
  }

  /**
   * Returns the sums that have grown, as timeline events. They are returned again until `markReported` is
   * called.
   *
   * @param counterId Differs between gateways, and between their starts.
   */
  unreported(counterId: string): { readonly events: EventRecord[]; readonly markReported: () => void } {
    const grown = [...this.#previousSums, ...this.#sums]
      .filter(([, { count, reportedCount: toldCount }]) => count > toldCount)
      .map(([reason, sum]) => ({ reason, sum, ...sum }));
    return {
      events: grown.map(({ reason, time, until, count }) => ({
        id: `refusals/${periodOf(time)}/${reason}`,
        kind: "quota-refusals",
        text: `a request was refused: ${reason}`,
        time,
        until,
        counts: { [counterId]: count },
      })),
      markReported: () => grown.forEach(({ sum, count }) => (sum.reportedCount = count)),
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
