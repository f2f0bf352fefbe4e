import type { BlobInfo, BlobStore } from "../src/blobs/blob-store";
import { MemoryBlobStore } from "./memory-blob-store";

/**
 * Keeps a delete marker for each removed blob, as a bucket with versioning does, and counts those that its
 * listings pass.
 */
export class VersionedBlobStore extends MemoryBlobStore {
  readonly markers = new Set<string>();
  scannedMarkers = 0;

  override async delete(name: string): Promise<void> {
    await super.delete(name);
    this.markers.add(name);
  }

  /** Like S3, it reports a directory at its first blob, and skips the rest of it. */
  override async *list(...[prefix, , hints = {}]: Parameters<BlobStore["list"]>): AsyncGenerator<BlobInfo> {
    const { startAfter = "", onDirectory: foundDirectory } = hints;
    const blobs = new Map<string, BlobInfo>();
    for await (const blob of super.list(prefix)) blobs.set(blob.name, blob);
    let skipped: string | undefined;
    for (const name of [...new Set([...blobs.keys(), ...this.markers])].sort()) {
      if (!name.startsWith(prefix) || name <= startAfter || (skipped && name.startsWith(skipped))) continue;
      const blob = blobs.get(name);
      const slash = name.indexOf("/", prefix.length);
      if (blob === undefined) this.scannedMarkers += 1;
      else if (foundDirectory === undefined || slash < 0) yield blob;
      else {
        skipped = name.slice(0, slash + 1);
        foundDirectory(name.slice(0, slash));
      }
    }
  }
}
