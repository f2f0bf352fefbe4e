/**
 * Reads writes from the backups.
 *
 * The judge of restores chooses the backups that lead to the last wanted revision. They have all writes since the compaction before their
 * full backup. For the revisions before that, the judge is asked again. Where it refuses, there is a gap down to the state that it offers.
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
import { maxOf, textOf } from "@quorate/base";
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

export interface BackupReading {
  readonly choice: BackupChoice;
  readonly selection: ChangeSelection;
  /** Writes that were certainly made before this time aren't needed. */
  readonly since: number | undefined;
  readonly client: Pick<QuorateClient, "range" | "inspection">;
  /** Is told how far the read has come. */
  readonly reached: (revision: number) => void;
}

/** The backups that were asked for don't have the whole span. It is read in two parts, the later of which may be a gap. */
interface Split {
  readonly after: number;
  readonly at: number;
  readonly gapReason?: string;
}

const RESTORED = "The cluster was restored or recovered here, and has given up or skipped revisions";

/** @throws {CommandError} The backups can't be opened, or are not this cluster's. */
export async function* backupWrites(
  span: RevisionSpan,
  reading: BackupReading,
): AsyncGenerator<PastItem, void> {
  const { until } = span;
  if (span.after >= until) return;
  let split: Split | undefined;
  let past: readonly OwnPast[] = [];
  try {
    const { choice, selection, client } = reading;
    const wanted = { ...choice, toRevision: `${until}` };
    await using own = await openOwnBackup(wanted, selection.range, client, (found) => (past = found));
    split = yield* readChainOf(own, span, reading);
  } catch (error) {
    split = splitOfRefusal(error, span, past);
  }
  if (split === undefined) return;
  const at = Math.max(split.after, split.at);
  yield* backupWrites({ after: split.after, until: at }, reading);
  if (split.gapReason === undefined) yield* backupWrites({ after: at, until }, reading);
  else yield { kind: "gap", gap: { after: at, until, why: split.gapReason } };
}

/** Yields the whole span if one chain of backups has it, and otherwise nothing. */
async function* readChainOf(
  own: OwnBackup,
  span: RevisionSpan,
  reading: BackupReading,
): AsyncGenerator<PastItem, Split | undefined> {
  const { choice, selection, since } = reading;
  const { until } = span;
  const { opened } = own;
  const timed = since === undefined ? undefined : timelineOf(opened.history.backups).at(since);
  const after = Math.max(span.after, timed?.revision ?? 0);
  if (after >= until) return undefined;
  const fork = own.past.find(({ history }) => history === opened.history)?.revision ?? Infinity;
  if (fork < until && choice.history === undefined) return { after, at: fork, gapReason: RESTORED };
  const chain = startOf(opened.point) < until ? opened.point : earlierChain(opened, until);
  if (chain === undefined)
    return { after, at: until - 1, gapReason: "No backup has the state before this revision" };
  if (startOf(chain) > after) return { after, at: startOf(chain) };
  const replayed = await replay(opened, chain);
  await using history = replayed.history;
  own.check(history.lookUp);
  // Other backups may have taken the place of a corrupt one.
  const start = Math.max(after, replayed.start);
  if (start > after) yield { kind: "gap", gap: { after, until: start, why: "A backup is corrupt" } };
  const timeline = await exactTimeline(opened, { after, until });
  for (const { reached, events } of history.events(start, (key) => isSelected(key, selection))) {
    reading.reached(reached);
    const writes = events.map(({ event: { kind, main, kv }, previous }): PastWrite => ({
      key: textOf(kv.key),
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

/** The revision after which a chain has every write. Its full backup brings the history that wasn't compacted yet. */
function startOf({ chain }: BackupChain): number {
  return chain[0]!.compactRevision;
}

/** A full backup of a compacted revision has its state, but not the write that made it. The backups before it may have that. */
function earlierChain({ history }: OpenRestorePoint, revision: number): BackupChain | undefined {
  const others = history.backups.filter((one) => one.kind !== "full" || one.compactRevision < revision);
  try {
    return chainTo(others, { revision });
  } catch (error) {
    if (error instanceof NoSuchBackupError) return undefined;
    throw error;
  }
}

interface Replayed {
  readonly history: ScratchHistory;
  /** It has the writes after this revision. */
  readonly start: number;
}

async function replay(opened: OpenRestorePoint, chain: BackupChain): Promise<Replayed> {
  using rows = new RowProgress(chain);
  const open = async (point: BackupChain): Promise<Replayed> => {
    const backups = readChain(opened.repository, point);
    const request = {
      backups,
      revision: point.revision,
      scratchDirectory: tmpdir(),
      progress: rows.progress,
    };
    return { history: await ScratchHistory.open(request), start: startOf(point) };
  };
  return await (chain === opened.point ? opened.read(({ point }) => open(point)) : open(chain));
}

/** A listing has only some marks of a large backup. Its manifest has one for each second. */
async function exactTimeline(
  { history, repository }: OpenRestorePoint,
  span: RevisionSpan,
): Promise<Timeline> {
  const manifests: Manifest[] = [];
  for (const listed of history.backups) {
    const isNeeded = listed.revision > span.after && listed.sinceRevision < span.until;
    const isMerged = (listed.stream?.pieces ?? 1) > 1 || listed.marks.length > 1;
    // The agent may have merged it meanwhile. Then the times are only less exact.
    manifests.push(isNeeded && isMerged ? await repository.find(listed).catch(() => listed) : listed);
  }
  return new Timeline(manifests);
}

/** @throws The error itself, unless it says that the backups lack the span's last revision. */
function splitOfRefusal(error: unknown, { after, until }: RevisionSpan, past: readonly OwnPast[]): Split {
  const refusal = error instanceof CommandError ? error.cause : error;
  const needsUser = refusal instanceof HistoryChoiceError || refusal instanceof NoReadableBackupError;
  if (!(refusal instanceof NoSuchBackupError) || needsUser) throw explainedBackupError(error);
  const offered =
    refusal instanceof PointUnavailableError ? refusal.offers.map(({ point }) => point.revision) : [];
  const lastBefore = (revisions: readonly number[]): number =>
    maxOf([0, ...revisions.filter((one) => one < until)]);
  // The judge offers only the ends of backups, but the cluster may have been restored to a revision within one.
  const fork = lastBefore(past.map(({ revision }) => revision));
  const at = Math.max(fork, lastBefore(offered));
  return { after, at, gapReason: at > 0 && at === fork ? RESTORED : refusal.message };
}
