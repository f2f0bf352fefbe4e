import type { Revision } from "@quorate/mvcc";

/**
 * Records that the store had reached `revision` by the time `at`, in milliseconds. So all earlier revisions
 * were written before that time.
 */
export interface HistorySample {
  readonly at: number;
  readonly revision: Revision;
  /** The total growth of the store up to that time. Compactions don't lower it. */
  readonly writtenBytes: number;
}

/** The store had reached `revision` this many milliseconds ago. */
export interface RevisionAge {
  readonly revision: Revision;
  readonly ageMs: number;
}

export interface StoreSize {
  readonly revision: Revision;
  readonly compactRevision: Revision;
  readonly storedBytes: number;
  /**
   * Set while a key prefix is close to the history limit of its quota. A compaction up to this revision frees
   * enough of that prefix's history.
   */
  readonly reliefRevision?: Revision | undefined;
}

/** The settings of the compaction mode "space". */
export interface SpacePolicy {
  readonly quotaBytes: number;
  /** The minimum retention: younger history is never compacted. */
  readonly keptMs: number;
}

/**
 * What a member knows about its store's history. It is used to estimate how much space a compaction would
 * free.
 */
export interface HistoryState {
  /** Past samples of the store's revision and growth, oldest first. */
  readonly samples: readonly HistorySample[];
  /** A sample of the store as it is now. */
  readonly present: HistorySample;
  readonly storedBytes: number;
  /** The size of the current keys and values, without history. 0 if that size has not been counted yet. */
  readonly liveBytes: number;
  readonly compactRevision: Revision;
  /** The revision up to which compaction has deleted the rows. */
  readonly freedRevision: Revision;
  /**
   * Set while a key prefix is close to the history limit of its quota. A compaction up to this revision frees
   * enough of that prefix's history.
   */
  readonly reliefRevision?: Revision | undefined;
}

/**
 * Compaction begins when the store reaches this fraction of its quota. That is before the operator is warned
 * of a full store, at 80%.
 */
export const COMPACTION_THRESHOLD = 0.75;
/**
 * Each compaction frees this fraction of the quota in addition to what is needed, so that compactions are
 * rare.
 */
const EXTRA_FREE_FRACTION = 0.05;
/**
 * Writes continue while a compaction runs, so the compaction must start early. For that, the bytes written in
 * the last `ms` milliseconds are added to the store's size, capped at `fractionMax` of the quota.
 */
const LOOKAHEAD = { ms: 1000, fractionMax: 0.15 };
const HISTORY_SAMPLES_MAX = 1024;

/**
 * Returns the revision to compact to now, if any. It is the oldest revision that is likely to free enough
 * space, both for the store's quota and for the quotas of key prefixes.
 */
export function chooseCompactionRevision(
  history: HistoryState,
  { quotaBytes, keptMs }: SpacePolicy,
): Revision | undefined {
  const { samples, present, storedBytes, compactRevision, freedRevision, reliefRevision } = history;
  // The last compaction is still deleting rows. Only when it is done does the size of the store show whether
  // another one is needed.
  if (freedRevision < compactRevision) return undefined;
  const lookaheadBytes = Math.min(
    estimateBytesWrittenSince(history, present.at - LOOKAHEAD.ms),
    LOOKAHEAD.fractionMax * quotaBytes,
  );
  const excessBytes = storedBytes + lookaheadBytes - COMPACTION_THRESHOLD * quotaBytes;
  if (!(excessBytes > 0) && reliefRevision === undefined) return undefined;
  const newestCompactableSample = samples.findLast(({ at }) => at <= present.at - keptMs);
  if (newestCompactableSample === undefined) return undefined;
  const targetWrittenBytes =
    estimateBytesWrittenUpTo(history, compactRevision) + excessBytes + EXTRA_FREE_FRACTION * quotaBytes;
  const neededRevision =
    excessBytes > 0 ? Math.ceil(interpolate(history, "writtenBytes", targetWrittenBytes, "revision")) : 0;
  const targetRevision = Math.min(
    Math.max(neededRevision, reliefRevision ?? 0),
    newestCompactableSample.revision,
  ) as Revision;
  return targetRevision > Math.max(1, compactRevision) ? targetRevision : undefined;
}

/** Estimates the bytes that a compaction of everything would free. */
export function estimateHistoryBytes(history: HistoryState): number {
  const writtenBytes =
    history.present.writtenBytes - estimateBytesWrittenUpTo(history, history.freedRevision);
  return Math.max(0, Math.min(history.storedBytes - history.liveBytes, writtenBytes));
}

/**
 * Estimates the bytes that compaction may not free: the current keys, and the history within the minimum
 * retention.
 */
