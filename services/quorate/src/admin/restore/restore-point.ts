import {
  BackupKey,
  BackupKeyError,
  BackupRepository,
  listClusterNames,
  highestRevisionIn,
  planFromTarget,
  NoSuchBackupError,
  openBlobStore,
  readChain,
  readWithFallback,
  type BlobStore,
  type History,
  type ListedTarget,
  type Manifest,
  type RestorePlan,
  type RestoreRequest,
} from "@quorate/backup";
import type { StateRestoreRequest } from "@quorate/restore";
import { CommandError, usageError } from "../../terminal/command-error";
import { useS3Settings } from "../../connection/s3-settings";
import { laterRevisionsWarning } from "./point-warnings";
import { explainedRefusal, commandWithAsOf, commandWithPointFlags, type CommandBuilder } from "./refusal";
import { filterByCluster } from "./remembered-backups";
import { parseRestoreTarget, type BackupChoice } from "./restore-flags";
import { textLine } from "../../output/output-format";
import { printWarning } from "../../output/print-warning";

/** The input of `restoreState`. The backup data in `backups` are streamed, and can be read only once. */
type RestoreInput = Pick<StateRestoreRequest, "backups" | "revision" | "expected">;

/** Chooses which cluster's backups to read if the user gave no `--history`. */
type HistoryChooser = (histories: ListedTarget["histories"]) => History<Manifest> | undefined;

/**
 * The store has backups of the cluster, but none can be read. Each is corrupt, is inaccessible to this user,
 * or needs another encryption key.
 */
export class NoReadableBackupError extends NoSuchBackupError {}

/** A restore point that the restore planner has accepted, with the means to read it. */
export interface ResolvedRestorePoint extends RestorePlan {
  readonly repository: BackupRepository;
  readonly request: RestoreRequest;
  /** The backup histories of all clusters that have had this cluster's name. */
  readonly histories: readonly History<Manifest>[];
  /** The highest revision in any of these histories. */
  readonly highestRevision: number;
  /** The backup data and the revision to restore, as input for `restoreState`. */
  readonly state: RestoreInput;
  /**
   * Returns the backups that are corrupt or unreadable. The list grows when `read` finds more such backups.
   */
  problems(): ListedTarget["problems"];
  /**
   * Calls `action` to read the backups. If a backup turns out to be corrupt or unreadable, and other backups
   * lead to the same state, `action` is called again with those backups.
   *
   * @throws {CommandError} No other backups lead to that state. The error names the newest state that can
   *   still be restored.
   */
  read<T>(action: (plan: RestorePlan, state: RestoreInput) => Promise<T>): Promise<T>;
}

/** A restore point whose backup store is open. Disposing it closes the store. */
export interface OpenRestorePoint extends ResolvedRestorePoint, AsyncDisposable {
  /** The name of the cluster that was backed up. */
  readonly clusterOf: string;
}

/**
 * Opens the backup store, and finds the restore point that the flags choose.
 *
 * @throws The errors of {@link findRestorePoint}.
 */
