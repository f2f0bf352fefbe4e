import {
  BackupKey,
  BackupRepository,
  chainOf,
  chainTo,
  clustersIn,
  openBlobStore,
  readChain,
  type BlobStore,
  type RestorePoint,
} from "@quorate/backup";
import type { RestoreRequest } from "@quorate/restore";
import { CommandError, usageError } from "../../terminal/command-error";
import { notesOn } from "./point-notes";
import { selectionOf, type BackupChoice, type RestoreSelection } from "./restore-flags";
import { textLine } from "../../output/output-format";
import { printWarning } from "../../output/print-warning";

export interface OpenRestorePoint extends AsyncDisposable {
  readonly clusterOf: string;
  readonly repository: BackupRepository;
  readonly point: RestorePoint;
  /** The ids of all clusters that have backups under the name `clusterOf`. */
  readonly clusterIds: ReadonlySet<bigint>;
  /** What `restoreState` needs. Its chunks can be read once. */
  readonly state: Pick<RestoreRequest, "backups" | "revision" | "expected">;
}

/** Opens the store of the backups, and finds those that the flags choose. */
export async function openRestorePoint(
  given: BackupChoice,
  wanted = selectionOf(given),
): Promise<OpenRestorePoint> {
  const { encryptionKeyFile } = given;
  const key = encryptionKeyFile === undefined ? undefined : await BackupKey.fromFile(encryptionKeyFile);
  await using stack = new AsyncDisposableStack();
  const store = stack.use(await openBlobStore(given.from, { warn: printWarning }));
  const clusterOf = given.clusterOf ?? (await onlyClusterIn(store, given.from));
  const repository = new BackupRepository({ cluster: clusterOf, key }, { store });
  const contents = await repository.list();
  const point = pointFor(contents, wanted, given.asOf !== undefined);
  const clusterIds = new Set(contents.manifests.map(({ clusterId }) => clusterId));
  const { chain, revision } = point;
  const backups = readChain(repository, point);
  const state = { backups, revision, expected: chain.at(-1)!.hashKv };
  const owned = stack.move();
  return {
    clusterOf,
    repository,
    point,
    clusterIds,
    state,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** Finds the backups for the requested state. @throws {CommandError} No readable backup has it. */
function pointFor(
  { manifests, problems, lineages }: Awaited<ReturnType<BackupRepository["list"]>>,
  wanted: RestoreSelection,
  isUndo: boolean,
): RestorePoint {
  for (const { error } of problems) process.stderr.write(textLine(error.message));
  if (wanted.kind === "moment") {
    const point = chainTo(manifests, wanted.target, lineages);
    for (const note of notesOn(manifests, wanted.target, point, isUndo)) process.stderr.write(textLine(note));
    return point;
  }
  const problem = problems.find(({ id }) => id === wanted.id);
  if (problem !== undefined) throw problem.error;
  const found = chainOf(manifests, wanted.id);
  return { ...found, time: found.createdAt, next: undefined };
}

/** @throws {CommandError} The store has backups of no cluster, or of several. */
async function onlyClusterIn(store: BlobStore, from: string): Promise<string> {
  const clusters = await clustersIn(store);
  const [only, ...others] = clusters;
  if (only === undefined) throw new CommandError(`There are no backups in ${from}. Give another --from.`);
  if (others.length > 0)
    throw usageError(
      `${from} has backups of several clusters: ${clusters.join(", ")}. Choose one with --cluster-of.`,
    );
  return only;
}
