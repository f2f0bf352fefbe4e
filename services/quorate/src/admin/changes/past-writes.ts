/** Reads the writes of a period: from the cluster's history, and from the backups where that is compacted. */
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
   * If set, it is called with the revision after which the history begins, and the backups aren't read for
   * earlier writes. It is set if the user gave neither `--since` nor `--from`.
   */
  readonly onHistoryStart: ((revision: number) => void) | undefined;
  /**
   * Finds the cluster's backups.
   *
   * @throws {CommandError} Their location is unknown.
   */
  readonly findBackups: (reason: string) => Promise<BackupChoice>;
  /** Called with the revision that the read has reached. */
  readonly onProgress: (revision: number) => void;
}

/** The revision of a new store, before any write. */
const EMPTY_REVISION = 1;

export const NO_TIMES_MESSAGE =
  "etcd doesn't record when a revision was written. Give a revision to --since and --until, or leave them out.";

/**
 * Returns the revisions that may have been written in a period.
 *
 * @throws {CommandError} The period names a future revision, or a time at an etcd.
 */
export async function resolveRevisionSpan(
  period: Period,
  selection: ChangeSelection,
  client: QuorateClient,
): Promise<RevisionSpan> {
  const { since, until } = period;
  const { revision: newest } = await currentHeader(selection, client);
  if (hasTime(period) && (await fetchRevisionTimes([newest], client)) === undefined)
    throw usageError(NO_TIMES_MESSAGE);
  for (const moment of [since, until])
    if (moment !== undefined && "revision" in moment && moment.revision > newest + Number(moment === since))
      throw new CommandError(`There is no revision ${moment.revision} yet: the cluster is at ${newest}.`);
  const span = { after: EMPTY_REVISION, until: newest };
  if (since !== undefined)
    span.after =
      "revision" in since
        ? since.revision - 1
        : ((await findRevisionInHistory(since, selection, client))?.revision ?? 0);
  if (until !== undefined)
    span.until =
      "revision" in until
        ? until.revision
        : ((await latestRevisionAt(until.time, selection, client)) ?? newest);
  return { after: Math.max(span.after, EMPTY_REVISION), until: span.until };
}

export function hasTime({ since, until }: Period): boolean {
  return [since, until].some((moment) => moment !== undefined && "time" in moment);
}

/**
 * Yields the writes and gaps in revision order. Kubernetes compacts often, so the read may run into a
 * compaction more than once.
 */
export async function* pastWrites(
  options: PastReadOptions,
  client: QuorateClient,
): AsyncGenerator<PastItem, void> {
  const { span, selection, onProgress } = options;
  const since = options.since !== undefined && "time" in options.since ? options.since.time : undefined;
  for (let { after } = span; after < span.until;) {
    const compaction = yield* historyWrites({ after, until: span.until }, selection, client, onProgress);
    if (compaction === undefined) return;
    const compacted = { after: compaction.reached, until: Math.min(compaction.compactRevision, span.until) };
    after = compacted.until;
    if (options.onHistoryStart !== undefined && compacted.after === span.after) {
      options.onHistoryStart(compaction.compactRevision);
      continue;
    }
    const choice = await options.findBackups("The history is compacted").catch((error: unknown) => {
      if (error instanceof CommandError) return error;
      throw error;
    });
    if (choice instanceof CommandError) yield { kind: "gap", gap: { ...compacted, reason: choice.message } };
    else yield* backupWrites(compacted, { choice, selection, since, client, onProgress });
  }
}
