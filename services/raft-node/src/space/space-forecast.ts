interface SizeSample {
  readonly at: number;
  readonly bytes: number;
}

/**
 * The growth rate is measured over a window that ends now. The window reaches back until the store's size
 * differed by `quotaFraction` of the quota, but at most `msMax`.
 */
const RATE_WINDOW = { quotaFraction: 0.05, msMax: 3_600_000 };
/**
 * The size of the store is recorded when it differs from the last recorded size by `quotaFraction` of the
 * quota, or after `ms`.
 */
const SAMPLE_EVERY = { quotaFraction: 0.01, ms: 10_000 };
/** A store has stopped growing if it is no larger than it was this many milliseconds ago. */
const NO_GROWTH_MS = 5 * 60_000;
const SIZE_SAMPLES_MAX = 1024;

/**
 * Estimates when the store will be full at its current growth rate. It has no clock: callers pass the time in
 * milliseconds.
 */
export class SpaceForecast {
  /** Past sizes of the store, oldest first. */
  readonly #samples: SizeSample[] = [];

  constructor(private readonly quotaBytes: number) {}

  recordSize(storeBytes: number, now: number): void {
    const samples = this.#samples;
    const lastSample = samples.at(-1);
    const isSampleDue =
      lastSample === undefined ||
      now - lastSample.at >= SAMPLE_EVERY.ms ||
      Math.abs(storeBytes - lastSample.bytes) >= SAMPLE_EVERY.quotaFraction * this.quotaBytes;
    if (!isSampleDue) return;
    samples.push({ at: now, bytes: storeBytes });
    while (samples.length > SIZE_SAMPLES_MAX || now - samples[0]!.at > RATE_WINDOW.msMax) samples.shift();
  }

  /**
   * Estimates the seconds until the store is full.
   *
   * @returns `undefined` if the store doesn't grow.
   */
  secondsLeft(storeBytes: number, now: number): number | undefined {
    const earlierSample = this.#samples.findLast(({ at }) => now - at >= NO_GROWTH_MS);
    if (earlierSample !== undefined && earlierSample.bytes >= storeBytes) return undefined;
    const windowChangeBytes = RATE_WINDOW.quotaFraction * this.quotaBytes;
    const windowStartSample =
      this.#samples.findLast((sample) => Math.abs(storeBytes - sample.bytes) >= windowChangeBytes) ??
      this.#samples[0];
    if (windowStartSample === undefined || windowStartSample.bytes >= storeBytes) return undefined;
    return Math.round(
      (Math.max(0, this.quotaBytes - storeBytes) * (now - windowStartSample.at)) /
        (storeBytes - windowStartSample.bytes) /
        1000,
    );
  }
}
