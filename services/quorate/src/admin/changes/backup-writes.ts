/**
 * The options for reading past writes from the backups.
 *
 * The read works backwards from the last requested revision. The restore planner chooses a backup chain (a
 * full backup and its incremental backups) that reaches that revision. The chain has all writes after the
 * compact revision of its full backup. For earlier revisions, the planner is called again. If the planner
 * can't restore a revision, the writes since the nearest earlier restorable revision are reported as unknown
 * (a gap).
 */
import { tmpdir } from "node:os";
import {
  findChainToTarget,
  HistoryChoiceError,
  NoSuchBackupError,
  PointUnavailableError,
  readChain,
  Timeline,
  timelineOf,
  type BackupChain,
  type Manifest,
} from "@quorate/backup";
import { maxOf, decodeUtf8 } from "@quorate/base";
import type { QuorateClient } from "@quorate/client";
import { ScratchHistory } from "@quorate/restore";
import { CommandError } from "../../terminal/command-error";
import type { BackupChoice } from "../restore/restore-flags";
import { NoReadableBackupError, type OpenRestorePoint } from "../restore/restore-point";
import { RowProgress } from "../restore/row-progress";
import { explainedBackupError, openOwnBackup, type OwnBackup } from "../past/backup-pages";
import type { OwnPast } from "../past/own-past";
import { isSelected } from "../past/snapshot";
import type { ChangeSelection } from "./change-selection";
import type { PastItem, PastWrite, RevisionSpan } from "./past-item";

export interface BackupReadOptions {
  /** Which backups to read: their location, cluster and encryption key. */
  readonly choice: BackupChoice;
  /** The keys whose writes are read. */
  readonly selection: ChangeSelection;
  /** Writes that were certainly made before this time aren't needed. */
  readonly since: number | undefined;
  readonly client: Pick<QuorateClient, "range" | "inspection">;
  /** Called with the revision that the read has reached. */
  readonly onProgress: (revision: number) => void;
}

/**
 * Where to split a range of revisions that no single backup chain covers. The two parts are read separately.
 * If `gapReason` is set, the later part is in no backup, and is reported as a gap.
 */
interface SpanSplit {
  /** The range begins after this revision. */
  readonly after: number;
  /** The last revision of the earlier part. */
  readonly splitRevision: number;
  readonly gapReason?: string;
}

const RESTORED_GAP_REASON =
  "The cluster was restored or recovered here, and has given up or skipped revisions";

/**
 * Reads the writes in a range of revisions from the backups, and yields them oldest first. Yields a gap for
 * revisions that no backup has.
 *
 * @throws {CommandError} The backups can't be opened, or are not this cluster's.
 */
export async function* backupWrites(
  span: RevisionSpan,
  options: BackupReadOptions,
): AsyncGenerator<PastItem, void> {
  const { until } = span;
  if (span.after >= until) return;
  let split: SpanSplit | undefined;
  let ownPastHistories: readonly OwnPast[] = [];
  try {
    const { choice, selection, client } = options;
    const restorePointChoice = { ...choice, toRevision: `${until}` };
    await using ownBackup = await openOwnBackup(
      restorePointChoice,
      selection.range,
      client,
      (histories) => (ownPastHistories = histories),
    );
    split = yield* readFromOneChain(ownBackup, span, options);
  } catch (error) {
    split = splitAtRestorableRevision(error, span, ownPastHistories);
  }
  if (split === undefined) return;
  const splitRevision = Math.max(split.after, split.splitRevision);
  yield* backupWrites({ after: split.after, until: splitRevision }, options);
  if (split.gapReason === undefined) yield* backupWrites({ after: splitRevision, until }, options);
  else yield { kind: "gap", gap: { after: splitRevision, until, reason: split.gapReason } };
}

/**
 * Yields the writes in the revision range if one backup chain covers the whole range. Otherwise yields
 * nothing, and returns where to split the range.
 */
async function* readFromOneChain(
  ownBackup: OwnBackup,
  span: RevisionSpan,
  options: BackupReadOptions,
): AsyncGenerator<PastItem, SpanSplit | undefined> {
  const { choice, selection, since } = options;
  const { until } = span;
  const { opened: restorePoint } = ownBackup;
  const positionAtSinceTime =
    since === undefined ? undefined : timelineOf(restorePoint.history.backups).at(since);
  const after = Math.max(span.after, positionAtSinceTime?.revision ?? 0);
  if (after >= until) return undefined;
  /** The last revision that the running cluster shares with this backup history. */
  const forkRevision =
    ownBackup.past.find(({ history }) => history === restorePoint.history)?.revision ?? Infinity;
  if (forkRevision < until && choice.history === undefined)
    return { after, splitRevision: forkRevision, gapReason: RESTORED_GAP_REASON };
  const chain =
    historyStartRevision(restorePoint.point) < until ? restorePoint.point : earlierChain(restorePoint, until);
  if (chain === undefined)
    return { after, splitRevision: until - 1, gapReason: "No backup has the state before this revision" };
  if (historyStartRevision(chain) > after) return { after, splitRevision: historyStartRevision(chain) };
  const replayedChain = await replay(restorePoint, chain);
  await using replayedHistory = replayedChain.history;
  ownBackup.check(replayedHistory.lookUp);
  // If a backup is corrupt, the replay may have fallen back to other backups. Their writes may begin at a
  // later revision, which leaves a gap.
  const startRevision = Math.max(after, replayedChain.start);
  if (startRevision > after)
    yield { kind: "gap", gap: { after, until: startRevision, reason: "A backup is corrupt" } };
  const timeline = await exactTimeline(restorePoint, { after, until });
  for (const { reachedRevision, events } of replayedHistory.events(startRevision, (key) =>
    isSelected(key, selection),
  )) {
    options.onProgress(reachedRevision);
    const writes = events.map(({ event: { kind, main, kv }, previous }): PastWrite => ({
      key: decodeUtf8(kv.key),
      keyBytes: kv.key,
      revision: main,
      before: previous?.value,
      after: kind === "put" ? kv.value : undefined,
      isCreation: kv.createRevision === main,
      time: timeline.periodOf(main),
    }));
    if (writes.length > 0) yield { kind: "writes", writes };
  }
  return undefined;
}

