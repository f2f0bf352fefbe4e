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
/** The size limit of a page's payloads. The job that exceeds the limit is the last job of the page. */
const PAGE_BYTES_MAX = 4 * 1024 * 1024;
/** The maximum number of jobs that one transaction reads. Each job needs two range reads in it. */
const JOBS_PER_READ = 32;
/**
 * The maximum number of keys that the search for running jobs reads at once from each end of the key range.
 */
const KEYS_PER_SCAN_MAX = 2000;

export interface PageRequest {
  /** The cursor that the previous page returned as `next`. */
  readonly after?: string | undefined;
  /** The maximum number of jobs on the page. Default: 100. */
  readonly limit?: number | undefined;
}

export interface RecordPage {
  readonly jobs: readonly JobRecord[];
  /** The cursor of the next page. Missing on the last page. */
  readonly next?: string;
}

/** A job that was found for a listing, before its payload is read. */
interface ListedJob {
  readonly id: string;
  /** The job's sort key in the list, if that isn't its id. */
  readonly position?: string;
  /** When a delayed job is due, in milliseconds since 1970. */
  readonly untilMs?: number;
  /** A running job's key in `taken`, which is attached to its worker's lease. */
  readonly taken?: StoredKey;
}

/**
 * Finds the first `count` jobs of a listing, starting at the sort key `from`. The first read pins the
 * revision for all later reads.
 */
type FindListedJobs = (
  from: string,
  count: number,
  layout: QueueLayout,
  read: ReadRanges,
) => Promise<ListedJob[]>;

const JOB_FINDERS_BY_STATE: Readonly<Record<JobState, FindListedJobs>> = {
  waiting: findWaiting,
  delayed: findDelayed,
  running: findRunning,
  dead: findDead,
};

/**
 * Reads one page of the jobs in a state. Jobs are sorted by id, except delayed jobs, which are sorted by due
 * time.
 */
