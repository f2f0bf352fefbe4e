interface SizeSample {
  readonly at: number;
  readonly bytes: number;
}

/**
 * The rate of growth is measured over the time in which the store last changed by `quotaFraction` of the
 * quota, but over `msMax` at most.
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
 * Tells when a store will be full if it goes on growing as it did. Has no clock: callers pass the time in
 * milliseconds.
 */
export class SpaceForecast {
  /** Oldest first. */
  readonly #samples: SizeSample[] = [];

  constructor(private readonly quotaBytes: number) {}

  recordSize(bytes: number, now: number): void {
    const samples = this.#samples;
    const last = samples.at(-1);
    const isNew =
      last === undefined ||
      now - last.at >= SAMPLE_EVERY.ms ||
      Math.abs(bytes - last.bytes) >= SAMPLE_EVERY.quotaFraction * this.quotaBytes;
    if (!isNew) return;
    samples.push({ at: now, bytes });
    while (samples.length > SAMPLES_MAX || now - samples[0]!.at > RATE_WINDOW.msMax) samples.shift();
  }

  /**
   * Estimates the seconds until the store is full.
   *
   * @returns `undefined` if the store doesn't grow.
   */
  secondsLeft(bytes: number, now: number): number | undefined {
    const earlier = this.#samples.findLast(({ at }) => now - at >= NO_GROWTH_MS);
    if (earlier !== undefined && earlier.bytes >= bytes) return undefined;
    const stepBytes = RATE_WINDOW.quotaFraction * this.quotaBytes;
    const from =
      this.#samples.findLast((sample) => Math.abs(bytes - sample.bytes) >= stepBytes) ?? this.#samples[0];
    if (from === undefined || from.bytes >= bytes) return undefined;
    return Math.round((Math.max(0, this.quotaBytes - bytes) * (now - from.at)) / (bytes - from.bytes) / 1000);
  }
}
