/**
 * Says that a revision was the newest revision at a certain time. Manifests store these timestamps in the
 * field `marks`.
 */
export interface RevisionTimestamp {
  /** Milliseconds since 1970. */
  readonly time: number;
  readonly revision: number;
  /**
   * The last log index of a continuous-backup segment. Set only on the timestamps that mark the end of a
   * segment in a merged backup.
   */
  readonly index?: number;
}

/**
 * A continuous backup has a timestamp for each second, and a restore reads days of them. So manifests
 * delta-encode each timestamp as three small numbers: the differences in time, revision and log index from
 * the previous timestamp. The third number is 0 for a timestamp without an index.
 */

export const NUMBERS_PER_TIMESTAMP = 3;

export function packTimestamps(timestamps: readonly RevisionTimestamp[]): number[] {
  let previous = { time: 0, revision: 0, index: 0 };
  return timestamps.flatMap(({ time, revision, index = previous.index }) => {
    const deltas = [time - previous.time, revision - previous.revision, index - previous.index];
    previous = { time, revision, index };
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

/** The maximum number of timestamps that {@link coarseTimestamps} returns. */
export const COARSE_TIMESTAMPS_MAX = 6;

/**
 * Decodes only a few timestamps of a manifest: the first and the last, those of the first and the last
 * segment end, and the earliest and the latest by the clock. Decoding all timestamps of all manifests would
 * take 100 MiB, even as short-lived garbage.
 */
export function coarseTimestamps(deltas: readonly number[]): RevisionTimestamp[] {
  let time = 0;
  let earliestTime = Infinity;
  let latestTime = -Infinity;
  const offsetsToKeep = { first: 0, last: 0, firstEnd: -1, lastEnd: -1, earliest: 0, latest: 0 };
  for (let offset = 0; offset + NUMBERS_PER_TIMESTAMP <= deltas.length; offset += NUMBERS_PER_TIMESTAMP) {
    time += deltas[offset]!;
    offsetsToKeep.last = offset;
    if (deltas[offset + 2] !== 0) offsetsToKeep.lastEnd = offset;
    if (offsetsToKeep.firstEnd < 0) offsetsToKeep.firstEnd = offsetsToKeep.lastEnd;
    if (time < earliestTime) offsetsToKeep.earliest = offset;
    if (time >= latestTime) offsetsToKeep.latest = offset;
    earliestTime = Math.min(earliestTime, time);
    latestTime = Math.max(latestTime, time);
  }
  return unpackTimestamps(deltas, new Set(Object.values(offsetsToKeep)));
}