export async function readPage(
  state: JobState,
  { after, limit = DEFAULT_PAGE_JOBS }: PageRequest,
  layout: QueueLayout,
  store: QueueStore,
): Promise<RecordPage> {
  if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_JOBS_MAX)
    throw new RangeError(`A page has 1 to ${PAGE_JOBS_MAX} jobs, not ${limit}`);
  const cursorError = cursorProblem(state, after);
  if (cursorError !== undefined) throw new RangeError(cursorError);
  const read = atOneRevision(store);
  const from = after === undefined ? "" : `${cursorPosition(after)}\0`;
  const listedJobs = await JOB_FINDERS_BY_STATE[state](from, limit + 1, layout, read);
  const jobsOnPage = listedJobs.slice(0, limit);
  const jobs: JobRecord[] = [];
  let payloadBytes = 0;
  let jobsRead = 0;
  while (jobsRead < jobsOnPage.length && payloadBytes <= PAGE_BYTES_MAX) {
    for (const job of await readJobs(state, firstBatch(jobsOnPage.slice(jobsRead)), layout, read)) {
      jobsRead += 1;
      if (job === undefined) continue;
      jobs.push(job);
      payloadBytes += job.value.length;
      if (payloadBytes > PAGE_BYTES_MAX) break;
    }
  }
  const lastJobRead = listedJobs[jobsRead - 1];
  return {
    jobs,
    ...(jobsRead < listedJobs.length && {
      next: encodeCursor(state, lastJobRead!.position ?? lastJobRead!.id),
    }),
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

/**
 * Returns the first jobs of the list that fit into one read. Their payload sizes are estimated from their
 * ids, most of which encode the size.
 */
function firstBatch(listedJobs: readonly ListedJob[]): readonly ListedJob[] {
  let bytes = 0;
  const end = listedJobs.findIndex(({ id }) => (bytes += estimatePayloadBytes(id) ?? 0) > PAGE_BYTES_MAX);
  return listedJobs.slice(0, Math.min(JOBS_PER_READ, end < 0 ? Infinity : end + 1));
}

/**
 * Reads the records of the listed jobs.
 *
 * @returns `undefined` in place of a job whose payload was deleted.
 */
async function readJobs(
  state: JobState,
  listedJobs: readonly ListedJob[],
  layout: QueueLayout,
  read: ReadRanges,
): Promise<(JobRecord | undefined)[]> {
  const parts = state === "dead" ? (["dead", "causes"] as const) : (["jobs", "excused"] as const);
  const results = await read(listedJobs.flatMap(({ id }) => parts.map((part) => layout.only(part, id))));
  return listedJobs.map(({ id, taken, untilMs }, index) => {
    const [payload, metadata] = results.slice(2 * index, 2 * index + 2).map(({ keyValues }) => keyValues[0]);
    return payload && toJobRecord(id, { [parts[0]]: payload, [parts[1]]: metadata, taken }, untilMs);
  });
}

/**
 * Finds the waiting jobs. These include the jobs of dead workers, which have no key in `ready` until a worker
 * requeues them.
 */
async function findWaiting(...[from, count, layout, read]: Parameters<FindListedJobs>): Promise<ListedJob[]> {
  const [ready, nested] = await read([
    { ...layout.between("ready", from), limit: count, keysOnly: true },
    layout.nested,
  ]);
  const waitingJobs = ready!.keyValues.map((key) => ({ id: layout.idOf("ready", key)! }));
  const idRange = { from, to: waitingJobs[count - 1]?.id, hasNested: layout.nestedCountOf(nested!) > 0 };
  let abandonedCount = 0;
  for await (const jobs of findAbandonedJobs(idRange, layout, read)) {
    for (const job of jobs) waitingJobs.push({ id: layout.idOf("jobs", job)! });
    abandonedCount += jobs.length;
    if (abandonedCount >= count) break;
  }
  return firstById(waitingJobs, count);
}

async function findDelayed(...[from, count, layout, read]: Parameters<FindListedJobs>): Promise<ListedJob[]> {
  if (from >= AFTER_DIGITS) return [];
  const range = layout.between("delayed", from || "0", AFTER_DIGITS);
  const [delayed] = await read([{ ...range, limit: count, keysOnly: true }]);
  return delayed!.keyValues.map((key) => ({
    ...layout.delayOf(key),
    position: layout.idOf("delayed", key)!,
  }));
}

/**
 * Finds the running jobs. Running and delayed jobs both have a key in `taken`, and differ only in whether
 * that key has a lease. A separate key for running jobs would cost two more writes for each job. But the
 * number of running jobs is known, and they are usually among the oldest or the newest jobs. So the search
 * scans inward from both ends, and stops when it has found them all.
 */
async function findRunning(...[from, count, layout, read]: Parameters<FindListedJobs>): Promise<ListedJob[]> {
  const countRequests = [layout.all("taken"), layout.delays].map((range) => ({ ...range, countOnly: true }));
  const [taken, delayed] = await read(countRequests);
  const runningCount = taken!.count - delayed!.count;
  const runningJobs = new Map<string, ListedJob>();
  const collectRunning = (keys: readonly StoredKey[]): number => {
    const leased = keys.filter(({ lease }) => lease !== 0n);
    for (const key of leased) runningJobs.set(key.keyText, { id: layout.idOf("taken", key)!, taken: key });
    return leased.length;
  };
  let remainingRange = layout.between("taken", from);
  let runningFoundAtFront = 0;
  for (let limit = count; ; limit = Math.min(KEYS_PER_SCAN_MAX, 2 * limit)) {
    const readsFromBothEnds = [false, true].map((isDescending) => ({
      ...remainingRange,
      limit,
      keysOnly: true,
      isDescending,
    }));
    const [front, back] = await read(readsFromBothEnds);
    runningFoundAtFront += collectRunning(front!.keyValues);
    collectRunning(back!.keyValues);
    if (runningFoundAtFront >= count || runningJobs.size >= runningCount || front!.count <= 2 * limit)
      return firstById([...runningJobs.values()], count);
    remainingRange = { start: successorOf(front!.keyValues.at(-1)!.key), end: back!.keyValues.at(-1)!.key };
  }
}

async function findDead(...[from, count, layout, read]: Parameters<FindListedJobs>): Promise<ListedJob[]> {
  const [dead] = await read([{ ...layout.between("dead", from), limit: count, keysOnly: true }]);
  return dead!.keyValues.map((key) => ({ id: layout.idOf("dead", key)! }));
}

/** Returns the first `count` jobs by id, sorted bytewise as in the store. */
function firstById(entries: readonly ListedJob[], count: number): ListedJob[] {
  return entries
    .map((entry) => ({ entry, hex: encodeUtf8(entry.id).toHex() }))
    .sort((left, right) => (left.hex < right.hex ? -1 : 1))
    .slice(0, count)
    .map(({ entry }) => entry);
}
