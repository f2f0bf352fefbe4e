import { existsSync, statSync } from "node:fs";
import {
  compareBytes,
  copyBytes,
  equalBytes,
  FILE_HEAD_BYTES,
  detectFileKind,
  messageOf,
} from "@quorate/base";
import { KeyValue } from "@quorate/client";
import {
  DatabaseReader,
  EtcdHistory,
  etcdMemberIds,
  hasSnapshotDigest,
  InputFile,
  isDatabase,
  readEtcdRevisions,
} from "@quorate/etcd-data";
import { signedId } from "@quorate/protocol";
import { openPromise } from "yauzl";
import { CommandError } from "../../terminal/command-error";
import { checkSnapshotDigest } from "../import/file-contents";
import type { KeyPage } from "./backup-pages";
import type { KeySelection } from "./cluster-reads";
import { ScratchFile } from "./scratch-file";

/** The size limits of one page of snapshot keys. All keys of a page are compared with the cluster at once. */
const PAGE_LIMITS = { keys: 500, bytes: 4 * 1024 * 1024 };

/**
 * Returns true if `--from` names a file, which must then be a snapshot. Backups are always in a directory or
 * at a URL.
 */
export function isSnapshotFile(from: string | undefined): from is string {
  return from !== undefined && existsSync(from) && statSync(from).isFile();
}

/** A file of `etcdctl snapshot save`, from which earlier versions of keys are read. */
export class Snapshot implements Disposable {
  /** The newest revision in the snapshot. */
  readonly revision: number;
  /** The oldest readable revision. A snapshot has the cluster's history back to the last compaction. */
  readonly oldestRevision: number;
  /** The versions of the keys that the snapshot contains. */
  readonly history: EtcdHistory;
  /** The ids of the members, in hexadecimal. */
  readonly memberIds: readonly string[];

  private constructor(
    readonly path: string,
    reader: DatabaseReader,
    private readonly files: DisposableStack,
  ) {
    const { revision, compactRevision } = readEtcdRevisions(reader);
    this.revision = Math.max(revision, 1);
    this.oldestRevision = Math.max(compactRevision, 1);
    this.history = new EtcdHistory(reader);
    this.memberIds = etcdMemberIds(reader);
  }

  /**
   * Opens a snapshot, even a zipped one as k3s and RKE2 store it.
   *
   * @throws {CommandError} The file is unreadable, corrupt, or not a snapshot.
   */
  static async open(path: string): Promise<Snapshot> {
    using files = new DisposableStack();
    try {
      const snapshotFile = files.use(new InputFile(path));
      const isZipped = detectFileKind(snapshotFile.readAt(0, FILE_HEAD_BYTES)) === "a zip archive";
      const { size, readAt } = isZipped ? await unzip(path, files.use(new ScratchFile())) : snapshotFile;
      if (!hasSnapshotDigest(size) || !isDatabase(readAt))
        throw new Error("it is not a whole file of `etcdctl snapshot save`, or a zip archive with one");
      checkSnapshotDigest({ path, size, readAt });
      return new Snapshot(path, new DatabaseReader({ readAt }), files.move());
    } catch (cause) {
      if (cause instanceof CommandError) throw cause;
      throw new CommandError(`Cannot read the snapshot ${path}: ${messageOf(cause)}`, 1, { cause });
    }
  }

  /**
   * Yields the selected keys of a revision, in key order.
   *
   * @throws {CommandError} The snapshot lacks that revision.
   */
  *keysAt(revision: number, selection: KeySelection): Generator<KeyValue> {
    if (revision < this.oldestRevision || revision > this.revision)
      throw new CommandError(
        `${this.path} has the revisions ${this.oldestRevision} to ${this.revision}, but not ${revision}. Give one of those, or another snapshot.`,
      );
    for (const storedKeyValue of this.history.keysAt(revision, (key) => isSelected(key, selection)))
      yield new KeyValue({
        // Copy the bytes, because a view would keep the whole database page in memory.
        key: copyBytes(storedKeyValue.key),
        value: copyBytes(storedKeyValue.value),
        createRevision: Number(signedId(storedKeyValue.createRevision)),
        modRevision: Number(signedId(storedKeyValue.modRevision)),
        version: Number(signedId(storedKeyValue.version)),
        lease: signedId(storedKeyValue.lease),
      });
  }

  /**
   * Like {@link keysAt}, but yields the keys in pages. Always yields at least one page, which may be empty.
   */
  *pagesAt(revision: number, selection: KeySelection): Generator<KeyPage> {
    let keyValues: KeyValue[] = [];
    let pageValueBytes = 0;
    for (const keyValue of this.keysAt(revision, selection)) {
      pageValueBytes += keyValue.value.length;
      keyValues.push(keyValue);
      if (keyValues.length < PAGE_LIMITS.keys && pageValueBytes < PAGE_LIMITS.bytes) continue;
      yield { revision, latestRevision: revision, keyValues };
      keyValues = [];
      pageValueBytes = 0;
    }
    yield { revision, latestRevision: revision, keyValues };
  }

  [Symbol.dispose](): void {
    this.files.dispose();
  }
}

/**
 * Unpacks a zipped snapshot into a scratch file. A database needs random access, which a zip archive doesn't
 * allow.
 */
async function unzip(path: string, scratchFile: ScratchFile): Promise<ScratchFile> {
  const archive = await openPromise(path);
  for await (const entry of archive.eachEntry()) {
    if (archive.entryCount > 1)
      throw new Error("the zip archive has several files. Unpack the snapshot first");
    for await (const chunk of await archive.openReadStreamPromise(entry))
      scratchFile.append(chunk as Uint8Array);
  }
  return scratchFile;
}

export function isSelected(key: Uint8Array, { range: { start, end }, has }: KeySelection): boolean {
  if (end === undefined) return equalBytes(key, start);
  const hasNoUpperBound = end.length <= 1 && !end[0];
  return (
    compareBytes(key, start) >= 0 && (hasNoUpperBound || compareBytes(key, end) < 0) && (has?.(key) ?? true)
  );
}
