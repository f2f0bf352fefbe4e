/** Reads the writes of a period: from the cluster's history, and from the backups where that is compacted. */
import type { QuorateClient } from "@quorate/client";
import { CommandError, usageError } from "../../terminal/command-error";
import type { BackupChoice } from "../restore/restore-flags";
import type { Moment } from "../past/as-of";
import { currentHeader } from "../past/cluster-reads";
import { inHistory, latestAt, timesOf } from "../past/past-keys";
import { backupWrites } from "./backup-writes";
import type { ChangeSelection } from "./change-selection";
import { historyWrites } from "./history-writes";
import type { PastItem, RevisionSpan } from "./past-item";

export interface Period {
  readonly since: Moment | undefined;
  readonly until: Moment | undefined;
}

export interface PastReading {
  readonly span: RevisionSpan;
  readonly selection: ChangeSelection;
  readonly since: Moment | undefined;
  /** Is told where the history begins, in place of a look into the backups. Set if the user has asked for no earlier writes. */
  readonly beginsAfter: ((revision: number) => void) | undefined;
  /** @throws {CommandError} It is not known where they are. */
  readonly findBackups: (why: string) => Promise<BackupChoice>;
  /** Is told how far the read has come. */
  readonly reached: (revision: number) => void;
}

/** A new store has this revision, and no write. */
const EMPTY_REVISION = 1;

export const NO_TIMES =
  "etcd doesn't record when a revision was written. Give a revision to --since and --until, or leave them out.";

/** Returns the revisions that may have been written in a period. @throws {CommandError} */
export async function spanOf(
  period: Period,
  selection: ChangeSelection,
  client: QuorateClient,
): Promise<RevisionSpan> {
  const { since, until } = period;
  const { revision: newest } = await currentHeader(selection, client);
  if (hasTime(period) && (await timesOf([newest], client)) === undefined) throw usageError(NO_TIMES);
  for (const moment of [since, until])
    if (moment !== undefined && "revision" in moment && moment.revision > newest + Number(moment === since))
      throw new CommandError(`There is no revision ${moment.revision} yet: the cluster is at ${newest}.`);
  const span = { after: EMPTY_REVISION, until: newest };
  if (since !== undefined)
    span.after =
      "revision" in since ? since.revision - 1 : ((await inHistory(since, selection, client))?.revision ?? 0);
  if (until !== undefined)
    span.until =
      "revision" in until ? until.revision : ((await latestAt(until.time, selection, client)) ?? newest);
  return { after: Math.max(span.after, EMPTY_REVISION), until: span.until };
}

export function hasTime({ since, until }: Period): boolean {
  return [since, until].some((moment) => moment !== undefined && "time" in moment);
}

/** Yields the writes and gaps in the order of their revisions. Kubernetes compacts often, so the history may end again while it is read. */
export async function* pastWrites(
  reading: PastReading,
  client: QuorateClient,
): AsyncGenerator<PastItem, void> {
  const { span, selection, reached } = reading;
  const since = reading.since !== undefined && "time" in reading.since ? reading.since.time : undefined;
  for (let { after } = span; after < span.until;) {
    const compaction = yield* historyWrites({ after, until: span.until }, selection, client, reached);
    if (compaction === undefined) return;
    const gone = { after: compaction.reached, until: Math.min(compaction.compactRevision, span.until) };
    after = gone.until;
    if (reading.beginsAfter !== undefined && gone.after === span.after) {
      reading.beginsAfter(compaction.compactRevision);
      continue;
    }
    const choice = await reading.findBackups("The history is compacted").catch((error: unknown) => {
      if (error instanceof CommandError) return error;
      throw error;
    });
    if (choice instanceof CommandError) yield { kind: "gap", gap: { ...gone, why: choice.message } };
    else yield* backupWrites(gone, { choice, selection, since, client, reached });
  }
}
