import type { Instant } from "@quorate/base";
import type { Lag } from "@quorate/inspection";

interface AppliedIndexSample {
  readonly at: Instant;
  readonly index: number;
  readonly revision: number;
}

/** The list of samples is downsampled when it reaches this length. */
const SAMPLE_COUNT_MAX = 2048;
/**
 * Downsampling makes a measured replication lag less exact. This is the largest error, as a fraction of the
 * lag.
 */
const RELATIVE_ERROR_MAX = 0.05;

/**
 * Records when this member applied which log index, in order to compute how far a standby is behind. Only
 * this member's clock is used.
 */
export class StandbyLag {
  #samples: AppliedIndexSample[] = [];

  applied(sample: AppliedIndexSample): void {
    if (sample.index === this.#samples.at(-1)?.index) return;
    if (this.#samples.length >= SAMPLE_COUNT_MAX) this.#downsample(sample.at);
    this.#samples.push(sample);
  }

  /**
   * Returns the applied index at the given time. For a time before all samples, returns the oldest known
   * index.
   */
  indexAt(time: Instant): number {
    return (this.#samples.findLast(({ at }) => at <= time) ?? this.#samples[0])?.index ?? 0;
  }

  /**
   * Returns the replication lag of a standby.
   *
   * @param match The index of the last entry that the standby has stored. If that entry is older than all
   *   samples, the lag counts from the oldest sample.
   */
  measure(match: number, now: Instant): Lag {
    const samples = this.#samples;
    const firstUnreplicatedPosition = samples.findIndex(({ index }) => index > match);
    if (firstUnreplicatedPosition === -1) return { seconds: 0, revisions: 0 };
    return {
      seconds: (now - samples[firstUnreplicatedPosition]!.at) / 1000,
      revisions: samples.at(-1)!.revision - samples[Math.max(0, firstUnreplicatedPosition - 1)]!.revision,
    };
  }

  /**
   * Thins out the samples, the older ones more than the newer ones. A sample is dropped if the gap that it
   * leaves is small compared with its age. A year of samples shrinks to fewer than a thousand.
   */
  #downsample(now: Instant): void {
    let lastKeptSampleAt = -Infinity;
    this.#samples = this.#samples.filter(({ at }, index, all) => {
      const nextAt = all[index + 1]?.at ?? Infinity;
      if (nextAt - lastKeptSampleAt <= Math.max(1, (now - at) * RELATIVE_ERROR_MAX)) return false;
      lastKeptSampleAt = at;
      return true;
    });
  }
}
