/**
 * Records upper bounds for the times at which a member wrote its last entries before a crash.
 *
 * A member of a replaced cluster must know whether it has accepted writes since the recovery was requested.
 * The timeline file lacks the last seconds before a crash, and the modification time of the anchor file
 * changes with each start and election. So each start records where the log ends, and when the anchor file
 * had last changed. All entries up to that point were written by then, however often the member runs
 * afterwards.
 *
 * The file also lists the starts themselves, by which a backup agent detects a rollback: see `continuity.ts`
 * of libs/backup.
 */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { LOGGED_START_SCHEMA, appendStart, type LoggedStart } from "@quorate/backup";
import { replaceFileAsync } from "@quorate/files";
import type { LogEnd } from "@quorate/lineage";
import { ANCHOR_FILE } from "@quorate/member-directory";
import { tryReadJsonFile, formatStoredJson } from "@quorate/storage";
import * as z from "zod";

const LOG_TIMES_FILE = "log-times.json";
export const LOG_TIMES_FORMAT = 1;
/**
 * How many recorded log ends the file keeps. For an entry that is older than all of them, the estimated write
 * time is later than the real one. That errs on the safe side: no write is discarded by mistake.
 */
const RECORDED_LOG_ENDS_MAX = 32;
const LOG_TIME_SCHEMA = z.object({ term: z.int(), index: z.int(), by: z.number() });
const LOG_TIMES_FILE_SPEC = {
  format: LOG_TIMES_FORMAT,
  schema: z.object({
    directoryId: z.string(),
    times: z.array(LOG_TIME_SCHEMA),
    starts: z.array(LOGGED_START_SCHEMA).default([]),
  }),
};

/**
 * A recorded end of the log: the entry with this term and index was written no later than `by`, in
 * milliseconds since 1970.
 */
export type LogTime = Readonly<z.infer<typeof LOG_TIME_SCHEMA>>;

/** Returns `times` with the current end of the log appended, unless that end is recorded already. */
export function withLogTime(
  times: readonly LogTime[],
  { term, index }: LogEnd,
  writtenByTime: number,
): readonly LogTime[] {
  const lastRecorded = times.at(-1);
  if (lastRecorded?.term === term && lastRecorded.index === index) return times;
  // If the log is shorter now, drop the times of the missing entries, because new entries will reuse their
  // indexes.
  return [...times.filter((time) => time.index < index), { term, index, by: writtenByTime }].slice(
    -RECORDED_LOG_ENDS_MAX,
  );
}

/** Returns the earliest time at which the log is known to have contained this entry. */
export function findWriteTimeBound(times: readonly LogTime[], { term, index }: LogEnd): number | undefined {
  return times.find((time) => term <= time.term && index <= time.index)?.by;
}

export function readLogTimes(nodeDir: string, directoryId: string): readonly LogTime[] {
  return readLogTimesFile(nodeDir, directoryId)?.times ?? [];
}

/**
 * Records a start of the member, with the end of its log, in `log-times.json`.
 *
 * @param anchorModifiedAt When the anchor file had last changed before this start; `undefined` at the first
 *   start.
 * @returns All recorded starts, including this start.
 */
export async function recordStart(
  nodeDir: string,
  directoryId: string,
  { term, ...start }: LoggedStart & LogEnd,
  anchorModifiedAt: number | undefined,
): Promise<readonly LoggedStart[]> {
  const { times: earlierTimes = [], starts: earlierStarts = [] } =
    readLogTimesFile(nodeDir, directoryId) ?? {};
  const times =
    anchorModifiedAt === undefined
      ? earlierTimes
      : withLogTime(earlierTimes, { term, index: start.index }, anchorModifiedAt);
  const starts = appendStart(earlierStarts, start);
  // Ignore a failed write, because a member with a full disk must still start. The only effect on its log
  // entries is that their estimated write times are later than the real ones.
  await replaceFileAsync(
    join(nodeDir, LOG_TIMES_FILE),
    formatStoredJson(LOG_TIMES_FILE_SPEC, { directoryId, times, starts }),
  ).catch(() => undefined);
  return starts;
}

function readLogTimesFile(
  nodeDir: string,
  directoryId: string,
): z.infer<typeof LOG_TIMES_FILE_SPEC.schema> | undefined {
  // eslint-disable-next-line quorate/no-blocking-calls -- at the start
  const stored = tryReadJsonFile(join(nodeDir, LOG_TIMES_FILE), LOG_TIMES_FILE_SPEC);
  return stored?.directoryId === directoryId ? stored : undefined;
}

/**
 * Returns the modification time of the anchor file, or `undefined` if the file doesn't exist yet. The anchor
 * file records the end of the log, and is updated within a tenth of a second of each log write.
 */
export async function anchorChangedAt(nodeDir: string): Promise<number | undefined> {
  return (await stat(join(nodeDir, ANCHOR_FILE)).catch(() => undefined))?.mtimeMs;
}
