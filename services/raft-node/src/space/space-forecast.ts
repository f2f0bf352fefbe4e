interface Level {
  readonly at: number;
  readonly bytes: number;
}

/** The rate of growth is measured over the time in which the store last changed by `quotaPart` of the quota, but over `msMax` at most. */
const PACE = { quotaPart: 0.05, msMax: 3_600_000 };
/** The size of the store is recorded when it differs from the last recorded size by `quotaPart` of the quota, or after `ms`. */
const KEPT_EVERY = { quotaPart: 0.01, ms: 10_000 };
/** A store has stopped growing if it is no larger than it was this many milliseconds ago. */
const STILL_MS = 5 * 60_000;
const LEVELS_MAX = 1024;

/** Tells when a store will be full if it goes on growing as it did. Has no clock: callers pass the time in milliseconds. */
export class SpaceForecast {
  /** Oldest first. */
  readonly #levels: Level[] = [];

  constructor(private readonly quotaBytes: number) {}

  note(bytes: number, now: number): void {
    const levels = this.#levels;
    const last = levels.at(-1);
    const isNew =
      last === undefined ||
      now - last.at >= KEPT_EVERY.ms ||
      Math.abs(bytes - last.bytes) >= KEPT_EVERY.quotaPart * this.quotaBytes;
    if (!isNew) return;
    levels.push({ at: now, bytes });
    while (levels.length > LEVELS_MAX || now - levels[0]!.at > PACE.msMax) levels.shift();
  }

  /** @returns `undefined` if the store doesn't grow. */
  secondsLeft(bytes: number, now: number): number | undefined {
    const earlier = this.#levels.findLast(({ at }) => now - at >= STILL_MS);
    if (earlier !== undefined && earlier.bytes >= bytes) return undefined;
    const stepBytes = PACE.quotaPart * this.quotaBytes;
    const from =
      this.#levels.findLast((level) => Math.abs(bytes - level.bytes) >= stepBytes) ?? this.#levels[0];
    if (from === undefined || from.bytes >= bytes) return undefined;
    return Math.round((Math.max(0, this.quotaBytes - bytes) * (now - from.at)) / (bytes - from.bytes) / 1000);
  }
}
