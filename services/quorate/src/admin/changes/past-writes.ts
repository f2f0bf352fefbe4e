/** The period that `--since` and `--until` select. Each end is a time or a revision. */
import type { QuorateClient } from "@quorate/client";
import { CommandError, usageError } from "../../terminal/command-error";
import type { BackupChoice } from "../restore/restore-flags";
import type { Moment } from "../past/as-of";
import { currentHeader } from "../past/cluster-reads";
import { findRevisionInHistory, latestRevisionAt, fetchRevisionTimes } from "../past/past-keys";
import { backupWrites } from "./backup-writes";
import type { ChangeSelection } from "./change-selection";
import { historyWrites } from "./history-writes";
import type { PastItem, RevisionSpan } from "./past-item";

export interface Period {
  readonly since: Moment | undefined;
  readonly until: Moment | undefined;
}

export interface PastReadOptions {
  readonly span: RevisionSpan;
  readonly selection: ChangeSelection;
  readonly since: Moment | undefined;
  /**
   * Called with the compact revision if the oldest requested writes are compacted. If this callback is set,
   * those writes are skipped, and not read from the backups. It is set if the user gave neither `--since` nor
   * `--from`.
   */
  readonly onHistoryStart: ((revision: number) => void) | undefined;
  /**
   * Finds the cluster's backups.
   *
   * @throws {CommandError} The location of the backups is unknown.
   */
  readonly findBackups: (reason: string) => Promise<BackupChoice>;
  /** Called with the revision that the read has reached. */
  readonly onProgress: (revision: number) => void;
}

/** The revision of a new store, before any write. */
const EMPTY_STORE_REVISION = 1;

export const NO_TIMES_MESSAGE =
  "etcd doesn't record when a revision was written. Give a revision to --since and --until, or leave them out.";

/**
 * Returns the revisions that may have been written in a period.
 *
 * @throws {CommandError} The period names a future revision, or it names a time although the server is etcd,
 *   which records no times.
 */
export async function resolveRevisionSpan(
  period: Period,
  selection: ChangeSelection,
  client: QuorateClient,
): Promise<RevisionSpan> {
  const { since, until } = period;
  const { revision: currentRevision } = await currentHeader(selection, client);
  if (hasTime(period) && (await fetchRevisionTimes([currentRevision], client)) === undefined)
    throw usageError(NO_TIMES_MESSAGE);
  for (const timeOrRevision of [since, until])
    if (
      timeOrRevision !== undefined &&
      "revision" in timeOrRevision &&
      timeOrRevision.revision > currentRevision + Number(timeOrRevision === since)
    )
      throw new CommandError(
        `There is no revision ${timeOrRevision.revision} yet: the cluster is at ${currentRevision}.`,
      );
  const span = { after: EMPTY_STORE_REVISION, until: currentRevision };
  if (since !== undefined)
    span.after =
      "revision" in since
        ? since.revision - 1
        : ((await findRevisionInHistory(since, selection, client))?.revision ?? 0);
  if (until !== undefined)
    span.until =
      "revision" in until
        ? until.revision
        : ((await latestRevisionAt(until.time, selection, client)) ?? currentRevision);
  return { after: Math.max(span.after, EMPTY_STORE_REVISION), until: span.until };
}

export function hasTime({ since, until }: Period): boolean {
  return [since, until].some((moment) => moment !== undefined && "time" in moment);
}

/**
 * Yields past writes in revision order: from the cluster's history, and from the backups where that history
 * is compacted. Kubernetes compacts often, so one read may hit several compactions.
 */
export async function* pastWrites(
  options: PastReadOptions,
  client: QuorateClient,
): AsyncGenerator<PastItem, void> {
  const { span, selection, onProgress } = options;
  const sinceTime = options.since !== undefined && "time" in options.since ? options.since.time : undefined;
  for (let { after } = span; after < span.until;) {
    const compaction = yield* historyWrites({ after, until: span.until }, selection, client, onProgress);
    if (compaction === undefined) return;
    const compactedSpan = {
      after: compaction.reached,
      until: Math.min(compaction.compactRevision, span.until),
    };
    after = compactedSpan.until;
    if (options.onHistoryStart !== undefined && compactedSpan.after === span.after) {
      options.onHistoryStart(compaction.compactRevision);
      continue;
    }
    const backupsOrError = await options.findBackups("The history is compacted").catch((error: unknown) => {
      if (error instanceof CommandError) return error;
      throw error;
    });
    if (backupsOrError instanceof CommandError)
      yield { kind: "gap", gap: { ...compactedSpan, reason: backupsOrError.message } };
    else
      yield* backupWrites(compactedSpan, {
        choice: backupsOrError,
        selection,
        since: sinceTime,
        client,
        onProgress,
      });
  }
}
