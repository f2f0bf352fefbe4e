import { systemClock, type Clock } from "@quorate/base";
import type { Logger } from "./logger";
import { shownUrl, type Signal } from "./otlp-settings";

/** A signal gets one warning in this time. The warning is exported too, so without a limit each failure would cause the next. */
const WARNING_EVERY_MS = 10 * 60_000;
/** A collector counts as failing for this long after a failure. */
const FAILING_MS = 60_000;

/** Counts and logs what did not reach a collector. */
export class ExportFailures {
  /** Spans and log records. Metrics are cumulative, so the next export makes up for a lost one. */
  readonly dropped = { traces: 0, logs: 0 };
  /** `startLog` sets the log of the process. */
  logger: Pick<Logger, "warn"> | undefined;
  readonly #warnedAt = new Map<Signal, number>();
  readonly #failedAt = new Map<string, number>();

  constructor(private readonly clock: Pick<Clock, "now">) {}

  report(signal: Signal, url: string, reason: string): void {
    const now = this.clock.now();
    this.#failedAt.set(new URL(url).origin, now);
    if (now - (this.#warnedAt.get(signal) ?? -Infinity) < WARNING_EVERY_MS) return;
    this.#warnedAt.set(signal, now);
    this.logger?.warn(`cannot export ${signal} to the collector`, { url: shownUrl(url), reason });
  }

  isFailing(url: string): boolean {
    return this.clock.now() - (this.#failedAt.get(new URL(url).origin) ?? -Infinity) < FAILING_MS;
  }
}

/** Those of this process. */
export const EXPORT_FAILURES = new ExportFailures(systemClock);
