import { EMPTY_BYTES, type Clock, type Timer } from "@quorate/base";
import { parseKeyText, usageTree, type Usage, type UsageRow } from "@quorate/inspection";
import type { InspectionApi } from "./inspection-api";
import { NAMES_MAX } from "../../middleware/metrics/named-totals";
import { PREFIX_BYTES_MAX } from "../../routing/key-prefixes";

const INTERVAL_MS = 60_000;
/** The wait after a failure, and while the store is empty. */
const RETRY_MS = 5000;
const ENTRIES_MAX = 30;

/**
 * Measures the largest prefixes once a minute. The metrics show the result, and growth is known when somebody
 * asks.
 */
export class UsageSampler {
  /** The prefixes of the last sample. */
  rows: readonly UsageRow[] = [];
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(
    private readonly prefixDepth: number,
    private readonly api: Pick<InspectionApi, "measure">,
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
    const options = { depthMax, entriesMax: ENTRIES_MAX, order: "size" } as const;
    // Without a response the metrics have no sizes, which is better than old ones.
    const rows = await usageTree("", options, (prefix) => this.#measure(prefix)).catch(() => []);
    this.rows = rows
      .filter(
        ({ isPrefix, depth, name }) =>
          isPrefix && depth > 0 && depth <= depthMax && name.length <= PREFIX_BYTES_MAX,
      )
      .sort((a, b) => b.bytes - a.bytes)
      .slice(0, NAMES_MAX);
    if (this.#isClosed) return;
    this.#timer = this.clock.setTimer(rows.length > 1 ? INTERVAL_MS : RETRY_MS, () => void this.#sample());
  }

  #measure(prefix: string): Promise<Usage> {
    return new Promise((resolve, reject) =>
      this.api.measure({ prefix: parseKeyText(prefix), from: EMPTY_BYTES }, INTERVAL_MS, (result) =>
        "code" in result ? reject(result) : resolve(result),
      ),
    );
  }
}
