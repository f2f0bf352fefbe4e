import { SYSTEM_CALLER } from "@quorate/auth";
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
 * After a sample, the sampler pauses this long for each page of quotas that it read. So the load on the
 * members stays constant, however many quotas exist.
 */
const PAGE_PAUSE_MS = 1000;
/**
 * While no quota exists, samples are taken less often: only after this many pauses of `PAGE_PAUSE_MS`. A
 * change of the quotas ends the wait early.
 */
const PAUSES_BETWEEN_IDLE_SAMPLES = 30;
const SAMPLER_CONTEXT = {
  timeoutMs: Infinity,
  requireLeader: false,
  caller: SYSTEM_CALLER,
  mayLag: true,
} as const;

/** Reads the usage of all quotas periodically, for overviews and metrics. */
export class QuotaSampler {
  /** The quota limits that were closest to being reached in the last sample. */
  mostUtilized: readonly QuotaGauge[] = [];
  /** The highest utilization, as a fraction, for each kind of limit. */
  peakUtilization: ReadonlyMap<string, number> = new Map();
  #remainingIdlePauses = 0;
  #lastSeenQuotaChangeCount = 0;
  #timer: Timer | undefined;
  #isClosed = false;

  /** @param listQuotas The method that serves QuotaList. */
  constructor(
    private readonly listQuotas: ApiMethod,
    private readonly guard: Pick<QuotaGuard, "rates" | "watchers" | "changeCount">,
    private readonly clock: Clock,
  ) {}

  start(): void {
    this.#scheduleNextSample(1);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #scheduleNextSample(pauseCount: number): void {
    this.#timer = setAlignedTimer(this.clock, PAGE_PAUSE_MS, () => {
      if (pauseCount > 1) return this.#scheduleNextSample(pauseCount - 1);
      this.#remainingIdlePauses -= 1;
      if (this.#remainingIdlePauses > 0 && this.#lastSeenQuotaChangeCount === this.guard.changeCount)
        return this.#scheduleNextSample(1);
      this.#lastSeenQuotaChangeCount = this.guard.changeCount;
      this.#readQuotaPage(EMPTY_BYTES, [], 1);
    });
  }

  /** Reads the quotas page by page. After a failure, the last sample is kept. */
  #readQuotaPage(pageStart: Uint8Array, gauges: QuotaGauge[], pageCount: number): void {
    this.#remainingIdlePauses = 0;
    this.listQuotas(
      QuotaListRequest.encode({ from: pageStart, serializable: true }).finish(),
      SAMPLER_CONTEXT,
      (outcome) => {
        if (this.#isClosed) return;
        const page = outcome.kind === "ok" ? tryDecode(decodePage, outcome.bytes) : undefined;
        if (page === undefined) return this.#scheduleNextSample(pageCount);
        pushAll(gauges, guardTelemetry("metrics", () => this.#toGauges(page.quotas)) ?? []);
        if (page.next.length > 0) return this.#readQuotaPage(copyBytes(page.next), gauges, pageCount + 1);
        const gaugesByUtilization = sortByUtilization(gauges);
        this.mostUtilized = gaugesByUtilization.slice(0, NAMES_MAX);
        this.peakUtilization = new Map(
          gaugesByUtilization.toReversed().map(({ resource, used, limit }) => [resource, used / limit]),
        );
        if (gauges.length === 0) this.#remainingIdlePauses = PAUSES_BETWEEN_IDLE_SAMPLES;
        this.#scheduleNextSample(pageCount);
      },
    );
  }

  #toGauges(quotas: readonly quorate.api.v1.Quota.$Properties[]): QuotaGauge[] {
    const { rates, watchers } = this.guard;
    const watchersByUser = watchers.isActive ? watchers.used() : undefined;
    return quotas.flatMap(({ use: usage, ...definition }) => {
      const quota = quotaDefinitionFromWire(definition);
      const { prefix, user, limits } = quota;
      return toQuotaGauges(
        user === "" ? { kind: "prefix", name: keyText(prefix) } : { kind: "user", name: user },
        limits,
        {
          bytes: saturatingNumber(usage?.bytes ?? 0),
          keys: saturatingNumber(usage?.keys ?? 0),
          historyBytes: saturatingNumber(usage?.historyBytes ?? 0),
          leases: saturatingNumber(usage?.leases ?? 0),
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
