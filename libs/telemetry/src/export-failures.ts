import { hideCredentials, systemClock, type Clock } from "@quorate/base";
import type { LogFields, Logger } from "./logger";
import type { Signal } from "./otlp-settings";

/**
 * Each warning is logged at most once in this interval. The warning is exported too, so without a limit each
 * failure would cause the next.
 */
const WARNING_INTERVAL_MS = 10 * 60_000;
/** A collector counts as failing for this long after a failure. */
const FAILING_MS = 60_000;

/**
 * The `partial_success` of an OTLP response. If nothing was rejected, it is only a warning from the
 * collector.
 */
export interface PartialSuccess {
  readonly rejectedCount: number;
  readonly reason: string;
}

/** Counts and logs the telemetry that did not reach a collector. */
export class ExportFailures {
  /**
   * How many spans and log records were dropped, and how many data points were rejected. A failed export of
   * metrics doesn't count, because the next one makes up for it.
   */
  readonly dropped = { traces: 0, logs: 0, metrics: 0 };
  /** The logger of the process. `startLog` sets it. */
  logger: Pick<Logger, "warn"> | undefined;
  readonly #warnedAt = new Map<string, number>();
  readonly #failedAt = new Map<string, number>();

  constructor(private readonly clock: Pick<Clock, "now">) {}

  report(signal: Signal, url: string, reason: string): void {
    this.#failedAt.set(new URL(url).origin, this.clock.now());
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
    return this.clock.now() - (this.#failedAt.get(new URL(url).origin) ?? -Infinity) < FAILING_MS;
  }

  #warn(message: string, url: string, fields: LogFields): void {
    const now = this.clock.now();
    if (now - (this.#warnedAt.get(message) ?? -Infinity) < WARNING_INTERVAL_MS) return;
    this.#warnedAt.set(message, now);
    this.logger?.warn(message, { url: hideCredentials(url), ...fields });
  }
}

/** The export failures of this process. */
export const EXPORT_FAILURES = new ExportFailures(systemClock);
