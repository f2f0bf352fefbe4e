/** What listings of the store tell about each backup, without reading it. */
import {
  FLOOR,
  folderPath,
  ID_PREFIXES,
  numberText,
  OPEN,
  PARTS,
  partsOfName,
  PIECES,
  type BackupName,
  type Part,
} from "./backup-names";
import type { BlobInfo, BlobStore } from "./blobs/blob-store";
import type { BlobUnreadableError } from "./blobs/errors";
import { inParallel } from "./in-parallel";
import { CLUSTER_NAME } from "./manifest";

/** In bytes; `undefined`: the backup has no such blob. */
export type PartSizes = Readonly<Partial<Record<Part, number>>>;

/** The blobs in the directory of one backup. */
export interface ListedBackup
  extends Partial<Record<Part, BlobInfo>>, Pick<BackupName, "id" | "path" | "number"> {
  /** Set if the directory can't be listed. */
  refusal?: BlobUnreadableError;
}

export interface ListedFolder {
  readonly name: string;
  /** The blobs that say that it is open, and then its floors. */
  readonly notes: readonly BlobInfo[];
  readonly floor: number;
  readonly backups: readonly ListedBackup[];
}

export interface ClusterListing {
  /** All backups and unfinished data, by id. */
  readonly backups: Map<string, ListedBackup>;
  readonly folders: readonly ListedFolder[];
}

/**
 * Merges move changes from single pieces to merged ones, and on to lasting backups. Listed in that order, none is missed on its way.
 *
 * @throws {BlobStoreError}
 */
export async function listCluster(store: BlobStore, cluster: string): Promise<ClusterListing> {
  const open = new Map<string, BlobInfo[]>();
  const notesOf = (name: string): BlobInfo[] => open.getOrInsert(name.split("/")[2]!, []);
  for await (const blob of store.list(`${cluster}/${OPEN}/`, (refusal) => notesOf(refusal.blob)))
    notesOf(blob.name).push(blob);
  // Where it costs nothing, a directory is found even if its notes are lost.
  if (store.hasNoMarkers === true)
    for await (const { name } of store.list(`${cluster}/${PIECES}/`, (refusal) => notesOf(refusal.blob)))
      if (partsOfName(name) !== undefined) notesOf(name);
  const listAll = (isMerged: boolean): Promise<ListedFolder[]> =>
    inParallel(
      [...open].filter(([name]) => name.includes("-merged-") === isMerged),
      ([name, notes]) => listFolder(store, cluster, name, notes),
    );
  const folders = [...(await listAll(false)), ...(await listAll(true))];
  const lasting = await inParallel(ID_PREFIXES, (prefix) => listBackups(store, `${cluster}/${prefix}`));
  const backups = new Map<string, ListedBackup>();
  // A person may have copied a piece out of its directory.
  for (const backup of [...lasting.flat(), ...folders.flatMap((folder) => folder.backups)])
    if (backups.get(backup.id)?.manifest === undefined) backups.set(backup.id, backup);
  return { backups, folders };
}

/** @throws {BlobStoreError} */
export async function listFolder(
  store: BlobStore,
  cluster: string,
  name: string,
  openNotes: readonly BlobInfo[] = [],
): Promise<ListedFolder> {
  const prefix = `${cluster}/${folderPath(name)}`;
  const floors: BlobInfo[] = [];
  for await (const blob of store.list(`${prefix}${FLOOR}`, () => undefined)) floors.push(blob);
  const floor = Number(floors.at(-1)?.name.slice(prefix.length + FLOOR.length)) || 0;
  const backups = await listBackups(store, prefix, `${prefix}${numberText(floor)}`);
  return { name, notes: [...openNotes, ...floors], floor, backups };
}

/** Finds the backups and the unfinished data below a prefix. @throws {BlobStoreError} */
export async function listBackups(
  store: BlobStore,
  prefix: string,
  startAfter?: string,
): Promise<ListedBackup[]> {
  const listed = new Map<string, ListedBackup>();
  const backupOf = ({ id, path, number }: BackupName): ListedBackup =>
    listed.getOrInsert(path, { id, path, number });
  const skipped = (refusal: BlobUnreadableError): void => {
    const name = partsOfName(refusal.blob);
    if (name !== undefined) backupOf(name).refusal = refusal;
  };
  for await (const blob of store.list(prefix, skipped, { startAfter })) {
    const name = partsOfName(blob.name);
    if (name?.part !== undefined) backupOf(name)[name.part] = blob;
  }
  return [...listed.values()];
}

/** Whether all blobs of a backup are there with their sizes, and nothing suggests that one can't be read. */
export function isComplete(sizes: PartSizes, listed: ListedBackup): boolean {
  return PARTS.every((part) => listed[part]?.bytes === sizes[part] && listed[part]?.mayBeUnreadable !== true);
}

/** Changes whenever the listing shows any change of the backup's blobs. */
export function signatureOf(listed: ListedBackup): string {
  return PARTS.map((part) => listed[part])
    .map((blob) => blob && `${blob.bytes} ${blob.modifiedAt} ${blob.mayBeUnreadable === true}`)
    .join();
}

/**
 * Names the clusters that have backups in a store, in order.
 *
 * @param skipped Is told of each directory that can't be read, and that may be another cluster's.
 * @throws {BlobStoreError} Also if such a directory is all that there is.
 */
export async function clustersIn(
  store: BlobStore,
  skipped: (reason: string) => void = () => undefined,
): Promise<readonly string[]> {
  const clusters = new Set<string>();
  const unopened = new Set<string>();
  const closed: BlobUnreadableError[] = [];
  const refused = (error: BlobUnreadableError): void => {
    const { blob } = error;
    const cluster = partsOfName(blob)?.cluster;
    if (cluster !== undefined) clusters.add(cluster);
    else if (!blob.includes("/")) closed.push(error);
  };
  for await (const { name } of store.list("", refused, { foundFolder: (folder) => unopened.add(folder) })) {
    const parts = partsOfName(name);
    if (parts?.part === "manifest") clusters.add(parts.cluster);
  }
  await inParallel(
    [...unopened].filter((folder) => CLUSTER_NAME.test(folder)),
    async (folder) => {
      const { backups } = await listCluster(store, folder);
      if (backups.values().some(({ manifest }) => manifest !== undefined)) clusters.add(folder);
    },
  );
  if (clusters.size === 0 && closed.length > 0) throw closed[0]!;
  for (const { message } of closed) skipped(message);
  return [...clusters].toSorted();
}
