/**
 * Reads past writes from the backups.
 *
 * The restore planner chooses the chain of backups that leads to the last requested revision. That chain has
 * all writes since the compaction before its full backup. For earlier revisions, the planner is called again.
 * If it refuses a revision, there is a gap back to the nearest earlier state that it offers.
 */
import { tmpdir } from "node:os";
import {
  chainTo,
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
  readonly choice: BackupChoice;
  readonly selection: ChangeSelection;
  /** Writes that were certainly made before this time aren't needed. */
  readonly since: number | undefined;
  readonly client: Pick<QuorateClient, "range" | "inspection">;
  /** Called with the revision that the read has reached. */
  readonly onProgress: (revision: number) => void;
}

/**
 * Where to split a span of revisions that one chain of backups doesn't cover. The two parts are read
 * separately. With `gapReason`, the later part is a gap.
 */
interface SpanSplit {
  readonly after: number;
  readonly splitRevision: number;
  readonly gapReason?: string;
}

const RESTORED_GAP_REASON =
  "The cluster was restored or recovered here, and has given up or skipped revisions";

/**
 * Yields the writes and gaps of a span of revisions from the backups, oldest first.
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
  let past: readonly OwnPast[] = [];
  try {
    const { choice, selection, client } = options;
    const pointChoice = { ...choice, toRevision: `${until}` };
    await using ownBackup = await openOwnBackup(
      pointChoice,
      selection.range,
      client,
      (histories) => (past = histories),
    );
    split = yield* readFromOneChain(ownBackup, span, options);
  } catch (error) {
    split = splitOfRefusal(error, span, past);
  }
  if (split === undefined) return;
  const splitRevision = Math.max(split.after, split.splitRevision);
  yield* backupWrites({ after: split.after, until: splitRevision }, options);
  if (split.gapReason === undefined) yield* backupWrites({ after: splitRevision, until }, options);
  else yield { kind: "gap", gap: { after: splitRevision, until, reason: split.gapReason } };
}

/**
 * Yields the writes of the span if one chain of backups covers all of it. Otherwise yields nothing, and
 * returns where to split the span.
 */
async function* readFromOneChain(
  ownBackup: OwnBackup,
  span: RevisionSpan,
  options: BackupReadOptions,
): AsyncGenerator<PastItem, SpanSplit | undefined> {
  const { choice, selection, since } = options;
  const { until } = span;
  const { opened } = ownBackup;
  const sincePoint = since === undefined ? undefined : timelineOf(opened.history.backups).at(since);
  const after = Math.max(span.after, sincePoint?.revision ?? 0);
  if (after >= until) return undefined;
  const fork = ownBackup.past.find(({ history }) => history === opened.history)?.revision ?? Infinity;
  if (fork < until && choice.history === undefined)
    return { after, splitRevision: fork, gapReason: RESTORED_GAP_REASON };
  const chain = historyStart(opened.point) < until ? opened.point : earlierChain(opened, until);
  if (chain === undefined)
    return { after, splitRevision: until - 1, gapReason: "No backup has the state before this revision" };
  if (historyStart(chain) > after) return { after, splitRevision: historyStart(chain) };
  const replayed = await replay(opened, chain);
  await using history = replayed.history;
  ownBackup.check(history.lookUp);
  // If a backup is corrupt, the replay may have used other backups, which start later.
  const start = Math.max(after, replayed.start);
  if (start > after) yield { kind: "gap", gap: { after, until: start, reason: "A backup is corrupt" } };
  const timeline = await exactTimeline(opened, { after, until });
  for (const { reachedRevision: reached, events } of history.events(start, (key) =>
    isSelected(key, selection),
  )) {
    options.onProgress(reached);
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
 * Returns the revision after which a chain has every write. Its full backup includes the history that wasn't
 * compacted yet.
 */
function historyStart({ chain }: BackupChain): number {
  return chain[0]!.compactRevision;
}

/**
 * Finds an older chain that leads to a revision. A full backup of a compacted revision has its state, but not
 * the write that produced it. The backups before it may have that write.
 */
function earlierChain({ history }: OpenRestorePoint, revision: number): BackupChain | undefined {
  const others = history.backups.filter(
    (backup) => backup.kind !== "full" || backup.compactRevision < revision,
  );
  try {
    return chainTo(others, { revision });
  } catch (error) {
    if (error instanceof NoSuchBackupError) return undefined;
    throw error;
  }
}

interface ReplayedChain {
  readonly history: ScratchHistory;
  /** `history` has the writes after this revision. */
  readonly start: number;
}

async function replay(opened: OpenRestorePoint, chain: BackupChain): Promise<ReplayedChain> {
  using rows = new RowProgress(chain);
  const open = async (point: BackupChain): Promise<ReplayedChain> => {
    const backups = readChain(opened.repository, point);
    const request = {
      backups,
      revision: point.revision,
      scratchDirectory: tmpdir(),
      progress: rows.progress,
    };
    return { history: await ScratchHistory.open(request), start: historyStart(point) };
  };
  return await (chain === opened.point ? opened.read(({ point }) => open(point)) : open(chain));
}

/**
 * Returns a timeline with exact times for a span. A listing has only some of a large backup's timestamps, but
 * its manifest has one for each second.
 */
async function exactTimeline(
  { history, repository }: OpenRestorePoint,
  span: RevisionSpan,
): Promise<Timeline> {
  const manifests: Manifest[] = [];
  for (const listed of history.backups) {
    const isNeeded = listed.revision > span.after && listed.sinceRevision < span.until;
    const isMerged = (listed.stream?.pieces ?? 1) > 1 || listed.marks.length > 1;
    // The agent may have merged this backup in the meantime. Then the listed, less exact times are used.
    manifests.push(isNeeded && isMerged ? await repository.find(listed).catch(() => listed) : listed);
  }
  return new Timeline(manifests);
}

/**
 * Turns the restore planner's refusal of the span's last revision into a split with a gap.
 *
 * @throws The error itself, if it has any other cause.
 */
function splitOfRefusal(error: unknown, { after, until }: RevisionSpan, past: readonly OwnPast[]): SpanSplit {
  const refusal = error instanceof CommandError ? error.cause : error;
  const needsUser = refusal instanceof HistoryChoiceError || refusal instanceof NoReadableBackupError;
  if (!(refusal instanceof NoSuchBackupError) || needsUser) throw explainedBackupError(error);
  const offered =
    refusal instanceof PointUnavailableError ? refusal.alternatives.map(({ point }) => point.revision) : [];
  const lastBefore = (revisions: readonly number[]): number =>
    maxOf([0, ...revisions.filter((revision) => revision < until)]);
  // The planner offers only the last revisions of backups, but the cluster may have been restored to a
  // revision within one.
  const fork = lastBefore(past.map(({ revision }) => revision));
  const splitRevision = Math.max(fork, lastBefore(offered));
  return {
    after,
    splitRevision,
    gapReason: splitRevision > 0 && splitRevision === fork ? RESTORED_GAP_REASON : refusal.message,
  };
}
