/**
 * Finds the keys of an earlier time or revision: in the cluster's history if that still has them, and
 * otherwise in the backups.
 */
import { pause } from "@quorate/base";
import type { DeletedKey, QuorateClient } from "@quorate/client";
import type { RevisionTime } from "@quorate/inspection";
import { CALL_TIMEOUT_MS, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { timeText } from "../../terminal/time-text";
import type { BackupChoice } from "../restore/restore-flags";
import type { Moment } from "./as-of";
import { backupPages, type KeyPage } from "./backup-pages";
import { currentHeader, isReadable, ignoreErrorCode, type KeySelection } from "./cluster-reads";

/** The selected keys as they were at some earlier point, from the history, the backups or a snapshot. */
export interface PastKeys {
  readonly source: "history" | "backups" | "snapshot";
  /** The keys, in pages. There is at least one page. */
  readonly pages: AsyncIterable<KeyPage> | Iterable<KeyPage>;
  readonly warnings: readonly string[];
  /** Messages about selected keys that the pages lack. The list is complete once all pages have been read. */
  readonly gaps: string[];
  /** Set when the last deletion is undone: the deleted keys, as binary strings. None of them exists now. */
  readonly deletions?: ReadonlyMap<string, DeletedKey>;
  /**
   * Reads the keys of a later revision in the same way. Set if the revision may be inexact.
   *
   * @throws {CommandError} That revision can't be read.
   */
  readonly pagesAt?: (revision: number) => Promise<AsyncIterable<KeyPage>>;
}

export interface PastRequest {
  readonly moment: Moment;
  readonly selection: KeySelection;
  /**
   * True if the user has named the backups. They are then preferred to a history that knows the time only
   * roughly.
   */
  readonly hasBackups: boolean;
  /** True if only the backups may be read, and not the cluster's history. */
  readonly needsBackups: boolean;
  /**
   * Finds the cluster's backups.
   *
   * @throws {CommandError} Their location is unknown.
   */
  readonly findBackups: (reason: string) => Promise<BackupChoice>;
}

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "inspection">;

/** The precision of times in the backups. The history counts as exact if it is at least as precise. */
const BACKUP_TIME_PRECISION_MS = 2000;
/** How to wait for the timestamp of the newest revision, which it gets within about a second. */
const TIMESTAMP_RETRY = { attempts: 6, pauseMs: 500 };

/**
 * Finds the selected keys of an earlier time or revision.
 *
 * @throws {CommandError} Neither the history nor the backups have that point.
 */
export async function pastKeys(request: PastRequest, client: Client): Promise<PastKeys> {
  const { moment, selection, hasBackups, needsBackups, findBackups } = request;
  if ("time" in moment && !hasBackups && (await fetchRevisionTimes([1], client)) === undefined)
    throw new CommandError(
      "etcd doesn't record when a revision was written. Give --as-of a revision, or give --from a snapshot of that time.",
    );
  const historyPoint = needsBackups ? undefined : await findRevisionInHistory(moment, selection, client);
  const isTimeInexact = historyPoint?.knownUntil !== undefined;
  const latest =
    "time" in moment && !needsBackups ? await latestRevisionAt(moment.time, selection, client) : undefined;
  const withLatestRevision = async function* (pages: AsyncIterable<KeyPage>): AsyncGenerator<KeyPage> {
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
    historyPoint !== undefined &&
    !(isTimeInexact && hasBackups) &&
    (await isReadable(historyPoint.revision, selection, client))
  ) {
    const warnings =
      historyPoint.knownUntil === undefined
        ? []
        : [
            `The history knows that time only roughly, so this is the state of ${timeText(historyPoint.knownUntil)}. ` +
              "For a later one, give a revision, or give --from: backups know each second.",
          ];
    return {
      source: "history",
      pages: withLatestRevision(historyPages(historyPoint.revision, selection, client)),
      warnings,
      gaps: [],
      pagesAt,
    };
  }
  store = await findBackups(
    historyPoint === undefined
      ? `The history doesn't reach back to ${"time" in moment ? timeText(moment.time) : "that revision"}`
      : `Revision ${historyPoint.revision} is compacted`,
  );
  const revisionAtTime = isTimeInexact ? undefined : historyPoint?.revision;
  const point =
    "time" in moment
      ? { toTime: timeText(moment.time), revisionAtTime }
      : { toRevision: `${moment.revision}` };
  const pages = withLatestRevision(backupPages({ ...store, ...point }, selection, client));
  return { source: "backups", pages, warnings: [], gaps: [], pagesAt };
}

/**
 * Returns the revision of a moment: for a time, the last one that was certainly written by then. Returns
 * `undefined` if the cluster doesn't know.
 *
 * `knownUntil` is set if later revisions may also be from before that time.
 */
export async function findRevisionInHistory(
  moment: Moment,
  selection: KeySelection,
  client: Client,
): Promise<{ readonly revision: number; readonly knownUntil?: number } | undefined> {
  const { revision: newest } = await currentHeader(selection, client);
  if ("revision" in moment) {
    if (moment.revision <= newest) return moment;
    throw new CommandError(`There is no revision ${moment.revision} yet: the cluster is at ${newest}.`);
  }
  const {
    before,
    after,
    isBeforeTimed: isTimed,
  } = await bisect(newest, ({ latest }) => latest > moment.time, client);
  if (!isTimed) return undefined;
  const until =
    after > newest ? moment.time : ((await fetchRevisionTime(after, client))?.earliest ?? moment.time);
  return moment.time - until > BACKUP_TIME_PRECISION_MS
    ? { revision: before, knownUntil: until }
    : { revision: before };
}

/**
 * Returns the last revision that may have been written by a time; `undefined` if the cluster knows no times.
 */
export async function latestRevisionAt(
  time: number,
  selection: KeySelection,
  client: Client,
): Promise<number | undefined> {
  const { revision: newest } = await currentHeader(selection, client);
  for (let attempt = 1; ; attempt += 1) {
    const {
      before,
      after,
      isBeforeTimed: isTimed,
      isAfterTimed: isSure,
    } = await bisect(newest, ({ earliest }) => earliest > time, client);
    if (isSure) return before;
    if (!isTimed) return undefined;
    if (after > newest || attempt === TIMESTAMP_RETRY.attempts) return newest;
    await pause(TIMESTAMP_RETRY.pauseMs);
  }
}

/** The result of a binary search by time: two adjacent revisions, one on each side of that time. */
interface Boundary {
  readonly before: number;
  readonly after: number;
  /** Whether the cluster knows the time of `before`. */
  readonly isBeforeTimed: boolean;
  /** Whether the cluster knows the time of `after`. */
  readonly isAfterTimed: boolean;
}

/**
 * Finds the first revision that is later than some time. The oldest revisions may have no time, and the very
 * newest may not have one yet.
 */
async function bisect(
  newest: number,
  isLater: (period: RevisionTime) => boolean,
  client: Client,
): Promise<Boundary> {
  let boundary = { before: 0, after: newest + 1, isBeforeTimed: false, isAfterTimed: false };
  while (boundary.after - boundary.before > 1) {
    const middle = Math.floor((boundary.before + boundary.after) / 2);
    const period = await fetchRevisionTime(middle, client);
    const hasTime = period !== undefined;
    if (hasTime ? isLater(period) : boundary.isBeforeTimed)
      boundary = { ...boundary, after: middle, isAfterTimed: hasTime };
    else boundary = { ...boundary, before: middle, isBeforeTimed: hasTime };
  }
  return boundary;
}

async function fetchRevisionTime(revision: number, client: Client): Promise<RevisionTime | undefined> {
  return (await fetchRevisionTimes([revision], client))?.get(revision);
}

/**
 * Returns the times at which revisions were written, or `undefined` for etcd, which records none. Any other
 * failure is thrown, because ignoring it would lead a search to a wrong revision.
 */
export async function fetchRevisionTimes(
  revisions: readonly number[],
  client: Pick<Client, "inspection">,
): Promise<ReadonlyMap<number, RevisionTime> | undefined> {
  const read = withRetries((options) => client.inspection.revisionTimes(revisions, options));
  return await ignoreErrorCode("UNIMPLEMENTED", read);
}

async function* historyPages(
  revision: number,
  { range, has }: KeySelection,
  client: Client,
): AsyncGenerator<KeyPage> {
  // A filter such as one namespace selects a small part of the range. So only keys are listed, and only the
  // selected values are fetched.
  const keysOnly = has !== undefined;
  for await (const page of client.pages(range, { revision, keysOnly, timeoutMs: CALL_TIMEOUT_MS })) {
    const reads = page.keyValues
      .filter(({ key }) => has?.(key) ?? true)
      .map(async (listed) =>
        keysOnly
          ? (await withRetries((options) => client.get(listed.key, { ...options, revision })))!
          : listed,
      );
    yield { revision, keyValues: await Promise.all(reads) };
  }
}
