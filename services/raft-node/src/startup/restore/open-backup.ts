import {
  BackupKey,
  BackupRepository,
  clustersIn,
  findChain,
  linksOf,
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

interface Found {
  readonly point: BackupChain;
  readonly repository: BackupRepository;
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
async function findBackup(id: string, store: BlobStore, key: BackupKey | undefined): Promise<Found> {
  const newest: string[] = [];
  const near: Found[] = [];
  for (const cluster of await clustersIn(store)) {
    const repository = new BackupRepository({ cluster, key }, { store });
    const { manifests, problems } = await repository.list();
    const problem = problems.find((one) => one.id === id);
    if (problem !== undefined) throw problem.error;
    const point = findChain(manifests, id);
    if (point?.id === id || point?.chain.at(-1)!.id === id) return { repository, point };
    if (point !== undefined) near.push({ repository, point });
    const last = [...linksOf(manifests).keys()].at(-1);
    if (last !== undefined) newest.push(`The newest one of ${cluster} is ${last}.`);
  }
  // The id of a piece that was merged is known only by its second and its revision, which another cluster may have too.
  if (near.length === 1) return near[0]!;
  if (near.length > 1)
    throw new NoSuchBackupError(
      `Backup ${id} (--initial-backup) was merged, and fits several clusters. Give one of ${near.map(({ point }) => point.id).join(", ")}, or use quorate restore with --cluster-of.`,
    );
  throw new NoSuchBackupError(
    `There is no backup ${id} (--initial-backup). ${newest.join(" ") || "The store has no readable backup."}`,
  );
}
