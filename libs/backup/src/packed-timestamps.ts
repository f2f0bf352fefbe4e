/** Says that a revision was the newest one at a certain time. Manifests store these in `timestamps`. */
export interface RevisionTimestamp {
  /** Milliseconds since 1970. */
  readonly time: number;
  readonly revision: number;
  /** Set where a segment of a merged backup ends: that segment's last log index. */
  readonly index?: number;
}

/**
 * A continuous backup has a timestamp for each second, and a restore reads days of them. So manifests
 * delta-encode each as three small numbers: the differences of time, revision and index from the previous
 * ones. The third is 0 for a timestamp without an index.
 */

export const NUMBERS_PER_TIMESTAMP = 3;

export function packTimestamps(timestamps: readonly RevisionTimestamp[]): number[] {
  let last = { time: 0, revision: 0, index: 0 };
  return timestamps.flatMap(({ time, revision, index = last.index }) => {
    const deltas = [time - last.time, revision - last.revision, index - last.index];
    last = { time, revision, index };
    return deltas;
  });
}

/**
 * Decodes delta-encoded timestamps.
 *
 * @param keptOffsets If given, only the timestamps at these offsets in `deltas` are returned.
 */
export function unpackTimestamps(
  deltas: readonly number[],
  keptOffsets?: ReadonlySet<number>,
): RevisionTimestamp[] {
  const timestamps: RevisionTimestamp[] = [];
  let time = 0;
  let revision = 0;
  let index = 0;
  for (let offset = 0; offset + NUMBERS_PER_TIMESTAMP <= deltas.length; offset += NUMBERS_PER_TIMESTAMP) {
    time += deltas[offset]!;
    revision += deltas[offset + 1]!;
    index += deltas[offset + 2]!;
    if (keptOffsets?.has(offset) !== false)
      timestamps.push(deltas[offset + 2] === 0 ? { time, revision } : { time, revision, index });
  }
  return timestamps;
}

export const COARSE_TIMESTAMPS_MAX = 6;

/**
 * Decodes only a few timestamps: the first and the last, the first and the last segment end, and the earliest
 * and the latest by the clock. Decoding all would take 100 MiB, even as short-lived garbage.
 */
export function coarseTimestamps(deltas: readonly number[]): RevisionTimestamp[] {
  let time = 0;
  let earliest = Infinity;
  let latest = -Infinity;
  const offsets = { first: 0, last: 0, firstEnd: -1, lastEnd: -1, earliest: 0, latest: 0 };
  for (let offset = 0; offset + NUMBERS_PER_TIMESTAMP <= deltas.length; offset += NUMBERS_PER_TIMESTAMP) {
    time += deltas[offset]!;
    offsets.last = offset;
    if (deltas[offset + 2] !== 0) offsets.lastEnd = offset;
    if (offsets.firstEnd < 0) offsets.firstEnd = offsets.lastEnd;
    if (time < earliest) offsets.earliest = offset;
    if (time >= latest) offsets.latest = offset;
    earliest = Math.min(earliest, time);
    latest = Math.max(latest, time);
  }
  return unpackTimestamps(deltas, new Set(Object.values(offsets)));
}
