interface SizeSample {
  readonly at: number;
  readonly bytes: number;
}

/**
 * The growth rate is measured over the most recent period in which the store's size changed by
 * `quotaFraction` of the quota. That period is capped at `msMax`.
 */
const RATE_WINDOW = { quotaFraction: 0.05, msMax: 3_600_000 };
/**
 * The size of the store is recorded when it differs from the last recorded size by `quotaFraction` of the
 * quota, or after `ms`.
 */
const SAMPLE_EVERY = { quotaFraction: 0.01, ms: 10_000 };
/** A store has stopped growing if it is no larger than it was this many milliseconds ago. */
const NO_GROWTH_MS = 5 * 60_000;
const SAMPLES_MAX = 1024;

/**
 * Estimates when the store will be full at its current growth rate. It has no clock: callers pass the time in
 * milliseconds.
 */
export class SpaceForecast {
  /** Oldest first. */
  readonly #samples: SizeSample[] = [];

  constructor(private readonly quotaBytes: number) {}

  recordSize(bytes: number, now: number): void {
    const samples = this.#samples;
    const last = samples.at(-1);
    const isSampleDue =
      last === undefined ||
      now - last.at >= SAMPLE_EVERY.ms ||
      Math.abs(bytes - last.bytes) >= SAMPLE_EVERY.quotaFraction * this.quotaBytes;
    if (!isSampleDue) return;
    samples.push({ at: now, bytes });
    while (samples.length > SAMPLES_MAX || now - samples[0]!.at > RATE_WINDOW.msMax) samples.shift();
  }

  /**
   * Estimates the seconds until the store is full.
   *
   * @returns `undefined` if the store doesn't grow.
   */
  secondsLeft(bytes: number, now: number): number | undefined {
    const earlierSample = this.#samples.findLast(({ at }) => now - at >= NO_GROWTH_MS);
    if (earlierSample !== undefined && earlierSample.bytes >= bytes) return undefined;
    const stepBytes = RATE_WINDOW.quotaFraction * this.quotaBytes;
    const windowStartSample =
      this.#samples.findLast((sample) => Math.abs(bytes - sample.bytes) >= stepBytes) ?? this.#samples[0];
    if (windowStartSample === undefined || windowStartSample.bytes >= bytes) return undefined;
    return Math.round(
      (Math.max(0, this.quotaBytes - bytes) * (now - windowStartSample.at)) /
        (bytes - windowStartSample.bytes) /
        1000,
    );
  }
}
