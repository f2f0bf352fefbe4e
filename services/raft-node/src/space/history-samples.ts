import type { Revision } from "@quorate/mvcc";

/**
 * A sample of the store's history: it had reached `revision` by the time `at`, in milliseconds. So older
 * history is at least that old.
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
  /** The revision up to which a compaction would relieve the quotas of prefixes. See `StoreCondition`. */
  readonly reliefRevision?: Revision | undefined;
}

export interface SpacePolicy {
  readonly quotaBytes: number;
  /** The minimum retention: younger history is never compacted. */
  readonly keptMs: number;
}

/** What a member knows about its store's history, as the input for the estimates below. */
export interface HistoryState {
  /** Oldest first. */
  readonly samples: readonly HistorySample[];
  readonly present: HistorySample;
  readonly storedBytes: number;
  /** The bytes of the current keys and values. 0 while they are not counted. */
  readonly liveBytes: number;
  readonly compactRevision: Revision;
  /** The revision up to which compaction has deleted the rows. */
  readonly freedRevision: Revision;
  /** The revision up to which a compaction would relieve the quotas of prefixes. See `StoreCondition`. */
  readonly reliefRevision?: Revision | undefined;
}

/** Compaction begins at this fraction of the quota, which is below the warning at four fifths. */
export const COMPACTION_THRESHOLD = 0.75;
/** A compaction frees this fraction of the quota more than it must, so that compactions are rare. */
const EXTRA_FREE_FRACTION = 0.05;
/**
 * Writes go on while a compaction runs. So the bytes written in the last `ms` are added to the size of the
 * store, which starts the compaction earlier. They count up to the fraction `fractionMax` of the quota.
 */
const LOOKAHEAD = { ms: 1000, fractionMax: 0.15 };
const SAMPLES_MAX = 1024;

/**
 * Returns the revision to compact to now, if any: the oldest one that is likely to free enough, also for the
 * quotas of prefixes.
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
    writtenSince(history, present.at - LOOKAHEAD.ms),
    LOOKAHEAD.fractionMax * quotaBytes,
  );
  const excessBytes = storedBytes + lookaheadBytes - COMPACTION_THRESHOLD * quotaBytes;
  if (!(excessBytes > 0) && reliefRevision === undefined) return undefined;
  const oldEnough = samples.findLast(({ at }) => at <= present.at - keptMs);
  if (oldEnough === undefined) return undefined;
  const targetWrittenBytes =
    writtenUpTo(history, compactRevision) + excessBytes + EXTRA_FREE_FRACTION * quotaBytes;
  const neededRevision =
    excessBytes > 0 ? Math.ceil(interpolate(history, "writtenBytes", targetWrittenBytes, "revision")) : 0;
  const target = Math.min(Math.max(neededRevision, reliefRevision ?? 0), oldEnough.revision) as Revision;
  return target > Math.max(1, compactRevision) ? target : undefined;
}

/** Estimates the bytes that a compaction of everything would free. */
export function estimateHistoryBytes(history: HistoryState): number {
  const writtenBytes = history.present.writtenBytes - writtenUpTo(history, history.freedRevision);
  return Math.max(0, Math.min(history.storedBytes - history.liveBytes, writtenBytes));
}

/** Estimates the bytes that must stay: the current keys, and the history that is too young. */
export function estimateRetainedBytes(history: HistoryState, { keptMs }: SpacePolicy): number {
  const youngBytes = writtenSince(history, history.present.at - keptMs);
  return history.storedBytes - Math.max(0, estimateHistoryBytes(history) - youngBytes);
}

/**
 * Returns the time at which enough history will be old enough for a compaction to free `EXTRA_FREE_FRACTION`
 * of the quota.
 */
export function nextCompactableAt(history: HistoryState, { quotaBytes, keptMs }: SpacePolicy): number {
  const targetWrittenBytes = writtenUpTo(history, history.freedRevision) + EXTRA_FREE_FRACTION * quotaBytes;
  return (
    (history.samples.find(({ writtenBytes }) => writtenBytes >= targetWrittenBytes) ?? history.present).at +
    keptMs
  );
}

/**
 * Returns the samples of a member that starts. The store has no times, so history of unknown age counts as
 * written now.
 *
 * @param ages Oldest first.
 */
export function firstSamples(size: StoreSize, ages: readonly RevisionAge[], now: number): HistorySample[] {
  const { revision: newest, compactRevision, storedBytes } = size;
  const knownAges = ages.filter(({ revision }) => revision > compactRevision && revision < newest);
  // After a crash the state may be behind the ages.
  knownAges.push({ revision: newest, ageMs: ages.find(({ revision }) => revision >= newest)?.ageMs ?? 0 });
  const samples = knownAges.map(({ revision, ageMs }) => ({
    at: now - ageMs,
    revision,
    writtenBytes: (storedBytes * (revision - compactRevision)) / Math.max(1, newest - compactRevision),
  }));
  return newest > compactRevision
    ? [{ at: samples[0]!.at, revision: compactRevision, writtenBytes: 0 }, ...samples]
    : samples;
}

/**
 * Adds a sample, and drops those of history that is already deleted. If there are still too many, it drops
 * the one whose neighbours are closest in time.
 */
export function withSample(
  samples: readonly HistorySample[],
  sample: HistorySample,
  freedRevision: Revision,
): HistorySample[] {
  const first = samples.findLastIndex(({ revision }) => revision <= freedRevision);
  const remaining = [...samples.slice(Math.max(0, first)), sample];
  if (remaining.length <= SAMPLES_MAX) return remaining;
  // Dropping a sample leaves a gap in which the age of revisions is unknown, and that can delay a compaction.
  // Gaps among recent samples matter most, so the length of a gap is divided by its age.
  const gapCost = (index: number): number =>
    (remaining[index + 1]!.at - remaining[index - 1]!.at) / (1 + sample.at - remaining[index - 1]!.at);
  let cheapest = 1;
  for (let index = 2; index < remaining.length - 1; index += 1)
    if (gapCost(index) < gapCost(cheapest)) cheapest = index;
  return remaining.toSpliced(cheapest, 1);
}

/**
 * Estimates the bytes written since `time`. If that is before the first sample, only the bytes since that
 * sample count.
 */
function writtenSince({ samples, present }: HistoryState, time: number): number {
  const before = samples.findLast(({ at }) => at <= time) ?? samples[0] ?? present;
  return present.writtenBytes - before.writtenBytes;
}

function writtenUpTo(history: HistoryState, revision: Revision): number {
  return interpolate(history, "revision", revision, "writtenBytes");
}

type Axis = "revision" | "writtenBytes";

/**
 * Converts a revision to the bytes written up to it, or the reverse. All revisions between two samples are
 * taken to be equally large.
 */
function interpolate(
  { samples, present }: HistoryState,
  inputAxis: Axis,
  value: number,
  outputAxis: Axis,
): number {
  const next = samples.findIndex((sample) => sample[inputAxis] >= value);
  const from = next === -1 ? samples.at(-1) : samples[next - 1];
  const to = next === -1 ? present : samples[next]!;
  if (from === undefined || to[inputAxis] <= value) return to[outputAxis];
  return (
    from[outputAxis] +
    ((to[outputAxis] - from[outputAxis]) * (value - from[inputAxis])) / (to[inputAxis] - from[inputAxis])
  );
}
