// Lists the jobs that are in one state. A page first finds the ids of its jobs, and then reads these jobs at
// the same revision.
import { successorOf } from "@quorate/base";
import { findAbandonedJobs } from "./abandoned-jobs";
import { toJobRecord, type JobRecord, type JobState } from "./job-record";
import { encodeCursor, cursorProblem, cursorPosition } from "./page-cursor";
import { estimatePayloadBytes } from "./payload-size";
import { AFTER_DIGITS, encodeUtf8, type QueueLayout } from "./queue-layout";
import type { QueueStore, ReadRanges, StoredKey } from "./queue-store";

export const PAGE_JOBS_MAX = 1000;
const DEFAULT_PAGE_JOBS = 100;
/** A page ends with the job that takes its payloads above this size. */
const PAGE_BYTES = 4 * 1024 * 1024;
/** The most jobs that one transaction reads, with two operations for each. */
const JOBS_PER_READ = 32;
/** The most keys that a search for running jobs reads at once, at each end. */
const SCAN_KEYS = 2000;

export interface PageRequest {
  /** The `next` of the page before. */
  readonly after?: string | undefined;
  /** Default: 100. */
  readonly limit?: number | undefined;
}

export interface RecordPage {
  readonly jobs: readonly JobRecord[];
  /** Missing on the last page. */
  readonly next?: string;
}

/** A job that belongs to a list. */
interface Entry {
  readonly id: string;
  /** The job's sort key in the list, if that isn't its id. */
  readonly position?: string;
  readonly untilMs?: number;
  readonly taken?: StoredKey;
}

/** Returns the first `count` entries of a list from a position on. Its first read fixes the revision. */
type FindEntries = (from: string, count: number, layout: QueueLayout, read: ReadRanges) => Promise<Entry[]>;

const FINDERS: Readonly<Record<JobState, FindEntries>> = {
  waiting: findWaiting,
  delayed: findDelayed,
  running: findRunning,
  dead: findDead,
};

/** Returns jobs in the order of their ids, and delayed ones in the order of their times. */
export async function readPage(
  state: JobState,
  { after, limit = DEFAULT_PAGE_JOBS }: PageRequest,
  layout: QueueLayout,
  store: QueueStore,
): Promise<RecordPage> {
  if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_JOBS_MAX)
    throw new RangeError(`A page has 1 to ${PAGE_JOBS_MAX} jobs, not ${limit}`);
  const problem = cursorProblem(state, after);
  if (problem !== undefined) throw new RangeError(problem);
  const read = atOneRevision(store);
  const from = after === undefined ? "" : `${cursorPosition(after)}\0`;
  const entries = await FINDERS[state](from, limit + 1, layout, read);
  const pageEntries = entries.slice(0, limit);
  const jobs: JobRecord[] = [];
  let bytes = 0;
  let consumed = 0;
  while (consumed < pageEntries.length && bytes <= PAGE_BYTES) {
    for (const job of await readJobs(state, firstBatch(pageEntries.slice(consumed)), layout, read)) {
      consumed += 1;
      if (job === undefined) continue;
      jobs.push(job);
      bytes += job.value.length;
      if (bytes > PAGE_BYTES) break;
    }
  }
  const last = entries[consumed - 1];
  return {
    jobs,
    ...(consumed < entries.length && { next: encodeCursor(state, last!.position ?? last!.id) }),
  };
}

function atOneRevision(store: QueueStore): ReadRanges {
  let pinnedRevision: number | undefined;
  return async (reads) => {
    const { results, revision } = await store.read(reads, pinnedRevision);
    pinnedRevision ??= revision;
    return results;
  };
}

/** Returns the leading entries that fit into one read. Most ids encode the size of their payloads. */
function firstBatch(entries: readonly Entry[]): readonly Entry[] {
  let bytes = 0;
  const end = entries.findIndex(({ id }) => (bytes += estimatePayloadBytes(id) ?? 0) > PAGE_BYTES);
  return entries.slice(0, Math.min(JOBS_PER_READ, end < 0 ? Infinity : end + 1));
}

