import type { Instant } from "@quorate/base";
import type { Lag } from "@quorate/inspection";

interface Sample {
  readonly at: Instant;
  readonly index: number;
  readonly revision: number;
}

/** The number of samples at which they are downsampled. */
const DOWNSAMPLE_AT = 2048;
/** The largest relative error that downsampling adds to a lag. */
const PRECISION = 0.05;

/**
 * Remembers when this member applied which entry, to tell how far a standby is behind. Its own clock is
 * enough for that.
 */
export class StandbyLag {
  #samples: Sample[] = [];

  applied(sample: Sample): void {
    if (sample.index === this.#samples.at(-1)?.index) return;
    if (this.#samples.length >= DOWNSAMPLE_AT) this.#downsample(sample.at);
    this.#samples.push(sample);
  }

  /** Returns the index that was applied at that time, or the oldest one that is known. */
  indexAt(time: Instant): number {
    return (this.#samples.findLast(({ at }) => at <= time) ?? this.#samples[0])?.index ?? 0;
  }

  /**
   * Returns the lag of a standby.
   *
   * @param match The last entry that the standby has stored. If that is before all samples, the lag counts
   *   from the oldest one.
   */
  measure(match: number, now: Instant): Lag {
    const samples = this.#samples;
    const firstMissing = samples.findIndex(({ index }) => index > match);
    if (firstMissing === -1) return { seconds: 0, revisions: 0 };
    return {
      seconds: (now - samples[firstMissing]!.at) / 1000,
      revisions: samples.at(-1)!.revision - samples[Math.max(0, firstMissing - 1)]!.revision,
    };
  }

  /**
   * Drops each sample whose neighbours are close to each other, relative to their age. Fewer than a thousand
   * samples remain for a year.
   */
  #downsample(now: Instant): void {
    let keptAt = -Infinity;
    this.#samples = this.#samples.filter(({ at }, index, all) => {
      const nextAt = all[index + 1]?.at ?? Infinity;
      if (nextAt - keptAt <= Math.max(1, (now - at) * PRECISION)) return false;
      keptAt = at;
      return true;
    });
  }
}
