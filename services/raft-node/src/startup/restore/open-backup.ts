import {
  BackupKey,
  BackupRepository,
  listClusterNames,
  HistoryChoiceError,
  planFromTarget,
  chainLinksById,
  NoSuchBackupError,
  openBlobStore,
  originOf,
  readChain,
  type BlobStore,
  type Manifest,
  type RestorePlan,
} from "@quorate/backup";
import type { RestoreMembersRequest } from "./restore-members";

export interface BackupLocation {
  readonly id: string;
  /** The directory or URL of the store. */
  readonly from: string;
  readonly keyFile: string | undefined;
}

interface FoundBackup extends RestorePlan {
  readonly repository: BackupRepository;
  readonly manifests: readonly Manifest[];
}

/**
 * Opens a backup with all backups before it. Their chunks can be read once.
 *
 * @throws {NoSuchBackupError}
 */
export async function openBackup(
  { id, from, keyFile }: BackupLocation,
  warn: (text: string) => void,
): Promise<
  Pick<RestoreMembersRequest, "backups" | "revision" | "expected" | "origin"> &
    Pick<FoundBackup, "manifests"> &
    AsyncDisposable & {
      readonly plan: RestorePlan;
      /** Returns the backups of a cluster in the same store. */
      readonly repositoryOf: (cluster: string) => BackupRepository;
    }
> {
  const key = keyFile === undefined ? undefined : await BackupKey.fromFile(keyFile);
  await using stack = new AsyncDisposableStack();
  const store = stack.use(await openBlobStore(from, { warn }));
  const backup = await findBackup(id, store, key);
  const { repository, point } = backup;
  const owned = stack.move();
  return {
    backups: readChain(repository, point),
    origin: originOf(backup),
    manifests: backup.manifests,
    plan: backup,
    repositoryOf: (cluster) => new BackupRepository({ cluster, key }, { store }),
    revision: point.revision,
    expected: point.chain.at(-1)!.hashKv,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** Searches the backups of all clusters in the store, because the new cluster may have another name. */
async function findBackup(id: string, store: BlobStore, key: BackupKey | undefined): Promise<FoundBackup> {
  const newest: string[] = [];
  const possibleMatches: FoundBackup[] = [];
  for (const cluster of await listClusterNames(store)) {
    const repository = new BackupRepository({ cluster, key }, { store });
    let manifests: readonly Manifest[] = [];
    let isListed = false;
    try {
      const { plan } = await planFromTarget(repository, (contents) => {
        ({ manifests } = contents);
        isListed = [...manifests, ...contents.problems].some((backup) => backup.id === id);
        return { target: { backup: id } };
      });
      const candidate = { ...plan, repository, manifests };
      if (isListed || candidate.point.id === id) return candidate;
      possibleMatches.push(candidate);
    } catch (error) {
      if (isListed || !(error instanceof NoSuchBackupError) || error instanceof HistoryChoiceError)
        throw error;
    }
    const last = [...chainLinksById(manifests).keys()].at(-1);
    if (last !== undefined) newest.push(`The newest one of ${cluster} is ${last}.`);
  }
  // The id of a merged segment is known only by its second and its revision, which another cluster may have
  // too.
  if (possibleMatches.length === 1) return possibleMatches[0]!;
  if (possibleMatches.length > 1)
    throw new NoSuchBackupError(
      `Backup ${id} (--initial-backup) was merged, and fits several clusters. Give one of ${possibleMatches.map(({ point }) => point.id).join(", ")}, or use quorate restore with --cluster-of.`,
    );
  throw new NoSuchBackupError(
    `There is no backup ${id} (--initial-backup). ${newest.join(" ") || "The store has no readable backup."}`,
  );
}