export function estimateRetainedBytes(history: HistoryState, { keptMs }: SpacePolicy): number {
  const bytesWithinRetention = estimateBytesWrittenSince(history, history.present.at - keptMs);
  return history.storedBytes - Math.max(0, estimateHistoryBytes(history) - bytesWithinRetention);
}

/**
 * Returns the time at which enough history will be old enough for a compaction to free `EXTRA_FREE_FRACTION`
 * of the quota.
 */
export function nextCompactableAt(history: HistoryState, { quotaBytes, keptMs }: SpacePolicy): number {
  const targetWrittenBytes =
    estimateBytesWrittenUpTo(history, history.freedRevision) + EXTRA_FREE_FRACTION * quotaBytes;
  return (
    (history.samples.find(({ writtenBytes }) => writtenBytes >= targetWrittenBytes) ?? history.present).at +
    keptMs
  );
}

/**
 * Builds the initial history samples when a member starts. The store keeps no timestamps, so history of
 * unknown age is treated as written now.
 *
 * @param ages The known ages of past revisions, oldest first.
 */
export function firstSamples(size: StoreSize, ages: readonly RevisionAge[], now: number): HistorySample[] {
  const { revision: newestRevision, compactRevision, storedBytes } = size;
  const knownAges = ages.filter(({ revision }) => revision > compactRevision && revision < newestRevision);
  // After a crash, the store may be behind the newest revisions in `ages`, until it has applied their entries
  // again.
  knownAges.push({
    revision: newestRevision,
    ageMs: ages.find(({ revision }) => revision >= newestRevision)?.ageMs ?? 0,
  });
  const samples = knownAges.map(({ revision, ageMs }) => ({
    at: now - ageMs,
    revision,
    writtenBytes:
      (storedBytes * (revision - compactRevision)) / Math.max(1, newestRevision - compactRevision),
  }));
  return newestRevision > compactRevision
    ? [{ at: samples[0]!.at, revision: compactRevision, writtenBytes: 0 }, ...samples]
    : samples;
}

/**
 * Appends a sample, and drops the samples of history that is already deleted. If there are still too many,
 * also drops the sample whose neighbours are closest in time.
 */
export function withSample(
  samples: readonly HistorySample[],
  sample: HistorySample,
  freedRevision: Revision,
): HistorySample[] {
  const firstNeededIndex = samples.findLastIndex(({ revision }) => revision <= freedRevision);
  const remaining = [...samples.slice(Math.max(0, firstNeededIndex)), sample];
  if (remaining.length <= HISTORY_SAMPLES_MAX) return remaining;
  // Dropping a sample leaves a gap in which the age of revisions is unknown, and that can delay a compaction.
  // Gaps among recent samples matter most, so the length of a gap is divided by its age.
  const relativeGapIfDropped = (index: number): number =>
    (remaining[index + 1]!.at - remaining[index - 1]!.at) / (1 + sample.at - remaining[index - 1]!.at);
  let indexToDrop = 1;
  for (let index = 2; index < remaining.length - 1; index += 1)
    if (relativeGapIfDropped(index) < relativeGapIfDropped(indexToDrop)) indexToDrop = index;
  return remaining.toSpliced(indexToDrop, 1);
}

/**
 * Estimates the bytes written since `sinceTime`. If that is before the first sample, only the bytes since
 * that sample count.
 */
function estimateBytesWrittenSince({ samples, present }: HistoryState, sinceTime: number): number {
  const baselineSample = samples.findLast(({ at }) => at <= sinceTime) ?? samples[0] ?? present;
  return present.writtenBytes - baselineSample.writtenBytes;
}

function estimateBytesWrittenUpTo(history: HistoryState, revision: Revision): number {
  return interpolate(history, "revision", revision, "writtenBytes");
}

type SampleField = "revision" | "writtenBytes";

/**
 * Converts a revision to the bytes written up to it, or the reverse. All revisions between two samples are
 * taken to be equally large.
 */
function interpolate(
  { samples, present }: HistoryState,
  inputAxis: SampleField,
  inputValue: number,
  outputAxis: SampleField,
): number {
  const upperIndex = samples.findIndex((sample) => sample[inputAxis] >= inputValue);
  const lowerSample = upperIndex === -1 ? samples.at(-1) : samples[upperIndex - 1];
  const upperSample = upperIndex === -1 ? present : samples[upperIndex]!;
  if (lowerSample === undefined || upperSample[inputAxis] <= inputValue) return upperSample[outputAxis];
  return (
    lowerSample[outputAxis] +
    ((upperSample[outputAxis] - lowerSample[outputAxis]) * (inputValue - lowerSample[inputAxis])) /
      (upperSample[inputAxis] - lowerSample[inputAxis])
  );
}
