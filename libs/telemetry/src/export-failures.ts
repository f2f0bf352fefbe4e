import { hideCredentials, systemClock, type Clock } from "@quorate/base";
import type { LogFields, Logger } from "./logger";
import type { Signal } from "./otlp-settings";

/**
 * Each warning about a failed export is logged at most once in this interval. The warning is itself exported
 * as a log record, so without a limit each failed export would cause the next.
 */
const WARNING_INTERVAL_MS = 10 * 60_000;
/** A collector counts as failing for this long after a failure. */
const COUNTS_AS_FAILING_MS = 60_000;

/**
 * The `partial_success` field of an OTLP response. If `rejectedCount` is 0, the reason is only a warning from
 * the collector.
 */
export interface PartialSuccess {
  readonly rejectedCount: number;
  readonly reason: string;
}

/** Counts and logs the telemetry that did not reach a collector. */
export class ExportFailures {
  /**
   * How many spans and log records were dropped, and how many metric data points were rejected. A failed
   * export of metrics doesn't count, because the next export carries the cumulative values.
   */
  readonly dropped = { traces: 0, logs: 0, metrics: 0 };
  /** The logger of the process. `startLog` sets it. */
  logger: Pick<Logger, "warn"> | undefined;
  readonly #warnedAtByMessage = new Map<string, number>();
  readonly #failedAtByOrigin = new Map<string, number>();

  constructor(private readonly clock: Pick<Clock, "now">) {}

  report(signal: Signal, url: string, reason: string): void {
    this.#failedAtByOrigin.set(new URL(url).origin, this.clock.now());
    this.#warn(`cannot export ${signal} to the collector`, url, { reason });
  }

  reportPartialSuccess(signal: Signal, url: string, partialSuccess: PartialSuccess): void {
    const { reason } = partialSuccess;
    this.dropped[signal] += partialSuccess.rejectedCount;
    const verb = partialSuccess.rejectedCount === 0 ? "warns about" : "has rejected some of";
    this.#warn(`the collector ${verb} the ${signal}`, url, {
      rejected: partialSuccess.rejectedCount,
      reason,
    });
  }

  isFailing(url: string): boolean {
    return (
      this.clock.now() - (this.#failedAtByOrigin.get(new URL(url).origin) ?? -Infinity) < COUNTS_AS_FAILING_MS
    );
  }

  #warn(message: string, url: string, fields: LogFields): void {
    const now = this.clock.now();
    if (now - (this.#warnedAtByMessage.get(message) ?? -Infinity) < WARNING_INTERVAL_MS) return;
    this.#warnedAtByMessage.set(message, now);
    this.logger?.warn(message, { url: hideCredentials(url), ...fields });
  }
}

/** The export failures of this process. */
export const EXPORT_FAILURES = new ExportFailures(systemClock);
