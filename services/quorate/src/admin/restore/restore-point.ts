import {
  BackupKey,
  BackupKeyError,
  BackupRepository,
  clustersIn,
  highestRevisionIn,
  judgeTarget,
  NoSuchBackupError,
  openBlobStore,
  readChain,
  readJudged,
  type BlobStore,
  type History,
  type ListedTarget,
  type Manifest,
  type RestorePlan,
  type RestoreWish,
} from "@quorate/backup";
import type { RestoreRequest } from "@quorate/restore";
import { CommandError, usageError } from "../../terminal/command-error";
import { useS3Settings } from "../../connection/s3-settings";
import { laterRevisionsNote } from "./point-notes";
import { explainedRefusal, withAsOf, withPointFlags, type CommandFor } from "./refusal";
import { ofCluster } from "./remembered-backups";
import { selectionOf, type BackupChoice } from "./restore-flags";
import { textLine } from "../../output/output-format";
import { printWarning } from "../../output/print-warning";

/** What `restoreState` needs. Its chunks can be read once. */
type State = Pick<RestoreRequest, "backups" | "revision" | "expected">;

/** Chooses a history if the flags don't. */
type Prefer = (histories: ListedTarget["histories"]) => History<Manifest> | undefined;

/** The store has backups of the cluster, but all are corrupt, closed to this user, or need another key. */
export class NoReadableBackupError extends NoSuchBackupError {}

export interface JudgedPoint extends RestorePlan {
  readonly repository: BackupRepository;
  readonly wish: RestoreWish;
  /** All that have backups under the cluster's name. */
  readonly histories: readonly History<Manifest>[];
  /** Of all those. */
  readonly highestRevision: number;
  readonly state: State;
  /** The backups that can't be used, with those that `read` has found. */
  problems(): ListedTarget["problems"];
  /**
   * Calls `work`, and again if it finds a backup corrupt or unreadable while other backups lead to the same state.
   *
   * @throws {CommandError} No others do. It names the newest state that is left.
   */
  read<T>(work: (plan: RestorePlan, state: State) => Promise<T>): Promise<T>;
}

export interface OpenRestorePoint extends JudgedPoint, AsyncDisposable {
  readonly clusterOf: string;
}

/** Opens the store of the backups, and finds those that the flags choose. @throws As {@link findPoint}. */
export async function openRestorePoint(given: BackupChoice, prefer?: Prefer): Promise<OpenRestorePoint> {
  const { encryptionKeyFile } = given;
  selectionOf(given);
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  await using stack = new AsyncDisposableStack();
  using _settings = await useS3Settings(given.from, given.s3Files);
  const store = stack.use(await openBlobStore(given.from, { warn: printWarning }));
  const clusterOf = given.clusterOf ?? (await onlyClusterIn(store, given.from));
  const repository = new BackupRepository({ cluster: clusterOf, key }, { store });
  const found = await findPoint(
    repository,
    { ...given, remembered: ofCluster(given.remembered, clusterOf) },
    given.asOf === undefined ? withPointFlags : withAsOf,
    prefer,
  );
  const owned = stack.move();
  return { ...found, clusterOf, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}

/** @throws {CommandError} The backups give no exact answer. It has the judge's error as its cause, and names the choices. */
export async function findPoint(
  repository: BackupRepository,
  given: Omit<BackupChoice, "from">,
  commandFor: CommandFor,
  prefer: Prefer = () => undefined,
): Promise<JudgedPoint> {
  const { remembered, revisionAtTime } = given;
  const target = selectionOf(given);
  const isNamed = typeof target === "object" && "backup" in target;
  const told = new Set<string>();
  const wishFor = ({ histories, problems }: ListedTarget): RestoreWish => {
    for (const { id, error } of problems.toReversed()) {
      // A key may have thousands of backups, and the newest stands for all.
      const topic = error instanceof BackupKeyError ? error.why : id;
      if (!told.has(topic)) process.stderr.write(textLine(error.message));
      told.add(topic);
    }
    if (histories.length === 0 && problems.length > 0 && !isNamed)
      throw new NoReadableBackupError("There are no backups that can be read");
    return {
      target,
      revisionAtTime,
      history: given.history ?? (isNamed ? undefined : prefer(histories)?.id),
    };
  };
  const refuse = (error: unknown): never => {
    throw explainedRefusal(error, commandFor);
  };
  const judged = await judgeTarget(repository, wishFor, remembered).catch(refuse);
  const { contents, wish, plan } = judged;
  const { histories } = contents;
  if (histories.length > 1 && !isNamed)
    process.stderr.write(
      `The target has ${histories.length} histories of this name. Reading ${plan.history.id}.\n`,
    );
  for (const note of laterRevisionsNote(plan.point, given.asOf === undefined ? "--to-revision" : "--as-of"))
    process.stderr.write(`${note}\n`);
  const stateOf = ({ point }: RestorePlan): State => ({
    backups: readChain(repository, point),
    revision: point.revision,
    expected: point.chain.at(-1)!.hashKv,
  });
  let { problems } = contents;
  const read: JudgedPoint["read"] = (work) =>
    readJudged(
      judged,
      remembered,
      (current) => {
        if (current !== plan)
          process.stderr.write(
            textLine("Other backups lead to the same state, so the restore begins again."),
          );
        return work(current, stateOf(current));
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
    wish,
    histories,
    highestRevision,
    state: stateOf(plan),
    problems: () => problems,
    read,
  };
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
