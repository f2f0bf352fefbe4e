/** This module lists the blob store to learn which backups exist, without reading any blob. */
import {
  FLOOR_MARKER_PREFIX,
  segmentDirectoryPath,
  BACKUP_ID_PREFIXES,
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
import { CLUSTER_NAME_PATTERN } from "./manifest";

/** The size of each blob of a backup, in bytes. `undefined` means that the backup has no such blob. */
export type PartSizes = Readonly<Partial<Record<BackupPart, number>>>;

/** The blobs in the directory of one backup. */
export interface ListedBackup
  extends Partial<Record<BackupPart, BlobInfo>>, Pick<BackupName, "id" | "path" | "number"> {
  /** Set if the directory can't be listed. */
  listingError?: BlobUnreadableError;
}

/** A directory with segments of a continuous backup, as a listing shows it. See `segment-directories.ts`. */
export interface ListedDirectory {
  readonly name: string;
  /**
   * The directory's marker blobs, whose names carry information. First come the "open" markers, which say
   * that the directory may hold backups. Then come the "floor" markers, which record the lowest sequence
   * number still in use.
   */
  readonly markers: readonly BlobInfo[];
  /** The lowest sequence number that a backup in this directory can still have. */
  readonly floor: number;
  readonly backups: readonly ListedBackup[];
}

export interface ClusterListing {
  /** All backups by id, including unfinished backups that have data but no manifest. */
  readonly backups: Map<string, ListedBackup>;
  readonly directories: readonly ListedDirectory[];
}

/**
 * Lists all backups of a cluster. A continuous backup writes small segments, which are merged into larger
 * segments and finally into permanent backups. The three kinds are listed in that order, so a merge during
 * the listing can't hide any change.
 *
 * @throws {BlobStoreError}
 */
export async function listCluster(store: BlobStore, cluster: string): Promise<ClusterListing> {
  const markersByDirectory = new Map<string, BlobInfo[]>();
  const getOrCreateMarkerList = (name: string): BlobInfo[] =>
    markersByDirectory.getOrInsert(name.split("/")[2]!, []);
  for await (const blob of store.list(`${cluster}/${OPEN_MARKERS_DIRECTORY}/`, (refusal) =>
    getOrCreateMarkerList(refusal.blob),
  ))
    getOrCreateMarkerList(blob.name).push(blob);
  // Some stores keep no delete markers (S3's tombstones for deleted objects). There a listing of all segments
  // is cheap. Such a listing also finds a segment directory whose "open" marker blobs are lost.
  if (store.hasNoDeleteMarkers === true)
    for await (const { name } of store.list(`${cluster}/${SEGMENTS_DIRECTORY}/`, (refusal) =>
      getOrCreateMarkerList(refusal.blob),
    ))
      if (parseBackupName(name) !== undefined) getOrCreateMarkerList(name);
  const listSegmentDirectories = (isMerged: boolean): Promise<ListedDirectory[]> =>
    inParallel(
      [...markersByDirectory].filter(([name]) => name.includes("-merged-") === isMerged),
      ([name, markers]) => listSegmentDirectory(store, cluster, name, markers),
    );
  const directories = [...(await listSegmentDirectories(false)), ...(await listSegmentDirectories(true))];
  const permanentBackups = await inParallel(BACKUP_ID_PREFIXES, (prefix) =>
    listBackups(store, `${cluster}/${prefix}`),
  );
  const backups = new Map<string, ListedBackup>();
  // The same backup id can appear twice, because an operator may have copied a segment out of its directory.
  // A copy with a manifest is preferred.
  for (const backup of [...permanentBackups.flat(), ...directories.flatMap((directory) => directory.backups)])
    if (backups.get(backup.id)?.manifest === undefined) backups.set(backup.id, backup);
  return { backups, directories };
}

/**
 * Lists one directory of continuous-backup segments. The listing starts at the directory's floor, which is
 * the lowest sequence number still in use.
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
  const floorMarkers: BlobInfo[] = [];
  for await (const blob of store.list(`${prefix}${FLOOR_MARKER_PREFIX}`, () => undefined))
    floorMarkers.push(blob);
  const floor = Number(floorMarkers.at(-1)?.name.slice(prefix.length + FLOOR_MARKER_PREFIX.length)) || 0;
  const backups = await listBackups(store, prefix, `${prefix}${formatSequenceNumber(floor)}`);
  return { name, markers: [...openMarkers, ...floorMarkers], floor, backups };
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
  const backupsByPath = new Map<string, ListedBackup>();
  const getOrCreateBackup = ({ id, path, number }: BackupName): ListedBackup =>
    backupsByPath.getOrInsert(path, { id, path, number });
  const onUnreadable = (refusal: BlobUnreadableError): void => {
    const name = parseBackupName(refusal.blob);
    if (name !== undefined) getOrCreateBackup(name).listingError = refusal;
  };
  for await (const blob of store.list(prefix, onUnreadable, { startAfter })) {
    const name = parseBackupName(blob.name);
    if (name?.part !== undefined) getOrCreateBackup(name)[name.part] = blob;
  }
  return [...backupsByPath.values()];
}

/**
 * Whether the listing shows all blobs of a backup with the expected sizes, and flags none of them as possibly
 * unreadable.
 */
export function hasAllBlobs(expectedSizes: PartSizes, listedBackup: ListedBackup): boolean {
  return BACKUP_PARTS.every(
    (part) =>
      listedBackup[part]?.bytes === expectedSizes[part] && listedBackup[part]?.mayBeUnreadable !== true,
  );
}

/**
 * Returns a fingerprint of a backup's blobs. The fingerprint changes whenever the listing shows any change of
 * these blobs.
 */
export function listingFingerprint(listedBackup: ListedBackup): string {
  return BACKUP_PARTS.map((part) => listedBackup[part])
    .map((blob) => blob && `${blob.bytes} ${blob.modifiedAt} ${blob.mayBeUnreadable === true}`)
    .join();
}

/**
 * Returns the sorted names of the clusters that have backups in a store.
 *
 * @param onSkipped Called for each unreadable directory, which may belong to another cluster.
 * @throws {BlobStoreError} The listing failed, or the store has only unreadable directories.
 */
export async function listClusterNames(
  store: BlobStore,
  onSkipped: (reason: string) => void = () => undefined,
): Promise<readonly string[]> {
  const clusters = new Set<string>();
  const directoriesToList = new Set<string>();
  const unreadableErrors: BlobUnreadableError[] = [];
  const onUnreadable = (error: BlobUnreadableError): void => {
    const { blob } = error;
    const cluster = parseBackupName(blob)?.cluster;
    if (cluster !== undefined) clusters.add(cluster);
    else if (!blob.includes("/")) unreadableErrors.push(error);
  };
  for await (const { name } of store.list("", onUnreadable, {
    onDirectory: (directory) => directoriesToList.add(directory),
  })) {
    const parsedName = parseBackupName(name);
    if (parsedName?.part === "manifest") clusters.add(parsedName.cluster);
  }
  await inParallel(
    [...directoriesToList].filter((directory) => CLUSTER_NAME_PATTERN.test(directory)),
    async (directory) => {
      const { backups } = await listCluster(store, directory);
      if (backups.values().some(({ manifest }) => manifest !== undefined)) clusters.add(directory);
    },
  );
  if (clusters.size === 0 && unreadableErrors.length > 0) throw unreadableErrors[0]!;
  for (const { message } of unreadableErrors) onSkipped(message);
  return [...clusters].toSorted();
}
