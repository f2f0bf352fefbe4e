/**
 * Finds the keys of an earlier time or revision: in the cluster's history if that still has them, and
 * otherwise in the backups.
 */
import { pause } from "@quorate/base";
import type { DeletedKey, QuorateClient } from "@quorate/client";
import type { RevisionTime } from "@quorate/inspection";
import { CALL_TIMEOUT_MS, withRetries } from "../../connection/retries";
import { CommandError } from "../../terminal/command-error";
import { isoTimeText } from "../../terminal/time-text";
import type { BackupChoice } from "../restore/restore-flags";
import type { Moment } from "./as-of";
import { backupPages, type KeyPage } from "./backup-pages";
import { currentHeader, isRevisionReadable, ignoreErrorCode, type KeySelection } from "./cluster-reads";

/** The selected keys as they were at some earlier point, from the history, the backups or a snapshot. */
export interface PastKeys {
  readonly source: "history" | "backups" | "snapshot";
  /** The keys, in pages. There is at least one page. */
  readonly pages: AsyncIterable<KeyPage> | Iterable<KeyPage>;
  readonly warnings: readonly string[];
  /**
   * Messages for the user about selected keys that are missing from `pages`, for example because their values
   * were compacted. The list is complete only after all pages have been read.
   */
  readonly gaps: string[];
  /**
   * The deleted keys, indexed by the key's bytes as a binary string. None of these keys exists now. Set only
   * if the command undoes the last deletion.
   */
  readonly deletions?: ReadonlyMap<string, DeletedKey>;
  /**
   * Reads the same selected keys at another revision. This is set because a time can't always be mapped to an
   * exact revision, so the caller may have to check a later one.
   *
   * @throws {CommandError} That revision can't be read.
   */
  readonly pagesAt?: (revision: number) => Promise<AsyncIterable<KeyPage>>;
}

/** A request for the selected keys as they were at an earlier time or revision. */
export interface PastRequest {
  readonly moment: Moment;
  readonly selection: KeySelection;
  /**
   * True if the user has named the backups with `--from`. If the cluster can map the requested time to a
   * revision only roughly, the keys are then read from those backups instead.
   */
  readonly hasBackups: boolean;
  /** True if only the backups may be read, and not the cluster's history. */
  readonly needsBackups: boolean;
  /**
   * Finds the cluster's backups.
   *
   * @throws {CommandError} The location of the backups is unknown.
   */
  readonly findBackups: (reason: string) => Promise<BackupChoice>;
}

type Client = Pick<QuorateClient, "get" | "range" | "pages" | "inspection">;

/**
 * How precisely backups record the time at which a revision was written. The cluster's own mapping from a
 * time to a revision counts as exact if it is at least this precise.
 */
