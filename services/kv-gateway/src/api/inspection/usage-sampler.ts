import { EMPTY_BYTES, type Clock, type Timer } from "@quorate/base";
import { parseKeyText, usageTree, type Usage, type UsageRow } from "@quorate/inspection";
import type { InspectionApi } from "./inspection-api";
import { NAMES_MAX } from "../../middleware/metrics/named-totals";
import { PREFIX_BYTES_MAX } from "../../routing/key-prefixes";

const SAMPLE_INTERVAL_MS = 60_000;
/** The delay before the next sample after a failed sample, or while the store is empty. */
const RETRY_MS = 5000;
const USAGE_ENTRIES_MAX = 30;

/**
 * Measures the space usage of the largest prefixes once a minute. The sizes are exported as metrics, and also
 * serve as the baseline from which a later usage request computes growth.
 */
export class UsageSampler {
  /** The largest prefixes in the last sample, with their sizes. */
  rows: readonly UsageRow[] = [];
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    private readonly prefixDepth: number,
    private readonly api: Pick<InspectionApi, "measureUsage">,
    private readonly clock: Clock,
  ) {
    void this.#sample();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  async #sample(): Promise<void> {
    const depthMax = this.prefixDepth;
    const options = { depthMax, entriesMax: USAGE_ENTRIES_MAX, order: "size" } as const;
    // If the measurement fails, the metrics show no sizes, which is better than stale sizes.
    const rows = await usageTree("", options, (prefix) => this.#measure(prefix)).catch(() => []);
    this.rows = rows
      .filter(
        ({ isPrefix, depth, name }) =>
          isPrefix && depth > 0 && depth <= depthMax && name.length <= PREFIX_BYTES_MAX,
      )
      .sort((a, b) => b.bytes - a.bytes)
      .slice(0, NAMES_MAX);
    if (this.#isClosed) return;
    this.#timer = this.clock.setTimer(
      rows.length > 1 ? SAMPLE_INTERVAL_MS : RETRY_MS,
      () => void this.#sample(),
    );
  }

  #measure(prefix: string): Promise<Usage> {
    return new Promise((resolve, reject) =>
      this.api.measureUsage(
        { prefix: parseKeyText(prefix), from: EMPTY_BYTES },
        SAMPLE_INTERVAL_MS,
        (result) => ("code" in result ? reject(result) : resolve(result)),
      ),
    );
  }
}
