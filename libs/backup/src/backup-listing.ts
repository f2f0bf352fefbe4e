/** What listings of the store tell about each backup, without reading it. */
import {
  FLOOR_MARKER_PREFIX,
  segmentDirectoryPath,
  ID_PREFIXES,
  formatSequenceNumber,
  OPEN_MARKERS_DIRECTORY,
  BACKUP_PARTS,
  parseBackupName,
  SEGMENTS_DIRECTORY,
  type BackupName,
  type BackupPart,
} from "./backup-names";
import type { BlobInfo, BlobStore } from "./blobs/blob-store";
import type { BlobUnreadableError } from "./blobs/errors";
import { inParallel } from "./in-parallel";
import { CLUSTER_NAME } from "./manifest";

/** The size of each blob of a backup, in bytes. `undefined` means that the backup has no such blob. */
export type PartSizes = Readonly<Partial<Record<BackupPart, number>>>;

/** The blobs in the directory of one backup. */
export interface ListedBackup
  extends Partial<Record<BackupPart, BlobInfo>>, Pick<BackupName, "id" | "path" | "number"> {
  /** Set if the directory can't be listed. */
  listingError?: BlobUnreadableError;
}

/** A directory of segments, as a listing shows it. See `segment-directories.ts`. */
export interface ListedDirectory {
  readonly name: string;
  /** Its marker blobs: first those that mark it as open, then its floor markers. */
  readonly markers: readonly BlobInfo[];
  /** The lowest number that a backup in this directory can still have. */
  readonly floor: number;
  readonly backups: readonly ListedBackup[];
}

export interface ClusterListing {
  /** All backups and unfinished data, by id. */
  readonly backups: Map<string, ListedBackup>;
  readonly directories: readonly ListedDirectory[];
}

/**
 * Lists all backups of a cluster. Merging moves changes from single segments to merged segments, and from
 * there to permanent backups. Listing them in that order misses no change that moves during the listing.
 *
 * @throws {BlobStoreError}
 */
export async function listCluster(store: BlobStore, cluster: string): Promise<ClusterListing> {
  const markersByDirectory = new Map<string, BlobInfo[]>();
  const markersOf = (name: string): BlobInfo[] => markersByDirectory.getOrInsert(name.split("/")[2]!, []);
  for await (const blob of store.list(`${cluster}/${OPEN_MARKERS_DIRECTORY}/`, (refusal) =>
    markersOf(refusal.blob),
  ))
    markersOf(blob.name).push(blob);
  // In a store without delete markers a full listing is cheap, and finds a directory even if its marker blobs
  // are lost.
  if (store.hasNoDeleteMarkers === true)
    for await (const { name } of store.list(`${cluster}/${SEGMENTS_DIRECTORY}/`, (refusal) =>
      markersOf(refusal.blob),
    ))
      if (parseBackupName(name) !== undefined) markersOf(name);
  const listAll = (isMerged: boolean): Promise<ListedDirectory[]> =>
    inParallel(
      [...markersByDirectory].filter(([name]) => name.includes("-merged-") === isMerged),
      ([name, markers]) => listSegmentDirectory(store, cluster, name, markers),
    );
  const directories = [...(await listAll(false)), ...(await listAll(true))];
  const permanent = await inParallel(ID_PREFIXES, (prefix) => listBackups(store, `${cluster}/${prefix}`));
  const backups = new Map<string, ListedBackup>();
  // An operator may have copied a segment out of its directory.
  for (const backup of [...permanent.flat(), ...directories.flatMap((directory) => directory.backups)])
    if (backups.get(backup.id)?.manifest === undefined) backups.set(backup.id, backup);
  return { backups, directories };
}

/**
 * Lists one directory of segments, from its floor on.
 *
 * @throws {BlobStoreError}
 */
export async function listSegmentDirectory(
  store: BlobStore,
  cluster: string,
  name: string,
  openMarkers: readonly BlobInfo[] = [],
): Promise<ListedDirectory> {
  const prefix = `${cluster}/${segmentDirectoryPath(name)}`;
  const floors: BlobInfo[] = [];
  for await (const blob of store.list(`${prefix}${FLOOR_MARKER_PREFIX}`, () => undefined)) floors.push(blob);
  const floor = Number(floors.at(-1)?.name.slice(prefix.length + FLOOR_MARKER_PREFIX.length)) || 0;
  const backups = await listBackups(store, prefix, `${prefix}${formatSequenceNumber(floor)}`);
  return { name, markers: [...openMarkers, ...floors], floor, backups };
}

/**
 * Finds the backups and the unfinished data below a prefix.
 *
 * @throws {BlobStoreError}
 */
export async function listBackups(
  store: BlobStore,
  prefix: string,
  startAfter?: string,
): Promise<ListedBackup[]> {
  const listed = new Map<string, ListedBackup>();
  const backupOf = ({ id, path, number }: BackupName): ListedBackup =>
    listed.getOrInsert(path, { id, path, number });
  const onUnreadable = (refusal: BlobUnreadableError): void => {
    const name = parseBackupName(refusal.blob);
    if (name !== undefined) backupOf(name).listingError = refusal;
  };
  for await (const blob of store.list(prefix, onUnreadable, { startAfter })) {
    const name = parseBackupName(blob.name);
    if (name?.part !== undefined) backupOf(name)[name.part] = blob;
  }
  return [...listed.values()];
}

/** Whether all blobs of a backup are there with their sizes, and nothing suggests that one can't be read. */
export function isComplete(sizes: PartSizes, listed: ListedBackup): boolean {
  return BACKUP_PARTS.every(
    (part) => listed[part]?.bytes === sizes[part] && listed[part]?.mayBeUnreadable !== true,
  );
}

/** Changes whenever the listing shows any change of the backup's blobs. */
export function listingFingerprint(listed: ListedBackup): string {
  return BACKUP_PARTS.map((part) => listed[part])
    .map((blob) => blob && `${blob.bytes} ${blob.modifiedAt} ${blob.mayBeUnreadable === true}`)
    .join();
}

/**
 * Returns the sorted names of the clusters that have backups in a store.
 *
 * @param onSkipped Called for each unreadable directory, which may belong to another cluster.
 * @throws {BlobStoreError} Also if the store has nothing but such directories.
 */
export async function listClusterNames(
  store: BlobStore,
  onSkipped: (reason: string) => void = () => undefined,
): Promise<readonly string[]> {
  const clusters = new Set<string>();
  const unlistedDirectories = new Set<string>();
  const unreadable: BlobUnreadableError[] = [];
  const onUnreadable = (error: BlobUnreadableError): void => {
    const { blob } = error;
    const cluster = parseBackupName(blob)?.cluster;
    if (cluster !== undefined) clusters.add(cluster);
    else if (!blob.includes("/")) unreadable.push(error);
  };
  for await (const { name } of store.list("", onUnreadable, {
    onDirectory: (directory) => unlistedDirectories.add(directory),
  })) {
    const parts = parseBackupName(name);
    if (parts?.part === "manifest") clusters.add(parts.cluster);
  }
  await inParallel(
    [...unlistedDirectories].filter((directory) => CLUSTER_NAME.test(directory)),
    async (directory) => {
      const { backups } = await listCluster(store, directory);
      if (backups.values().some(({ manifest }) => manifest !== undefined)) clusters.add(directory);
    },
  );
  if (clusters.size === 0 && unreadable.length > 0) throw unreadable[0]!;
  for (const { message } of unreadable) onSkipped(message);
  return [...clusters].toSorted();
}
