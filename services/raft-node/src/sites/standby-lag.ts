import type { Instant } from "@quorate/base";
import type { Lag } from "@quorate/inspection";

interface Sample {
  readonly at: Instant;
  readonly index: number;
  readonly revision: number;
}

const THIN_AFTER = 2048;
/** Thinning keeps a lag exact to this part of it. */
const PRECISION = 0.05;

/** Remembers when this member applied which entry, to tell how far a standby is behind. Its own clock is enough for that. */
export class StandbyLag {
  #samples: Sample[] = [];

  applied(sample: Sample): void {
    if (sample.index === this.#samples.at(-1)?.index) return;
    if (this.#samples.length >= THIN_AFTER) this.#thin(sample.at);
    this.#samples.push(sample);
  }

  /** Returns the index that was applied at that time, or the oldest one that is known. */
  indexAt(time: Instant): number {
    return (this.#samples.findLast(({ at }) => at <= time) ?? this.#samples[0])?.index ?? 0;
  }

  /** @param match The last entry that the standby has stored. If that is before all samples, the lag counts from the oldest one. */
  of(match: number, now: Instant): Lag {
    const samples = this.#samples;
    const lacking = samples.findIndex(({ index }) => index > match);
    if (lacking === -1) return { seconds: 0, revisions: 0 };
    return {
      seconds: (now - samples[lacking]!.at) / 1000,
      revisions: samples.at(-1)!.revision - samples[Math.max(0, lacking - 1)]!.revision,
    };
  }

  /** Drops each sample whose neighbours are close for their age. Less than a thousand are left of a year. */
  #thin(now: Instant): void {
    let keptAt = -Infinity;
    this.#samples = this.#samples.filter(({ at }, place, all) => {
      const nextAt = all[place + 1]?.at ?? Infinity;
      if (nextAt - keptAt <= Math.max(1, (now - at) * PRECISION)) return false;
      keptAt = at;
      return true;
    });
  }
}
