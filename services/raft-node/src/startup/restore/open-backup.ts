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
  /** The id of the backup. */
  readonly id: string;
  /** The directory or URL at which the backups are stored. */
  readonly from: string;
  /** The file with the backup's encryption key, if it is encrypted. */
  readonly keyFile: string | undefined;
}

interface FoundBackup extends RestorePlan {
  readonly repository: BackupRepository;
  readonly manifests: readonly Manifest[];
}

/**
 * Opens a backup, together with the earlier backups that it builds on. Their chunks can be read only once.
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
  const ownedResources = stack.move();
  return {
    backups: readChain(repository, point),
    origin: originOf(backup),
    manifests: backup.manifests,
    plan: backup,
    repositoryOf: (cluster) => new BackupRepository({ cluster, key }, { store }),
    revision: point.revision,
    expected: point.chain.at(-1)!.hashKv,
    [Symbol.asyncDispose]: () => ownedResources.disposeAsync(),
  };
}

/** Searches the backups of all clusters in the store, because the new cluster may have another name. */
async function findBackup(id: string, store: BlobStore, key: BackupKey | undefined): Promise<FoundBackup> {
  const newestBackupHints: string[] = [];
  const possibleMatches: FoundBackup[] = [];
  for (const cluster of await listClusterNames(store)) {
    const repository = new BackupRepository({ cluster, key }, { store });
    let manifests: readonly Manifest[] = [];
    let isIdListed = false;
    try {
      const { plan } = await planFromTarget(repository, (contents) => {
        ({ manifests } = contents);
        isIdListed = [...manifests, ...contents.problems].some((backup) => backup.id === id);
        return { target: { backup: id } };
      });
      const candidate = { ...plan, repository, manifests };
      if (isIdListed || candidate.point.id === id) return candidate;
      possibleMatches.push(candidate);
    } catch (error) {
      if (isIdListed || !(error instanceof NoSuchBackupError) || error instanceof HistoryChoiceError)
        throw error;
    }
    const lastBackupId = [...chainLinksById(manifests).keys()].at(-1);
    if (lastBackupId !== undefined)
      newestBackupHints.push(`The newest one of ${cluster} is ${lastBackupId}.`);
  }
  // The requested id may name a segment that has since been merged into a larger backup. Such a segment can
  // be found only by its time in seconds and its revision. A backup of another cluster may have the same time
  // and revision, so accept only a single match.
  if (possibleMatches.length === 1) return possibleMatches[0]!;
  if (possibleMatches.length > 1)
    throw new NoSuchBackupError(
      `Backup ${id} (--initial-backup) was merged, and fits several clusters. Give one of ${possibleMatches.map(({ point }) => point.id).join(", ")}, or use quorate restore with --cluster-of.`,
    );
  throw new NoSuchBackupError(
    `There is no backup ${id} (--initial-backup). ${newestBackupHints.join(" ") || "The store has no readable backup."}`,
  );
}
