import { SYSTEM } from "@quorate/auth";
import { copyBytes, EMPTY_BYTES, pushAll, type Clock, type Timer, setAlignedTimer } from "@quorate/base";
import { sortByUtilization, toQuotaGauges, keyText, type QuotaGauge } from "@quorate/inspection";
import { decodeMessage, quorate, saturatingNumber, tryDecode } from "@quorate/protocol";
import { guardTelemetry } from "@quorate/telemetry";
import { quotaDefinitionFromWire } from "@quorate/wire";
import type { ApiMethod } from "../../call/api-method";
import type { QuotaGuard } from "../../middleware/limits/quota-guard";
import { NAMES_MAX } from "../../middleware/metrics/named-totals";

const { QuotaListRequest, QuotaListResponse } = quorate.api.v1;

/**
 * The pause after a sample, for each page of quotas that it read. This keeps the load on the members the
 * same, however many quotas exist.
 */
const PAGE_PAUSE_MS = 1000;
/**
 * While there are no quotas and no change of quotas is seen, a sample is taken only once in this many pauses.
 */
const IDLE_PAUSES = 30;
const SAMPLER_CONTEXT = { timeoutMs: Infinity, requireLeader: false, caller: SYSTEM, mayLag: true } as const;

/** Reads the usage of all quotas periodically, for overviews and metrics. */
export class QuotaSampler {
  /** The limits with the highest utilization in the last sample. */
  mostUtilized: readonly QuotaGauge[] = [];
  /** The highest utilization, as a fraction, for each kind of limit. */
  peakUtilization: ReadonlyMap<string, number> = new Map();
  #idlePauses = 0;
  #changes = 0;
  #timer: Timer | undefined;
  #isClosed = false;

  /** @param list The method that serves QuotaList. */
  constructor(
    private readonly list: ApiMethod,
    private readonly guard: Pick<QuotaGuard, "rates" | "watchers" | "changeCount">,
    private readonly clock: Clock,
  ) {}

  start(): void {
    this.#pause(1);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #pause(pages: number): void {
    this.#timer = setAlignedTimer(this.clock, PAGE_PAUSE_MS, () => {
      if (pages > 1) return this.#pause(pages - 1);
      this.#idlePauses -= 1;
      if (this.#idlePauses > 0 && this.#changes === this.guard.changeCount) return this.#pause(1);
      this.#changes = this.guard.changeCount;
      this.#read(EMPTY_BYTES, [], 1);
    });
  }

  /** Reads the quotas page by page. After a failure, the last sample is kept. */
  #read(from: Uint8Array, gauges: QuotaGauge[], pages: number): void {
    this.#idlePauses = 0;
    this.list(QuotaListRequest.encode({ from, serializable: true }).finish(), SAMPLER_CONTEXT, (outcome) => {
      if (this.#isClosed) return;
      const page = outcome.kind === "ok" ? tryDecode(decodePage, outcome.bytes) : undefined;
      if (page === undefined) return this.#pause(pages);
      pushAll(gauges, guardTelemetry("metrics", () => this.#toGauges(page.quotas)) ?? []);
      if (page.next.length > 0) return this.#read(copyBytes(page.next), gauges, pages + 1);
      const sorted = sortByUtilization(gauges);
      this.mostUtilized = sorted.slice(0, NAMES_MAX);
      this.peakUtilization = new Map(
        sorted.toReversed().map(({ resource, used, limit }) => [resource, used / limit]),
      );
      if (gauges.length === 0) this.#idlePauses = IDLE_PAUSES;
      this.#pause(pages);
    });
  }

  #toGauges(quotas: readonly quorate.api.v1.Quota.$Properties[]): QuotaGauge[] {
    const { rates, watchers } = this.guard;
    const watchersByUser = watchers.isActive ? watchers.used() : undefined;
    return quotas.flatMap(({ use, ...definition }) => {
      const quota = quotaDefinitionFromWire(definition);
      const { prefix, user, limits } = quota;
      return toQuotaGauges(
        user === "" ? { kind: "prefix", name: keyText(prefix) } : { kind: "user", name: user },
        limits,
        {
          bytes: saturatingNumber(use?.bytes ?? 0),
          keys: saturatingNumber(use?.keys ?? 0),
          historyBytes: saturatingNumber(use?.historyBytes ?? 0),
          leases: saturatingNumber(use?.leases ?? 0),
          writeRate: limits.writeRate && rates.lastSecondUsage(quota, "writeRate"),
          requestRate: limits.requestRate && rates.lastSecondUsage(quota, "requestRate"),
          watchers: watchersByUser?.get(user) ?? 0,
        },
      );
    });
  }
}

function decodePage(bytes: Uint8Array): quorate.api.v1.QuotaListResponse {
  return decodeMessage("QuotaListResponse", QuotaListResponse, bytes);
}