export async function openRestorePoint(
  choice: BackupChoice,
  chooseHistory?: HistoryChooser,
): Promise<OpenRestorePoint> {
  const { encryptionKeyFile } = choice;
  parseRestoreTarget(choice);
  const encryptionKey =
    encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  await using cleanupStack = new AsyncDisposableStack();
  using _s3Settings = await useS3Settings(choice.from, choice.s3Files);
  const store = cleanupStack.use(await openBlobStore(choice.from, { warn: printWarning }));
  const backedUpClusterName = choice.clusterOf ?? (await requireSingleClusterName(store, choice.from));
  const repository = new BackupRepository({ cluster: backedUpClusterName, key: encryptionKey }, { store });
  const restorePoint = await findRestorePoint(
    repository,
    { ...choice, remembered: filterByCluster(choice.remembered, backedUpClusterName) },
    choice.asOf === undefined ? commandWithPointFlags : commandWithAsOf,
    chooseHistory,
  );
  const resources = cleanupStack.move();
  return {
    ...restorePoint,
    clusterOf: backedUpClusterName,
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

/**
 * Finds the restore point that the flags choose in a backup repository.
 *
 * @throws {CommandError} The backups can't restore exactly that point. The error lists the alternatives, and
 *   its cause is the restore planner's error.
 */
export async function findRestorePoint(
  repository: BackupRepository,
  choice: Omit<BackupChoice, "from">,
  buildCommand: CommandBuilder,
  chooseHistory: HistoryChooser = () => undefined,
): Promise<ResolvedRestorePoint> {
  const { remembered: rememberedBackups, revisionAtTime } = choice;
  const restoreTarget = parseRestoreTarget(choice);
  const isBackupIdGiven = typeof restoreTarget === "object" && "backup" in restoreTarget;
  const reportedProblemIds = new Set<string>();
  const buildRequest = ({ histories, problems }: ListedTarget): RestoreRequest => {
    for (const { id, error } of problems.toReversed()) {
      // Thousands of backups may need the same missing encryption key, so only the newest of those backups is
      // reported.
      const problemId = error instanceof BackupKeyError ? error.why : id;
      if (!reportedProblemIds.has(problemId)) process.stderr.write(textLine(error.message));
      reportedProblemIds.add(problemId);
    }
    if (histories.length === 0 && problems.length > 0 && !isBackupIdGiven)
      throw new NoReadableBackupError("There are no backups that can be read");
    return {
      target: restoreTarget,
      revisionAtTime,
      history: choice.history ?? (isBackupIdGiven ? undefined : chooseHistory(histories)?.id),
    };
  };
  const throwWithAlternatives = (error: unknown): never => {
    throw explainedRefusal(error, buildCommand);
  };
  const planningResult = await planFromTarget(repository, buildRequest, rememberedBackups).catch(
    throwWithAlternatives,
  );
  const { contents: storeContents, request, plan } = planningResult;
  const { histories } = storeContents;
  if (histories.length > 1 && !isBackupIdGiven)
    process.stderr.write(
      `The target has ${histories.length} histories of this name. Reading ${plan.history.id}.\n`,
    );
  for (const warning of laterRevisionsWarning(
    plan.point,
    choice.asOf === undefined ? "--to-revision" : "--as-of",
  ))
    process.stderr.write(`${warning}\n`);
  const toRestoreInput = ({ point }: RestorePlan): RestoreInput => ({
    backups: readChain(repository, point),
    revision: point.revision,
    expected: point.chain.at(-1)!.hashKv,
  });
  let { problems } = storeContents;
  const readBackups: ResolvedRestorePoint["read"] = (action) =>
    readWithFallback(
      planningResult,
      rememberedBackups,
      (currentPlan) => {
        if (currentPlan !== plan)
          process.stderr.write(
            textLine("Other backups lead to the same state, so the restore begins again."),
          );
        return action(currentPlan, toRestoreInput(currentPlan));
      },
      (problem) => {
        process.stderr.write(textLine(problem.error.message));
        problems = [...problems, problem];
      },
    ).catch(throwWithAlternatives);
  const highestRevision = highestRevisionIn(storeContents.manifests);
  return {
    ...plan,
    repository,
    request,
    histories,
    highestRevision,
    state: toRestoreInput(plan),
    problems: () => problems,
    read: readBackups,
  };
}

/**
 * Returns the name of the only cluster that has backups in the store.
 *
 * @throws {CommandError} The store has backups of no cluster, or of several.
 */
async function requireSingleClusterName(store: BlobStore, from: string): Promise<string> {
  const clusters = await listClusterNames(store, printWarning);
  const [clusterName, ...otherNames] = clusters;
  if (clusterName === undefined)
    throw new CommandError(`There are no backups in ${from}. Give another --from.`);
  if (otherNames.length > 0)
    throw usageError(
      `${from} has backups of several clusters: ${clusters.join(", ")}. Choose one with --cluster-of.`,
    );
  return clusterName;
}