const BACKUP_TIME_PRECISION_MS = 2000;
/**
 * The retry settings for fetching the timestamp of the newest revision. A revision gets its timestamp within
 * about a second.
 */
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
  const latestPossibleRevision =
    "time" in moment && !needsBackups ? await latestRevisionAt(moment.time, selection, client) : undefined;
  const withLatestRevision = async function* (pages: AsyncIterable<KeyPage>): AsyncGenerator<KeyPage> {
    for await (const page of pages) {
      const revisionUpperBound =
        "time" in moment ? Math.min(page.latestRevision ?? Infinity, latestPossibleRevision ?? Infinity) : 0;
      yield {
        ...page,
        latestRevision:
          revisionUpperBound === Infinity ? undefined : Math.max(revisionUpperBound, page.revision),
      };
    }
  };
  let backupChoice: BackupChoice | undefined;
  const pagesAt = async (revision: number): Promise<AsyncIterable<KeyPage>> => {
    if (!needsBackups && (await isRevisionReadable(revision, selection, client)))
      return historyPages(revision, selection, client);
    backupChoice ??= await findBackups(`Revision ${revision} is compacted`);
    return backupPages({ ...backupChoice, toRevision: `${revision}` }, selection, client);
  };
  if (
    historyPoint !== undefined &&
    !(isTimeInexact && hasBackups) &&
    (await isRevisionReadable(historyPoint.revision, selection, client))
  ) {
    const warnings =
      historyPoint.knownUntil === undefined
        ? []
        : [
            `The history knows that time only roughly, so this is the state of ${isoTimeText(historyPoint.knownUntil)}. ` +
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
  backupChoice = await findBackups(
    historyPoint === undefined
      ? `The history doesn't reach back to ${"time" in moment ? isoTimeText(moment.time) : "that revision"}`
      : `Revision ${historyPoint.revision} is compacted`,
  );
  const revisionAtTime = isTimeInexact ? undefined : historyPoint?.revision;
  const restorePointFlags =
    "time" in moment
      ? { toTime: isoTimeText(moment.time), revisionAtTime }
      : { toRevision: `${moment.revision}` };
  const pages = withLatestRevision(backupPages({ ...backupChoice, ...restorePointFlags }, selection, client));
  return { source: "backups", pages, warnings: [], gaps: [], pagesAt };
}

/**
 * Converts a time or revision into a revision. For a time, returns the last revision that was certainly
 * written by then. Returns `undefined` if the cluster has no timestamps that old.
 *
 * `knownUntil` is set if the result is inexact: the revision is known to be current only until `knownUntil`,
 * and later revisions may also precede the requested time.
 */
export async function findRevisionInHistory(
  moment: Moment,
  selection: KeySelection,
  client: Client,
): Promise<{ readonly revision: number; readonly knownUntil?: number } | undefined> {
  const { revision: currentRevision } = await currentHeader(selection, client);
  if ("revision" in moment) {
    if (moment.revision <= currentRevision) return moment;
    throw new CommandError(
      `There is no revision ${moment.revision} yet: the cluster is at ${currentRevision}.`,
    );
  }
  const {
    before: lastRevisionBefore,
    after: firstRevisionAfter,
    isBeforeTimed,
  } = await bisectRevisionsByTime(currentRevision, ({ latest }) => latest > moment.time, client);
  if (!isBeforeTimed) return undefined;
  const knownUntil =
    firstRevisionAfter > currentRevision
      ? moment.time
      : ((await fetchRevisionTime(firstRevisionAfter, client))?.earliest ?? moment.time);
  return moment.time - knownUntil > BACKUP_TIME_PRECISION_MS
    ? { revision: lastRevisionBefore, knownUntil }
    : { revision: lastRevisionBefore };
}

/**
 * Returns the last revision that may have been written at or before `time`. Returns `undefined` if the
 * cluster has no timestamps for its revisions.
 */
export async function latestRevisionAt(
  time: number,
  selection: KeySelection,
  client: Client,
): Promise<number | undefined> {
  const { revision: currentRevision } = await currentHeader(selection, client);
  for (let attempt = 1; ; attempt += 1) {
    const {
      before: lastRevisionBefore,
      after: firstRevisionAfter,
      isBeforeTimed,
      isAfterTimed,
    } = await bisectRevisionsByTime(currentRevision, ({ earliest }) => earliest > time, client);
    if (isAfterTimed) return lastRevisionBefore;
    if (!isBeforeTimed) return undefined;
    if (firstRevisionAfter > currentRevision || attempt === TIMESTAMP_RETRY.attempts) return currentRevision;
    await pause(TIMESTAMP_RETRY.pauseMs);
  }
}

/** The result of a binary search by time: two adjacent revisions, one on each side of that time. */
interface RevisionBoundary {
  readonly before: number;
  readonly after: number;
  /** Whether the cluster knows the time of `before`. */
  readonly isBeforeTimed: boolean;
  /** Whether the cluster knows the time of `after`. */
  readonly isAfterTimed: boolean;
}

/**
 * Uses binary search to find the first revision that was written after some time. The oldest revisions may
 * have no timestamp, and the newest revision may not have its timestamp yet.
 */
async function bisectRevisionsByTime(
  currentRevision: number,
  isAfterSoughtTime: (period: RevisionTime) => boolean,
  client: Client,
): Promise<RevisionBoundary> {
  let boundary = { before: 0, after: currentRevision + 1, isBeforeTimed: false, isAfterTimed: false };
  while (boundary.after - boundary.before > 1) {
    const middleRevision = Math.floor((boundary.before + boundary.after) / 2);
    const writeTime = await fetchRevisionTime(middleRevision, client);
    const hasTime = writeTime !== undefined;
    if (hasTime ? isAfterSoughtTime(writeTime) : boundary.isBeforeTimed)
      boundary = { ...boundary, after: middleRevision, isAfterTimed: hasTime };
    else boundary = { ...boundary, before: middleRevision, isBeforeTimed: hasTime };
  }
  return boundary;
}

async function fetchRevisionTime(revision: number, client: Client): Promise<RevisionTime | undefined> {
  return (await fetchRevisionTimes([revision], client))?.get(revision);
}

/**
 * Returns the times at which revisions were written, or `undefined` for etcd, which records no times. Any
 * other failure is thrown, because ignoring it would make a search by time find the wrong revision.
 */
export async function fetchRevisionTimes(
  revisions: readonly number[],
  client: Pick<Client, "inspection">,
): Promise<ReadonlyMap<number, RevisionTime> | undefined> {
  const pendingRead = withRetries((options) => client.inspection.revisionTimes(revisions, options));
  return await ignoreErrorCode("UNIMPLEMENTED", pendingRead);
}

async function* historyPages(
  revision: number,
  { range, has }: KeySelection,
  client: Client,
): AsyncGenerator<KeyPage> {
  // A filter, such as one Kubernetes namespace, selects only a small part of the range. So with a filter, the
  // keys are listed without values, and only the selected values are fetched.
  const keysOnly = has !== undefined;
  for await (const page of client.pages(range, { revision, keysOnly, timeoutMs: CALL_TIMEOUT_MS })) {
    const pendingKeyValues = page.keyValues
      .filter(({ key }) => has?.(key) ?? true)
      .map(async (listedKeyValue) =>
        keysOnly
          ? (await withRetries((options) => client.get(listedKeyValue.key, { ...options, revision })))!
          : listedKeyValue,
      );
    yield { revision, keyValues: await Promise.all(pendingKeyValues) };
  }
}
