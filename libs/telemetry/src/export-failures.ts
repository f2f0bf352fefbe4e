import { hideCredentials, systemClock, type Clock } from "@quorate/base";
import type { LogFacts, Logger } from "./logger";
import type { Signal } from "./otlp-settings";

/** Each warning is logged once in this time. The warning is exported too, so without a limit each failure would cause the next. */
const WARNING_EVERY_MS = 10 * 60_000;
/** A collector counts as failing for this long after a failure. */
const FAILING_MS = 60_000;

/** The `partial_success` of an export. With a count of 0 it is only a warning of the collector. */
export interface ExportNotice {
  readonly count: number;
  readonly reason: string;
}

/** Counts and logs what did not reach a collector. */
export class ExportFailures {
  /** Spans, log records, and rejected data points. A lost export of metrics doesn't count: the next one makes up for it. */
  readonly dropped = { traces: 0, logs: 0, metrics: 0 };
  /** `startLog` sets the log of the process. */
  logger: Pick<Logger, "warn"> | undefined;
  readonly #warnedAt = new Map<string, number>();
  readonly #failedAt = new Map<string, number>();

  constructor(private readonly clock: Pick<Clock, "now">) {}

  report(signal: Signal, url: string, reason: string): void {
    this.#failedAt.set(new URL(url).origin, this.clock.now());
    this.#warn(`cannot export ${signal} to the collector`, url, { reason });
  }

  note(signal: Signal, url: string, notice: ExportNotice): void {
    const { reason } = notice;
    this.dropped[signal] += notice.count;
    const what = notice.count === 0 ? "warns about" : "has rejected some of";
    this.#warn(`the collector ${what} the ${signal}`, url, { rejected: notice.count, reason });
  }

  isFailing(url: string): boolean {
    return this.clock.now() - (this.#failedAt.get(new URL(url).origin) ?? -Infinity) < FAILING_MS;
  }

  #warn(message: string, url: string, facts: LogFacts): void {
    const now = this.clock.now();
    if (now - (this.#warnedAt.get(message) ?? -Infinity) < WARNING_EVERY_MS) return;
    this.#warnedAt.set(message, now);
    this.logger?.warn(message, { url: hideCredentials(url), ...facts });
  }
}

/** Those of this process. */
export const EXPORT_FAILURES = new ExportFailures(systemClock);
