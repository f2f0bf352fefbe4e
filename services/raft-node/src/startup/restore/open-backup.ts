import {
  BackupKey,
  BackupRepository,
  clustersIn,
  findChain,
  NoSuchBackupError,
  openBlobStore,
  readChain,
  type BackupChain,
  type BlobStore,
} from "@quorate/backup";
import type { RestoreRequest } from "@quorate/restore";

export interface BackupPlace {
  readonly id: string;
  /** The directory or URL of the store. */
  readonly from: string;
  readonly keyFile: string | undefined;
}

/** Opens a backup with all backups before it. Their chunks can be read once. @throws {NoSuchBackupError} */
export async function openBackup(
  { id, from, keyFile }: BackupPlace,
  warn: (text: string) => void,
): Promise<Pick<RestoreRequest, "backups" | "revision" | "expected"> & AsyncDisposable> {
  const key = keyFile === undefined ? undefined : await BackupKey.fromFile(keyFile);
  await using stack = new AsyncDisposableStack();
  const { repository, point } = await findBackup(id, stack.use(await openBlobStore(from, { warn })), key);
  const owned = stack.move();
  return {
    backups: readChain(repository, point),
    revision: point.revision,
    expected: point.chain.at(-1)!.hashKv,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

/** Searches the backups of all clusters in the store, because the new cluster may have another name. */
async function findBackup(
  id: string,
  store: BlobStore,
  key: BackupKey | undefined,
): Promise<{ readonly point: BackupChain; readonly repository: BackupRepository }> {
  const newest: string[] = [];
  for (const cluster of await clustersIn(store)) {
    const repository = new BackupRepository({ cluster, key }, { store });
    const { manifests, problems } = await repository.list();
    const problem = problems.find((one) => one.id === id);
    if (problem !== undefined) throw problem.error;
    const point = findChain(manifests, id);
    if (point !== undefined) return { repository, point };
    if (manifests.length > 0) newest.push(`The newest one of ${cluster} is ${manifests.at(-1)!.id}.`);
  }
  throw new NoSuchBackupError(
    `There is no backup ${id} (--initial-backup). ${newest.join(" ") || "The store has no readable backup."}`,
  );
}
