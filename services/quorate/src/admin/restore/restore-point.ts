import {
  BackupDamagedError,
  BackupKey,
  BackupRepository,
  BackupUnreadableError,
  clustersIn,
  HistoryChoiceError,
  highestRevisionIn,
  NoSuchBackupError,
  openBlobStore,
  planRestore,
  PointUnavailableError,
  readChain,
  useS3Files,
  type BlobStore,
  type History,
  type Manifest,
  type RestorePlan,
  type RestoreWish,
} from "@quorate/backup";
import type { RestoreRequest } from "@quorate/restore";
import { CommandError, usageError } from "../../terminal/command-error";
import { historyTable } from "./history-table";
import { historyNotes } from "./history-notes";
import { notesOn, timeText } from "./point-notes";
import { selectionOf, type BackupChoice } from "./restore-flags";
import { textLine } from "../../output/output-format";
import { printWarning } from "../../output/print-warning";

/** What `restoreState` needs. Its chunks can be read once. */
type State = Pick<RestoreRequest, "backups" | "revision" | "expected">;
type Contents = Awaited<ReturnType<BackupRepository["list"]>>;

/** The store has backups of the cluster, but all are corrupt, closed to this user, or need another key. */
export class NoReadableBackupError extends NoSuchBackupError {}

export interface OpenRestorePoint extends RestorePlan, AsyncDisposable {
  readonly clusterOf: string;
  readonly repository: BackupRepository;
  /** All that have backups under the name `clusterOf`. */
  readonly histories: readonly History<Manifest>[];
  /** Of all those. */
  readonly highestRevision: number;
  readonly state: State;
  /**
   * Calls `work`, and again if it finds a backup corrupt or unreadable while other backups lead to the same state.
   *
   * @throws {CommandError} No others do. It names the newest state that is left.
   */
  read<T>(work: (plan: RestorePlan, state: State) => Promise<T>): Promise<T>;
}

/**
 * Opens the store of the backups, and finds those that the flags choose.
 *
 * @param prefer Chooses a history if the flags don't.
 */
export async function openRestorePoint(
  given: BackupChoice,
  prefer: (histories: Contents["histories"]) => History<Manifest> | undefined = () => undefined,
): Promise<OpenRestorePoint> {
  const [{ encryptionKeyFile }, target] = [given, selectionOf(given)];
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  await using stack = new AsyncDisposableStack();
  using _files = await useS3Files(given.s3Files);
  const store = stack.use(await openBlobStore(given.from, { warn: printWarning }));
  const clusterOf = given.clusterOf ?? (await onlyClusterIn(store, given.from));
  const repository = new BackupRepository({ cluster: clusterOf, key }, { store });
  const contents = await repository.list();
  const { histories, problems } = contents;
  const isUndo = given.asOf !== undefined;
  const isNamed = typeof target === "object" && "backup" in target;
  // An undo treats a state from before its time as inexact, and overwrites nothing unseen.
  const isTime = typeof target === "object" && "time" in target;
  const wish = {
    target: isTime ? { ...target, orEarlier: isUndo } : target,
    history: given.history ?? (isNamed ? undefined : prefer(histories)?.id),
  };
  for (const { error } of problems) process.stderr.write(textLine(error.message));
  if (histories.length === 0 && problems.length > 0 && !isNamed)
    throw new NoReadableBackupError("There are no backups that can be read");
  const plan = explainedPlan(contents, wish, isUndo);
  if (!isNamed) {
    const notes = [
      ...historyNotes(histories, plan.history, wish.history === undefined),
      ...notesOn(contents, target, plan, isUndo),
    ];
    for (const note of notes) process.stderr.write(`${note}\n`);
  }
  const stateOf = ({ point }: RestorePlan): State => ({
    backups: readChain(repository, point),
    revision: point.revision,
    expected: point.chain.at(-1)!.hashKv,
  });
  const read: OpenRestorePoint["read"] = async (work) => {
    for (let [current, known] = [plan, problems]; ;) {
      try {
        return await work(current, stateOf(current));
      } catch (error) {
        if (!(error instanceof BackupDamagedError || error instanceof BackupUnreadableError)) throw error;
        const manifest = current.point.chain.find(({ id }) => id === error.backup);
        if (manifest === undefined) throw error;
        process.stderr.write(textLine(error.message));
        known = [...known, { id: manifest.id, error, manifest }];
        current = explainedPlan({ ...contents, problems: known }, wish, isUndo);
        process.stderr.write(textLine("Other backups lead to the same state, so the restore begins again."));
      }
    }
  };
  const owned = stack.move();
  return {
    ...{ ...plan, clusterOf, repository, histories, read },
    highestRevision: highestRevisionIn(contents.manifests),
    state: stateOf(plan),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** @throws {CommandError} It says how to go on. */
function explainedPlan(contents: Contents, wish: RestoreWish, isUndo: boolean): RestorePlan {
  try {
    return planRestore(contents, wish);
  } catch (error) {
    if (error instanceof HistoryChoiceError) {
      process.stderr.write(`${historyTable(error.histories)}\n`);
      throw usageError(`${error.message}. Choose one of the histories above with --history.`);
    }
    if (!(error instanceof PointUnavailableError)) throw error;
    if (error.offer === undefined)
      throw new CommandError(`${error.message}. No other state can be restored.`);
    const { point, history } = error.offer;
    const whose = contents.histories.length > 1 ? ` of the history ${history.id}` : "";
    const flag = isUndo ? `--as-of ${point.revision}` : `--backup ${point.id}`;
    throw new CommandError(
      `${error.message}. The nearest state that is left is revision ${point.revision}${whose}, from ${timeText(point.time)}. To take it, give ${flag}.`,
    );
  }
}

/** @throws {CommandError} The store has backups of no cluster, or of several. */
async function onlyClusterIn(store: BlobStore, from: string): Promise<string> {
  const clusters = await clustersIn(store, printWarning);
  const [only, ...others] = clusters;
  if (only === undefined) throw new CommandError(`There are no backups in ${from}. Give another --from.`);
  if (others.length > 0)
    throw usageError(
      `${from} has backups of several clusters: ${clusters.join(", ")}. Choose one with --cluster-of.`,
    );
  return only;
}