/**
 * Returns the revision after which a backup chain has every write. This is the compact revision of the
 * chain's full backup, which includes all history that wasn't compacted yet.
 */
function historyStartRevision({ chain }: BackupChain): number {
  return chain[0]!.compactRevision;
}

/**
 * Finds an older backup chain that has the write of a revision. This is needed if the revision was already
 * compacted when a full backup was made. That backup has the resulting state, but not the write itself.
 * Earlier backups may still have the write.
 */
function earlierChain({ history }: OpenRestorePoint, revision: number): BackupChain | undefined {
  const candidateBackups = history.backups.filter(
    (backup) => backup.kind !== "full" || backup.compactRevision < revision,
  );
  try {
    return findChainToTarget(candidateBackups, { revision });
  } catch (error) {
    if (error instanceof NoSuchBackupError) return undefined;
    throw error;
  }
}

interface ReplayedChain {
  /** The key history of the backups, restored into a temporary directory. */
  readonly history: ScratchHistory;
  /** `history` has the writes after this revision. */
  readonly start: number;
}

async function replay(restorePoint: OpenRestorePoint, chain: BackupChain): Promise<ReplayedChain> {
  using rowProgress = new RowProgress(chain);
  const replayChain = async (point: BackupChain): Promise<ReplayedChain> => {
    const backups = readChain(restorePoint.repository, point);
    const request = {
      backups,
      revision: point.revision,
      scratchDirectory: tmpdir(),
      progress: rowProgress.progress,
    };
    return { history: await ScratchHistory.open(request), start: historyStartRevision(point) };
  };
  return await (chain === restorePoint.point
    ? restorePoint.read(({ point }) => replayChain(point))
    : replayChain(chain));
}

/**
 * Returns a timeline with exact write times for a range of revisions. The backup listing keeps only some
 * timestamps of a large backup, so this function reads the manifests, which have a timestamp for each second.
 */
async function exactTimeline(
  { history, repository }: OpenRestorePoint,
  span: RevisionSpan,
): Promise<Timeline> {
  const manifests: Manifest[] = [];
  for (const listedBackup of history.backups) {
    const isNeeded = listedBackup.revision > span.after && listedBackup.sinceRevision < span.until;
    const isMerged = (listedBackup.stream?.pieces ?? 1) > 1 || listedBackup.marks.length > 1;
    // Reading the manifest fails if the agent has meanwhile merged this backup into another one. Then the
    // less exact times from the listing are used.
    manifests.push(
      isNeeded && isMerged ? await repository.find(listedBackup).catch(() => listedBackup) : listedBackup,
    );
  }
  return new Timeline(manifests);
}

/**
 * Handles the error that the last revision of the range can't be restored. Returns a split at the nearest
 * earlier restorable revision; the revisions after the split are a gap.
 *
 * @throws The error itself, if it has any other cause.
 */
function splitAtRestorableRevision(
  error: unknown,
  { after, until }: RevisionSpan,
  ownPastHistories: readonly OwnPast[],
): SpanSplit {
  const plannerError = error instanceof CommandError ? error.cause : error;
  const needsUserAction =
    plannerError instanceof HistoryChoiceError || plannerError instanceof NoReadableBackupError;
  if (!(plannerError instanceof NoSuchBackupError) || needsUserAction) throw explainedBackupError(error);
  const restorableRevisions =
    plannerError instanceof PointUnavailableError
      ? plannerError.alternatives.map(({ point }) => point.revision)
      : [];
  const highestBeforeSpanEnd = (revisions: readonly number[]): number =>
    maxOf([0, ...revisions.filter((revision) => revision < until)]);
  // The restore planner suggests only revisions at which a backup ends. But the cluster may have been
  // restored to a revision in the middle of a backup. That revision is also a possible place for the split.
  const forkRevision = highestBeforeSpanEnd(ownPastHistories.map(({ revision }) => revision));
  const splitRevision = Math.max(forkRevision, highestBeforeSpanEnd(restorableRevisions));
  return {
    after,
    splitRevision,
    gapReason:
      splitRevision > 0 && splitRevision === forkRevision ? RESTORED_GAP_REASON : plannerError.message,
  };
}
