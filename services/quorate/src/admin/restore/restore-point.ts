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
import { explainedRefusal, withAsOf, withPointFlags, type CommandBuilder } from "./refusal";
import { filterByCluster } from "./remembered-backups";
import { parseRestoreTarget, type BackupChoice } from "./restore-flags";
import { textLine } from "../../output/output-format";
import { printWarning } from "../../output/print-warning";

/** The input that `restoreState` needs. Its chunks can be read only once. */
type RestoreInput = Pick<StateRestoreRequest, "backups" | "revision" | "expected">;

/** Chooses a history if the flags don't. */
type HistoryChooser = (histories: ListedTarget["histories"]) => History<Manifest> | undefined;

/**
 * The store has backups of the cluster, but all are corrupt, unreadable for this user, or need another key.
 */
export class NoReadableBackupError extends NoSuchBackupError {}

/** A restore point that the restore planner has accepted, with the means to read it. */
export interface ResolvedRestorePoint extends RestorePlan {
  readonly repository: BackupRepository;
  readonly request: RestoreRequest;
  /** All histories that have backups under the cluster's name. */
  readonly histories: readonly History<Manifest>[];
  /** The highest revision in any of these histories. */
  readonly highestRevision: number;
  readonly state: RestoreInput;
  /** Returns the backups that can't be used, including those that `read` has found. */
  problems(): ListedTarget["problems"];
  /**
   * Calls `action` to read the backups. If it finds one corrupt or unreadable, and other backups lead to the
   * same state, it is called again with those.
   *
   * @throws {CommandError} No other backups lead to that state. The error names the newest state that is
   *   left.
   */
  read<T>(action: (plan: RestorePlan, state: RestoreInput) => Promise<T>): Promise<T>;
}

export interface OpenRestorePoint extends ResolvedRestorePoint, AsyncDisposable {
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
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  await using stack = new AsyncDisposableStack();
  using _settings = await useS3Settings(choice.from, choice.s3Files);
  const store = stack.use(await openBlobStore(choice.from, { warn: printWarning }));
  const clusterOf = choice.clusterOf ?? (await onlyClusterIn(store, choice.from));
  const repository = new BackupRepository({ cluster: clusterOf, key }, { store });
  const resolved = await findRestorePoint(
    repository,
    { ...choice, remembered: filterByCluster(choice.remembered, clusterOf) },
    choice.asOf === undefined ? withPointFlags : withAsOf,
    chooseHistory,
  );
  const owned = stack.move();
  return { ...resolved, clusterOf, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

/**
 * Finds the restore point that the flags choose in a repository.
 *
 * @throws {CommandError} The backups don't have exactly that point. The error lists the alternatives, and has
 *   the restore planner's error as its cause.
 */
export async function findRestorePoint(
  repository: BackupRepository,
  choice: Omit<BackupChoice, "from">,
  buildCommand: CommandBuilder,
  chooseHistory: HistoryChooser = () => undefined,
): Promise<ResolvedRestorePoint> {
  const { remembered, revisionAtTime } = choice;
  const target = parseRestoreTarget(choice);
  const namesBackup = typeof target === "object" && "backup" in target;
  const reportedTopics = new Set<string>();
  const buildRequest = ({ histories, problems }: ListedTarget): RestoreRequest => {
    for (const { id, error } of problems.toReversed()) {
      // Thousands of backups may have the same missing encryption key, so only the newest is reported.
      const topic = error instanceof BackupKeyError ? error.why : id;
      if (!reportedTopics.has(topic)) process.stderr.write(textLine(error.message));
      reportedTopics.add(topic);
    }
    if (histories.length === 0 && problems.length > 0 && !namesBackup)
      throw new NoReadableBackupError("There are no backups that can be read");
    return {
      target,
      revisionAtTime,
      history: choice.history ?? (namesBackup ? undefined : chooseHistory(histories)?.id),
    };
  };
  const refuse = (error: unknown): never => {
    throw explainedRefusal(error, buildCommand);
  };
  const planned = await planFromTarget(repository, buildRequest, remembered).catch(refuse);
  const { contents, request, plan } = planned;
  const { histories } = contents;
  if (histories.length > 1 && !namesBackup)
    process.stderr.write(
      `The target has ${histories.length} histories of this name. Reading ${plan.history.id}.\n`,
    );
  for (const warning of laterRevisionsWarning(
    plan.point,
    choice.asOf === undefined ? "--to-revision" : "--as-of",
  ))
    process.stderr.write(`${warning}\n`);
  const stateOf = ({ point }: RestorePlan): RestoreInput => ({
    backups: readChain(repository, point),
    revision: point.revision,
    expected: point.chain.at(-1)!.hashKv,
  });
  let { problems } = contents;
  const read: ResolvedRestorePoint["read"] = (action) =>
    readWithFallback(
      planned,
      remembered,
      (current) => {
        if (current !== plan)
          process.stderr.write(
            textLine("Other backups lead to the same state, so the restore begins again."),
          );
        return action(current, stateOf(current));
      },
      (problem) => {
        process.stderr.write(textLine(problem.error.message));
        problems = [...problems, problem];
      },
    ).catch(refuse);
  const highestRevision = highestRevisionIn(contents.manifests);
  return {
    ...plan,
    repository,
    request,
    histories,
    highestRevision,
    state: stateOf(plan),
    problems: () => problems,
    read,
  };
}

/**
 * Returns the name of the only cluster that has backups in the store.
 *
 * @throws {CommandError} The store has backups of no cluster, or of several.
 */
async function onlyClusterIn(store: BlobStore, from: string): Promise<string> {
  const clusters = await listClusterNames(store, printWarning);
  const [only, ...others] = clusters;
  if (only === undefined) throw new CommandError(`There are no backups in ${from}. Give another --from.`);
  if (others.length > 0)
    throw usageError(
      `${from} has backups of several clusters: ${clusters.join(", ")}. Choose one with --cluster-of.`,
    );
  return only;
}
