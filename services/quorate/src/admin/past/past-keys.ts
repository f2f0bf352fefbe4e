/** Finds the keys of an earlier time or revision: in the cluster's history if that still has them, and otherwise in the backups. */
import { pause } from "@quorate/base";
import type { DeletedKey, QuorateClient } from "@quorate/client";
import type { RevisionTime } from "@quorate/inspection";
import { CALL_TIMEOUT_MS, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { timeText } from "../../terminal/time-text";
import type { BackupChoice } from "../restore/restore-flags";
import type { Moment } from "./as-of";
import { backupPages, type KeyPage } from "./backup-pages";
import { currentHeader, isReadable, unless, type KeySelection } from "./cluster-reads";

/** The selected keys, from any source of the past. */
export interface PastKeys {
  readonly source: "history" | "backups" | "snapshot";
  /** There is at least one page. */
  readonly pages: AsyncIterable<KeyPage> | Iterable<KeyPage>;
  readonly notes: readonly string[];
  /** Says which selected keys the pages lack. It is complete when they have been read. */
  readonly gaps: string[];
  /** Set for the last deletion: its keys, as binary strings. All of them are missing. */
  readonly deletions?: ReadonlyMap<string, DeletedKey>;
  /** Set if the revision may be inexact. Reads the keys of a later one in the same way. @throws {CommandError} */
  readonly pagesAt?: (revision: number) => Promise<AsyncIterable<KeyPage>>;
}

export interface PastRequest {
  readonly moment: Moment;
  readonly selection: KeySelection;
  /** True if the user has named the backups. They are then preferred to a history that knows the time only roughly. */
  readonly hasBackups: boolean;
  /** Leaves the history out. */
  readonly needsBackups: boolean;
  /** @throws {CommandError} It is not known where they are. */
  readonly findBackups: (why: string) => Promise<BackupChoice>;
}

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "inspection">;

/** The backups know a time no better than this, in milliseconds. */
const EXACT_MS = 2000;
/** The newest revision gets its time within about a second. */
const UNTIMED = { attempts: 6, pauseMs: 500 };

/** @throws {CommandError} Neither source has that moment. */
export async function pastKeys(request: PastRequest, client: Client): Promise<PastKeys> {
  const { moment, selection, hasBackups, needsBackups, findBackups } = request;
  if ("time" in moment && !hasBackups && (await timesOf([1], client)) === undefined)
    throw new CommandError(
      "etcd doesn't record when a revision was written. Give --as-of a revision, or give --from a snapshot of that time.",
    );
  const found = needsBackups ? undefined : await inHistory(moment, selection, client);
  const isRough = found?.knownUntil !== undefined;
  const latest =
    "time" in moment && !needsBackups ? await latestAt(moment.time, selection, client) : undefined;
  const limited = async function* (pages: AsyncIterable<KeyPage>): AsyncGenerator<KeyPage> {
    for await (const page of pages) {
      const bound = "time" in moment ? Math.min(page.latestRevision ?? Infinity, latest ?? Infinity) : 0;
      yield { ...page, latestRevision: bound === Infinity ? undefined : Math.max(bound, page.revision) };
    }
  };
  let store: BackupChoice | undefined;
  const pagesAt = async (revision: number): Promise<AsyncIterable<KeyPage>> => {
    if (!needsBackups && (await isReadable(revision, selection, client)))
      return historyPages(revision, selection, client);
    store ??= await findBackups(`Revision ${revision} is compacted`);
    return backupPages({ ...store, toRevision: `${revision}` }, selection, client);
  };
  if (
    found !== undefined &&
    !(isRough && hasBackups) &&
    (await isReadable(found.revision, selection, client))
  ) {
    const notes =
      found.knownUntil === undefined
        ? []
        : [
            `The history knows that time only roughly, so this is the state of ${timeText(found.knownUntil)}. ` +
              "For a later one, give a revision, or give --from: backups know each second.",
          ];
    return {
      source: "history",
      pages: limited(historyPages(found.revision, selection, client)),
      notes,
      gaps: [],
      pagesAt,
    };
  }
  store = await findBackups(
    found === undefined
      ? `The history doesn't reach back to ${"time" in moment ? timeText(moment.time) : "that revision"}`
      : `Revision ${found.revision} is compacted`,
  );
  const revisionAtTime = isRough ? undefined : found?.revision;
  const point =
    "time" in moment
      ? { toTime: timeText(moment.time), revisionAtTime }
      : { toRevision: `${moment.revision}` };
  const pages = limited(backupPages({ ...store, ...point }, selection, client));
  return { source: "backups", pages, notes: [], gaps: [], pagesAt };
}

/**
 * Returns the revision of a moment: for a time, the last one that was certainly written by then. `undefined` if the cluster can't tell.
 *
 * `knownUntil` is set if later revisions may also be from before that time.
 */
export async function inHistory(
  moment: Moment,
  selection: KeySelection,
  client: Client,
): Promise<{ readonly revision: number; readonly knownUntil?: number } | undefined> {
  const { revision: newest } = await currentHeader(selection, client);
  if ("revision" in moment) {
    if (moment.revision <= newest) return moment;
    throw new CommandError(`There is no revision ${moment.revision} yet: the cluster is at ${newest}.`);
  }
  const { before, after, isTimed } = await bisect(newest, ({ latest }) => latest > moment.time, client);
  if (!isTimed) return undefined;
  const until = after > newest ? moment.time : ((await periodOf(after, client))?.earliest ?? moment.time);
  return moment.time - until > EXACT_MS ? { revision: before, knownUntil: until } : { revision: before };
}

/** Returns the last revision that may have been written by a time; `undefined` if the cluster knows no times. */
export async function latestAt(
  time: number,
  selection: KeySelection,
  client: Client,
): Promise<number | undefined> {
  const { revision: newest } = await currentHeader(selection, client);
  for (let attempt = 1; ; attempt += 1) {
    const { before, after, isTimed, isSure } = await bisect(
      newest,
      ({ earliest }) => earliest > time,
      client,
    );
    if (isSure) return before;
    if (!isTimed) return undefined;
    if (after > newest || attempt === UNTIMED.attempts) return newest;
    await pause(UNTIMED.pauseMs);
  }
}

/** Two revisions that follow each other. */
interface Boundary {
  readonly before: number;
  readonly after: number;
  /** Whether the cluster knows the time of `before`, and that of `after`. */
  readonly isTimed: boolean;
  readonly isSure: boolean;
}

/** Finds the first revision that is later than some time. The oldest revisions may have no time, and the very newest may not have one yet. */
async function bisect(
  newest: number,
  isLater: (period: RevisionTime) => boolean,
  client: Client,
): Promise<Boundary> {
  let found = { before: 0, after: newest + 1, isTimed: false, isSure: false };
  while (found.after - found.before > 1) {
    const middle = Math.floor((found.before + found.after) / 2);
    const period = await periodOf(middle, client);
    const hasTime = period !== undefined;
    if (hasTime ? isLater(period) : found.isTimed) found = { ...found, after: middle, isSure: hasTime };
    else found = { ...found, before: middle, isTimed: hasTime };
  }
  return found;
}

async function periodOf(revision: number, client: Client): Promise<RevisionTime | undefined> {
  return (await timesOf([revision], client))?.get(revision);
}

/** `undefined` at etcd, which has no times. Any other failure would lead a search to a wrong revision. */
export async function timesOf(
  revisions: readonly number[],
  client: Pick<Client, "inspection">,
): Promise<ReadonlyMap<number, RevisionTime> | undefined> {
  const read = withRetries((options) => client.inspection.revisionTimes(revisions, options));
  return await unless("UNIMPLEMENTED", read);
}

async function* historyPages(
  revision: number,
  { range, has }: KeySelection,
  client: Client,
): AsyncGenerator<KeyPage> {
  // One namespace is a small part of a Kubernetes, so only its own values are fetched.
  const keysOnly = has !== undefined;
  for await (const page of client.pages(range, { revision, keysOnly, timeoutMs: CALL_TIMEOUT_MS })) {
    const reads = page.keyValues
      .filter(({ key }) => has?.(key) ?? true)
      .map(async (found) =>
        keysOnly ? (await withRetries((options) => client.get(found.key, { ...options, revision })))! : found,
      );
    yield { revision, keyValues: await Promise.all(reads) };
  }
}
