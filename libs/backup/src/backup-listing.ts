/** The names of a backup's blobs, and what a listing of the store tells about each backup without reading it. */
import type { BlobInfo, BlobStore } from "./blobs/blob-store";
import type { BlobUnreadableError } from "./blobs/errors";
import { isBackupId } from "./manifest";

const PARTS = ["data", "lineage", "manifest"] as const;
export type Part = (typeof PARTS)[number];

/** In bytes; `undefined`: the backup has no such blob. */
export type PartSizes = Readonly<Record<Part, number | undefined>>;

/** The blobs in the folder of one backup. */
export interface ListedBackup extends Partial<Record<Part, BlobInfo>> {
  /** Set if the folder can't be listed. */
  refusal?: BlobUnreadableError;
}

/** Splits the name of a backup's blob or folder; `undefined` for any other name. */
export function partsOfName(name: string): { cluster: string; id: string; part?: Part } | undefined {
  const [cluster = "", id = "", last, ...rest] = name.split("/");
  if (rest.length > 0 || !isBackupId(id)) return undefined;
  if (last === undefined) return { cluster, id };
  const part = PARTS.find((known) => known === last);
  return part && { cluster, id, part };
}

/** Finds the backups and the unfinished data below a prefix, by id. @throws {BlobStoreError} */
export async function listBackups(store: BlobStore, prefix: string): Promise<Map<string, ListedBackup>> {
  const listed = new Map<string, ListedBackup>();
  const skipped = (refusal: BlobUnreadableError): void => {
    const id = partsOfName(refusal.blob)?.id;
    if (id !== undefined) listed.set(id, { refusal });
  };
  for await (const blob of store.list(prefix, skipped)) {
    const { id, part } = partsOfName(blob.name) ?? {};
    if (id !== undefined && part !== undefined) listed.set(id, { ...listed.get(id), [part]: blob });
  }
  return listed;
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
 * @param skipped Is told of each folder that can't be read, and that may be another cluster's.
 * @throws {BlobStoreError} Also if such a folder is all that there is.
 */
export async function clustersIn(
  store: BlobStore,
  skipped: (reason: string) => void = () => undefined,
): Promise<readonly string[]> {
  const clusters = new Set<string>();
  const closed: BlobUnreadableError[] = [];
  const refused = (error: BlobUnreadableError): void => {
    const { blob } = error;
    const cluster = partsOfName(blob)?.cluster;
    if (cluster !== undefined) clusters.add(cluster);
    else if (!blob.includes("/")) closed.push(error);
  };
  for await (const { name } of store.list("", refused)) {
    const parts = partsOfName(name);
    if (parts?.part === "manifest") clusters.add(parts.cluster);
  }
  if (clusters.size === 0 && closed.length > 0) throw closed[0]!;
  for (const { message } of closed) skipped(message);
  return [...clusters].toSorted();
}