/** @returns `undefined` for an entry whose payload somebody has deleted. */
async function readJobs(
  state: JobState,
  entries: readonly Entry[],
  layout: QueueLayout,
  read: ReadRanges,
): Promise<(JobRecord | undefined)[]> {
  const parts = state === "dead" ? (["dead", "causes"] as const) : (["jobs", "excused"] as const);
  const results = await read(entries.flatMap(({ id }) => parts.map((part) => layout.only(part, id))));
  return entries.map(({ id, taken, untilMs }, index) => {
    const [payload, metadata] = results.slice(2 * index, 2 * index + 2).map(({ keyValues }) => keyValues[0]);
    return payload && toJobRecord(id, { [parts[0]]: payload, [parts[1]]: metadata, taken }, untilMs);
  });
}

/**
 * Finds the waiting jobs. These include the jobs of dead workers, which have no key in `ready` until a worker
 * requeues them.
 */
async function findWaiting(...[from, count, layout, read]: Parameters<FindEntries>): Promise<Entry[]> {
  const [ready, nested] = await read([
    { ...layout.between("ready", from), limit: count, keysOnly: true },
    layout.nested,
  ]);
  const entries = ready!.keyValues.map((key) => ({ id: layout.idOf("ready", key)! }));
  const ids = { from, to: entries[count - 1]?.id, hasNested: layout.nestedCountOf(nested!) > 0 };
  let abandoned = 0;
  for await (const jobs of findAbandonedJobs(ids, layout, read)) {
    for (const job of jobs) entries.push({ id: layout.idOf("jobs", job)! });
    abandoned += jobs.length;
    if (abandoned >= count) break;
  }
  return firstById(entries, count);
}

async function findDelayed(...[from, count, layout, read]: Parameters<FindEntries>): Promise<Entry[]> {
  if (from >= AFTER_DIGITS) return [];
  const range = layout.between("delayed", from || "0", AFTER_DIGITS);
  const [delayed] = await read([{ ...range, limit: count, keysOnly: true }]);
  return delayed!.keyValues.map((key) => ({
    ...layout.delayOf(key),
    position: layout.idOf("delayed", key)!,
  }));
}

/**
 * Running jobs share the part `taken` with the delayed ones, and only a key's lease tells them apart. A part
 * of their own would cost two more writes for each job. But their number is known, and they are usually among
 * the oldest or the newest jobs. So the search goes inward from both ends, and stops when it has found them
 * all.
 */
async function findRunning(...[from, count, layout, read]: Parameters<FindEntries>): Promise<Entry[]> {
  const counts = [layout.all("taken"), layout.delays].map((range) => ({ ...range, countOnly: true }));
  const [taken, delayed] = await read(counts);
  const running = taken!.count - delayed!.count;
  const runningJobs = new Map<string, Entry>();
  const collectRunning = (keys: readonly StoredKey[]): number => {
    const leased = keys.filter(({ lease }) => lease !== 0n);
    for (const key of leased) runningJobs.set(key.keyText, { id: layout.idOf("taken", key)!, taken: key });
    return leased.length;
  };
  let remainingRange = layout.between("taken", from);
  let foundAtFront = 0;
  for (let limit = count; ; limit = Math.min(SCAN_KEYS, 2 * limit)) {
    const ends = [false, true].map((isDescending) => ({
      ...remainingRange,
      limit,
      keysOnly: true,
      isDescending,
    }));
    const [front, back] = await read(ends);
    foundAtFront += collectRunning(front!.keyValues);
    collectRunning(back!.keyValues);
    if (foundAtFront >= count || runningJobs.size >= running || front!.count <= 2 * limit)
      return firstById([...runningJobs.values()], count);
    remainingRange = { start: successorOf(front!.keyValues.at(-1)!.key), end: back!.keyValues.at(-1)!.key };
  }
}

async function findDead(...[from, count, layout, read]: Parameters<FindEntries>): Promise<Entry[]> {
  const [dead] = await read([{ ...layout.between("dead", from), limit: count, keysOnly: true }]);
  return dead!.keyValues.map((key) => ({ id: layout.idOf("dead", key)! }));
}

/** Returns the first `count` entries by id, sorted bytewise as in the store. */
function firstById(entries: readonly Entry[], count: number): Entry[] {
  return entries
    .map((entry) => ({ entry, hex: encodeUtf8(entry.id).toHex() }))
    .sort((left, right) => (left.hex < right.hex ? -1 : 1))
    .slice(0, count)
    .map(({ entry }) => entry);
}
