/**
 * Bounds the time of a member's last writes from before a crash.
 *
 * A former member must know whether it has taken writes since a recovery was ordered. The timeline lacks the
 * last seconds before a crash, and the time of the anchor file changes with each start and election. So each
 * start records where the log ends, and when the anchor had last changed. All entries up to there were
 * written by then, however often the member runs afterwards.
 *
 * The file also lists the starts themselves, by which a backup agent detects a rollback: see `continuity.ts`
 * of libs/backup.
 */
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { LOGGED_START, appendStart, type LoggedStart } from "@quorate/backup";
import { replaceFileAsync } from "@quorate/files";
import type { LogEnd } from "@quorate/lineage";
import { ANCHOR_FILE } from "@quorate/member-directory";
import { tryReadJsonFile, formatStoredJson } from "@quorate/storage";
import * as z from "zod";

const FILE = "log-times.json";
export const LOG_TIMES_FORMAT = 1;
/**
 * How many start times are kept. An entry that is older than all of them gets a later time than its true one,
 * so no write is discarded by mistake.
 */
const TIMES_MAX = 32;
const LOG_TIME = z.object({ term: z.int(), index: z.int(), by: z.number() });
const LOG_TIMES_JSON = {
  format: LOG_TIMES_FORMAT,
  schema: z.object({
    directoryId: z.string(),
    times: z.array(LOG_TIME),
    starts: z.array(LOGGED_START).default([]),
  }),
};

/** The log ended with this entry at the time `by`, in milliseconds since 1970. */
export type LogTime = Readonly<z.infer<typeof LOG_TIME>>;

/** Returns the times with the end of the log at this start added, unless it is recorded already. */
export function withLogTime(
  times: readonly LogTime[],
  { term, index }: LogEnd,
  by: number,
): readonly LogTime[] {
  const last = times.at(-1);
  if (last?.term === term && last.index === index) return times;
  // If the log is shorter now, other entries will reuse the indexes of the missing ones.
  return [...times.filter((time) => time.index < index), { term, index, by }].slice(-TIMES_MAX);
}

/** Returns the earliest time at which the log is known to have had this entry. */
export function writtenBy(times: readonly LogTime[], { term, index }: LogEnd): number | undefined {
  return times.find((time) => term <= time.term && index <= time.index)?.by;
}

export function readLogTimes(nodeDir: string, directoryId: string): readonly LogTime[] {
  return readFile(nodeDir, directoryId)?.times ?? [];
}

/**
 * Records a start, with the end of the log, in the file.
 *
 * @param by When the anchor had last changed before this start; `undefined` at the first one.
 * @returns The starts up to this one.
 */
export async function recordStart(
  nodeDir: string,
  directoryId: string,
  { term, ...start }: LoggedStart & LogEnd,
  by: number | undefined,
): Promise<readonly LoggedStart[]> {
  const { times: earlier = [], starts: others = [] } = readFile(nodeDir, directoryId) ?? {};
  const times = by === undefined ? earlier : withLogTime(earlier, { term, index: start.index }, by);
  const starts = appendStart(others, start);
  // A member with a full disk must still start. Its writes then count as later than they were.
  await replaceFileAsync(
    join(nodeDir, FILE),
    formatStoredJson(LOG_TIMES_JSON, { directoryId, times, starts }),
  ).catch(() => undefined);
  return starts;
}

function readFile(nodeDir: string, directoryId: string): z.infer<typeof LOG_TIMES_JSON.schema> | undefined {
  // eslint-disable-next-line quorate/no-blocking-calls -- at the start
  const stored = tryReadJsonFile(join(nodeDir, FILE), LOG_TIMES_JSON);
  return stored?.directoryId === directoryId ? stored : undefined;
}

/**
 * Returns when the anchor file last changed, or `undefined` if there is none yet. The anchor follows each
 * write within a tenth of a second.
 *
 * @returns `undefined` if there is no anchor yet.
 */
export async function anchorChangedAt(nodeDir: string): Promise<number | undefined> {
  return (await stat(join(nodeDir, ANCHOR_FILE)).catch(() => undefined))?.mtimeMs;
}
