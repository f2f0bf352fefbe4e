import type { Revision } from "@quorate/mvcc";

/** The store had reached `revision` by the time `at`, in milliseconds. So older history is at least that old. */
export interface HistorySample {
  readonly at: number;
  readonly revision: Revision;
  /** All growth of the store up to then. Compactions don't lower it. */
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
  /** See `StoreCondition`. */
  readonly reliefRevision?: Revision | undefined;
}

export interface SpacePolicy {
  readonly quotaBytes: number;
  /** Younger history is never compacted. */
  readonly keptMs: number;
}

export interface HistoryFacts {
  /** Oldest first. */
  readonly samples: readonly HistorySample[];
  readonly present: HistorySample;
  readonly storedBytes: number;
  /** The current keys and values. 0 while they are not counted. */
  readonly liveBytes: number;
  readonly compactRevision: Revision;
  /** The revision up to which compaction has deleted the rows. */
  readonly freedRevision: Revision;
  /** See `StoreCondition`. */
  readonly reliefRevision?: Revision | undefined;
}

/** Compaction begins at this part of the quota, which is below the warning at four fifths. */
export const COMPACTED_FROM = 0.75;
/** A compaction frees this part of the quota more than it must, so that compactions are rare. */
const STEP = 0.05;
/**
 * Writes go on while a compaction runs. So the bytes written in the last `ms` are added to the size of the store, which starts the
 * compaction earlier. They count up to the part `partMax` of the quota.
 */
const LEAD = { ms: 1000, partMax: 0.15 };
const SAMPLES_MAX = 1024;

/** Returns the revision to compact to now, if any: the oldest one that is likely to free enough, also for the quotas of prefixes. */
export function spaceCompaction(
  facts: HistoryFacts,
  { quotaBytes, keptMs }: SpacePolicy,
): Revision | undefined {
  const { samples, present, storedBytes, compactRevision, freedRevision, reliefRevision } = facts;
  // The last compaction is still deleting rows. Only when it is done does the size of the store show whether another one is needed.
  if (freedRevision < compactRevision) return undefined;
  const leadBytes = Math.min(writtenSince(facts, present.at - LEAD.ms), LEAD.partMax * quotaBytes);
  const excessBytes = storedBytes + leadBytes - COMPACTED_FROM * quotaBytes;
  if (!(excessBytes > 0) && reliefRevision === undefined) return undefined;
  const oldEnough = samples.findLast(({ at }) => at <= present.at - keptMs);
  if (oldEnough === undefined) return undefined;
  const wantedBytes = writtenUpTo(facts, compactRevision) + excessBytes + STEP * quotaBytes;
  const wanted = excessBytes > 0 ? Math.ceil(interpolate(facts, "writtenBytes", wantedBytes, "revision")) : 0;
  const target = Math.min(Math.max(wanted, reliefRevision ?? 0), oldEnough.revision) as Revision;
  return target > Math.max(1, compactRevision) ? target : undefined;
}

/** Estimates the bytes that a compaction of everything would free. */
export function historyBytesOf(facts: HistoryFacts): number {
  const writtenBytes = facts.present.writtenBytes - writtenUpTo(facts, facts.freedRevision);
  return Math.max(0, Math.min(facts.storedBytes - facts.liveBytes, writtenBytes));
}

/** Estimates the bytes that must stay: the current keys, and the history that is too young. */
export function keptBytesOf(facts: HistoryFacts, { keptMs }: SpacePolicy): number {
  const youngBytes = writtenSince(facts, facts.present.at - keptMs);
  return facts.storedBytes - Math.max(0, historyBytesOf(facts) - youngBytes);
}

/** Returns the time at which enough history will be old enough for a compaction to free the part `STEP` of the quota. */
export function nextRoomAt(facts: HistoryFacts, { quotaBytes, keptMs }: SpacePolicy): number {
  const wantedBytes = writtenUpTo(facts, facts.freedRevision) + STEP * quotaBytes;
  return (facts.samples.find(({ writtenBytes }) => writtenBytes >= wantedBytes) ?? facts.present).at + keptMs;
}

/**
 * Returns the samples of a member that starts. The store has no times, so history of unknown age counts as written now.
 *
 * @param ages Oldest first.
 */
export function firstSamples(size: StoreSize, ages: readonly RevisionAge[], now: number): HistorySample[] {
  const { revision: newest, compactRevision, storedBytes } = size;
  const known = ages.filter(({ revision }) => revision > compactRevision && revision < newest);
  // After a crash the state may be behind the ages.
  known.push({ revision: newest, ageMs: ages.find(({ revision }) => revision >= newest)?.ageMs ?? 0 });
  const samples = known.map(({ revision, ageMs }) => ({
    at: now - ageMs,
    revision,
    writtenBytes: (storedBytes * (revision - compactRevision)) / Math.max(1, newest - compactRevision),
  }));
  return newest > compactRevision
    ? [{ at: samples[0]!.at, revision: compactRevision, writtenBytes: 0 }, ...samples]
    : samples;
}

/**
 * Adds a sample, and drops those of history that is already deleted. If there are still too many, it drops the one whose neighbours are
 * closest in time.
 */
export function withSample(
  samples: readonly HistorySample[],
  sample: HistorySample,
  freedRevision: Revision,
): HistorySample[] {
  const first = samples.findLastIndex(({ revision }) => revision <= freedRevision);
  const kept = [...samples.slice(Math.max(0, first)), sample];
  if (kept.length <= SAMPLES_MAX) return kept;
  // Dropping a sample leaves a gap in which the age of revisions is unknown, and that can delay a compaction. Gaps among recent samples
  // matter most, so the length of a gap is divided by its age.
  const lossAt = (at: number): number =>
    (kept[at + 1]!.at - kept[at - 1]!.at) / (1 + sample.at - kept[at - 1]!.at);
  let least = 1;
  for (let at = 2; at < kept.length - 1; at += 1) if (lossAt(at) < lossAt(least)) least = at;
  return kept.toSpliced(least, 1);
}

/** Estimates the bytes written since `time`. If that is before the first sample, only the bytes since that sample count. */
function writtenSince({ samples, present }: HistoryFacts, time: number): number {
  const before = samples.findLast(({ at }) => at <= time) ?? samples[0] ?? present;
  return present.writtenBytes - before.writtenBytes;
}

function writtenUpTo(facts: HistoryFacts, revision: Revision): number {
  return interpolate(facts, "revision", revision, "writtenBytes");
}

type Axis = "revision" | "writtenBytes";

/** Converts a revision to the bytes written up to it, or the reverse. All revisions between two samples are taken to be equally large. */
function interpolate({ samples, present }: HistoryFacts, given: Axis, value: number, wanted: Axis): number {
  const next = samples.findIndex((sample) => sample[given] >= value);
  const [from, to] = next === -1 ? [samples.at(-1), present] : [samples[next - 1], samples[next]!];
  if (from === undefined || to[given] <= value) return to[wanted];
  return from[wanted] + ((to[wanted] - from[wanted]) * (value - from[given])) / (to[given] - from[given]);
}
