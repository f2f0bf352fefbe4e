import { copyBytes, EMPTY_BYTES, hexId, parseHexId } from "@quorate/base";
import { DecodeError } from "@quorate/protocol";
import { CorruptLogError } from "../file/errors";
import { logRecords, type LogRecord } from "./log-file";
import { decodeLoggedRequest, type LoggedRequest } from "./logged-request";
import {
  decodeCommit,
  decodeConfigurationChange,
  decodeEntry,
  decodeLogMetadata,
  decodeSnapshotRecord,
  type EtcdConfigurationChange,
  type EtcdEntry,
  type EtcdEntryId,
} from "./raft-messages";

/** A file of the log. Its name has its number and the index of its first entry: `SEQUENCE-INDEX.wal`. */
export interface EtcdLogFile {
  readonly name: string;
  /** Reads the file from the frame at `offset` on. A file has 64 MB, plus at most one request. */
  readonly read: (offset: number) => Uint8Array;
}

/** An entry of the log. */
export interface LoggedEntry extends EtcdEntryId {
  readonly content:
    | { readonly kind: "configuration"; readonly change: EtcdConfigurationChange }
    /** A request that changes no keys, leases, alarms, users or roles. */
    | { readonly kind: "other"; readonly request: Exclude<LoggedRequest, { readonly data: Uint8Array }> }
    | { readonly kind: "attributes"; readonly data: Uint8Array }
    /**
     * A change of keys, leases, alarms, users or roles. Only its location is stored, because all changes
     * together may not fit into memory. `EtcdLog.changes` reads it again.
     */
    | { readonly kind: "change"; readonly location: EntryLocation };
}

/** Where an entry's request is stored in the WAL files. */
export interface EntryLocation {
  /** The index of the file in the sorted list of WAL files. */
  readonly file: number;
  readonly offset: number;
  readonly length: number;
}

/**
 * A resume point in etcd's WAL: a committed entry at which reading can begin later, and what a reader needs
 * from the log before it. It can be stored as JSON.
 */
export interface LogBookmark {
  readonly index: number;
  readonly file: string;
  readonly frame: number;
  readonly checksum: number;
  /**
   * The last committed entry, with the checksum before it. A different log has a different checksum there,
   * which shows that the bookmark doesn't belong to it.
   */
  readonly witness: EtcdEntryId & { readonly checksum: number };
  readonly memberId: string;
  readonly clusterId: string;
  readonly commit: number;
  readonly snapshots: readonly EtcdEntryId[];
  /**
   * The entries between `outlineAfter` and `index` that `EtcdLog.outline` returns (membership and etcd 2
   * requests), in Base64.
   */
  readonly outline: readonly string[];
  readonly outlineAfter: number;
}

export interface BookmarkRequest {
  /** The bookmark is at this entry or before it, unless the log begins later. */
  readonly index: number;
  /**
   * How much further back the bookmark is placed, as far as the log was read. The limit that is reached first
   * applies.
   */
  readonly margin: { readonly entries: number; readonly bytes: number };
  /** The lowest index that will later be passed to `EtcdLog.outline`. */
  readonly outlineAfter: number;
}

/** An entry, with the file, frame offset and checksum that are needed to resume reading at it. */
interface LocatedEntry extends LoggedEntry {
  readonly file: number;
  readonly frame: number;
  readonly checksum: number;
  /** The encoded record, if this is an entry that `EtcdLog.outline` returns. */
  readonly record: Uint8Array | undefined;
}

/** How many snapshot positions a bookmark stores. etcd keeps five snapshot files by default. */
const BOOKMARK_SNAPSHOTS_MAX = 100;
const LOG_FILE_NAME = /^([0-9a-f]{16})-[0-9a-f]{16}\.wal$/;
const NO_OP_CONTENT: LoggedEntry["content"] = { kind: "other", request: { kind: "nothing" } };

/**
 * Whether this is the name of a WAL file. The directory also contains files that etcd preallocates, and
 * copies of corrupt ones.
 */
export function isLogFileName(name: string): boolean {
  return LOG_FILE_NAME.test(name);
}

/**
 * The log (WAL) of an etcd member, as the member would read it at its next start. Later records replace
 * earlier entries with the same index, as a new leader does it.
 */
export class EtcdLog {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The last committed index that the member knew. */
  readonly commit: number;
  /** The snapshots that the log names, in order. A snapshot file without a record here is not complete. */
  readonly snapshots: readonly EtcdEntryId[];
  /** All entries that were read, with consecutive indexes. */
  readonly #entries: readonly LocatedEntry[];

  /**
   * @param files The WAL files, in any order.
   * @param from A bookmark at which reading begins, so that the cost doesn't depend on the log before it.
   * @throws {CorruptLogError} A file is missing or corrupt, or the bookmark is not in this log.
   */
  constructor(
    private readonly files: readonly EtcdLogFile[],
    private readonly from?: LogBookmark,
  ) {
    this.files = files
      .filter(({ name }) => from === undefined || name >= from.file)
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    const contents = readAll(this.files, from);
    if (contents.ids === undefined)
      throw new CorruptLogError("member/wal, or --wal-dir", "there is no log in it");
    this.memberId = contents.ids.memberId;
    this.clusterId = contents.ids.clusterId;
    this.commit = contents.commit;
    this.snapshots = contents.snapshots;
    this.#entries = contents.entries;
    if (from !== undefined && this.#entryAt(from.witness.index)?.checksum !== from.witness.checksum)
      throw new CorruptLogError(from.file, "the log does not go on from the bookmark");
  }

  /** The last entry. `undefined`: the log ends with a snapshot, or is empty. */
  get last(): EtcdEntryId | undefined {
    return this.#entries.at(-1);
  }

  /** Whether the log has all entries after `index`, at least up to `last`. */
  covers(index: number, last: number): boolean {
    return last <= index || (this.#entryAt(index + 1) !== undefined && this.#entryAt(last) !== undefined);
  }

  /**
   * Returns the entries after `index`, in order.
   *
   * @throws {CorruptLogError} Entries are missing between `index` and the first one.
   */
  after(index: number): readonly LoggedEntry[] {
    const first = this.#entries[0];
    if (first === undefined || this.#entries.at(-1)!.index <= index) return [];
    if (first.index > index + 1)
      throw new CorruptLogError(
        "the directory",
        `entries ${index + 1} to ${first.index - 1} are missing: a file of the log is gone`,
      );
    return this.#entries.slice(index + 1 - first.index);
  }

  /**
   * Returns the outline of the log after `index`: the entries that are neither empty nor data changes. These
   * are the entries about members, and the requests of the etcd 2 API.
   *
   * @throws {CorruptLogError} Entries are missing.
   */
  outline(index: number): readonly LoggedEntry[] {
    return this.#outline(index);
  }

  /**
   * Creates a bookmark from which a later reader can resume.
   *
   * @returns `undefined` if the log has no committed entry.
   * @throws {CorruptLogError} Entries are missing.
   */
  bookmark({ index, margin, outlineAfter }: BookmarkRequest): LogBookmark | undefined {
    const lastCommitted = this.#entryAt(Math.min(this.commit, this.last?.index ?? 0));
    if (lastCommitted === undefined) return undefined;
    let entry = this.#entryAt(Math.min(index, lastCommitted.index)) ?? this.#entries[0]!;
    for (
      let bytes = 0, entriesLeft = margin.entries;
      bytes < margin.bytes && entriesLeft > 0;
      entriesLeft -= 1
    ) {
      const previous = this.#entryAt(entry.index - 1);
      if (previous === undefined) break;
      if (entry.content.kind === "change") bytes += entry.content.location.length;
      entry = previous;
    }
    return {
      index: entry.index,
      file: this.files[entry.file]!.name,
      frame: entry.frame,
      checksum: entry.checksum,
      witness: { term: lastCommitted.term, index: lastCommitted.index, checksum: lastCommitted.checksum },
      memberId: hexId(this.memberId),
      clusterId: hexId(this.clusterId),
      commit: this.commit,
      snapshots: [
        ...new Map(
          this.snapshots.map((snapshot) => [`${snapshot.term} ${snapshot.index}`, snapshot]),
        ).values(),
      ].slice(-BOOKMARK_SNAPSHOTS_MAX),
      outline: this.#outline(outlineAfter)
        .filter((earlier) => earlier.index < entry.index)
        .map(({ record }) => Buffer.from(record!).toString("base64")),
      outlineAfter,
    };
  }

  /**
   * Reads the requests of `entries` again, in order, with one file in memory at a time. An entry that is not
   * a change yields empty data.
   */
  *changes(entries: readonly LoggedEntry[]): Generator<EtcdEntryId & { readonly data: Uint8Array }> {
    let openFile: { readonly file: number; readonly start: number; readonly bytes: Uint8Array } | undefined;
    for (const { term, index, content } of entries) {
      if (content.kind !== "change") {
        yield { term, index, data: EMPTY_BYTES };
        continue;
      }
      const { file, offset, length } = content.location;
      if (openFile?.file !== file) {
        const { frame: start } = this.#entryAt(index)!;
        openFile = { file, start, bytes: this.files[file]!.read(start) };
      }
      const data = openFile.bytes.subarray(offset - openFile.start, offset - openFile.start + length);
      if (data.length < length)
        throw new CorruptLogError(this.files[file]!.name, "the file has become shorter");
      yield { term, index, data };
    }
  }

  #outline(index: number): readonly LocatedEntry[] {
    const { from } = this;
    const startsBeforeBookmark = from !== undefined && index < from.index;
    if (startsBeforeBookmark && index < from.outlineAfter)
      throw new CorruptLogError(from.file, `the bookmark lacks the entries behind ${index}`);
    const fromBookmark = (startsBeforeBookmark ? from.outline : []).map((text) =>
      toLocatedEntry(
        { kind: "entry", data: Buffer.from(text, "base64"), offset: 0, frame: 0, checksum: 0 },
        0,
      ),
    );
    const fromLog = this.after(startsBeforeBookmark ? from.index - 1 : index) as readonly LocatedEntry[];
    return [...fromBookmark, ...fromLog].filter((entry) => entry.index > index && entry.record !== undefined);
  }

  #entryAt(index: number): LocatedEntry | undefined {
    return this.#entries[index - (this.#entries[0]?.index ?? 0)];
  }
}

/** What has been read from the WAL files so far. */
interface LogContents {
  ids: { readonly memberId: bigint; readonly clusterId: bigint } | undefined;
  commit: number;
  readonly snapshots: EtcdEntryId[];
  entries: LocatedEntry[];
}

function readAll(files: readonly EtcdLogFile[], from: LogBookmark | undefined): LogContents {
  const contents: LogContents = {
    ids: from && { memberId: parseHexId(from.memberId), clusterId: parseHexId(from.clusterId) },
    commit: from?.commit ?? 0,
    snapshots: [...(from?.snapshots ?? [])],
    entries: [],
  };
  if (from !== undefined && files[0]?.name !== from.file)
    throw new CorruptLogError(from.file, "the file of the bookmark is gone");
  let checksum = from?.checksum;
  for (const [number, { name, read }] of files.entries()) {
    const previous = files[number - 1];
    if (previous !== undefined && parseSequence(name) !== parseSequence(previous.name) + 1)
      throw new CorruptLogError(name, "the file before it is missing");
    const isLast = number === files.length - 1;
    const start = number === 0 ? (from?.frame ?? 0) : 0;
    const records = logRecords(read(start), { name, isLast, checksum, start });
    let next = records.next();
    for (; !next.done; next = records.next()) addRecord(contents, next.value, { name, number });
    checksum = next.value;
  }
  return contents;
}

function parseSequence(name: string): number {
  return Number.parseInt(LOG_FILE_NAME.exec(name)?.[1] ?? "", 16);
}

function addRecord(
  contents: LogContents,
  record: LogRecord,
  { name, number }: { readonly name: string; readonly number: number },
): void {
  try {
    switch (record.kind) {
      case "metadata":
        contents.ids = decodeLogMetadata(record.data);
        return;
      case "state":
        contents.commit = decodeCommit(record.data);
        return;
      case "snapshot":
        return addSnapshot(contents, decodeSnapshotRecord(record.data));
      case "entry":
        return addEntry(contents, toLocatedEntry(record, number), name);
      case "checksum":
        return;
    }
  } catch (error) {
    if (error instanceof DecodeError)
      throw new CorruptLogError(`${name}, byte ${record.offset}`, "a record is malformed");
    throw error;
  }
}

/**
 * Records a snapshot. A snapshot of the member's own state leaves the entries as they are. A snapshot that a
 * leader sent replaces the log.
 */
function addSnapshot(contents: LogContents, snapshot: EtcdEntryId): void {
  contents.snapshots.push(snapshot);
  const first = contents.entries[0];
  if (first === undefined || snapshot.index < first.index) return;
  if (contents.entries[snapshot.index - first.index]?.term !== snapshot.term) contents.entries = [];
}

function addEntry(contents: LogContents, entry: LocatedEntry, name: string): void {
  const first = contents.entries[0]?.index ?? entry.index;
  const position = entry.index - first;
  if (position > contents.entries.length)
    throw new CorruptLogError(name, `entry ${entry.index} does not follow the one before it`);
  if (position < 0) contents.entries = [];
  else contents.entries.length = position;
  contents.entries.push(entry);
}

function toLocatedEntry(record: LogRecord, file: number): LocatedEntry {
  const entry = decodeEntry(record.data);
  const { term, index } = entry;
  const { frame, checksum } = record;
  const content = decodeContent(entry, record, file);
  const isOutline = content !== NO_OP_CONTENT && content.kind !== "change";
  return {
    term,
    index,
    content,
    file,
    frame,
    checksum,
    record: isOutline ? copyBytes(record.data) : undefined,
  };
}

function decodeContent(entry: EtcdEntry, record: LogRecord, file: number): LoggedEntry["content"] {
  const { data } = entry;
  if (entry.kind === "configuration") {
    const change = decodeConfigurationChange(entry);
    return { kind: "configuration", change: { ...change, context: copyBytes(change.context) } };
  }
  const request = decodeLoggedRequest(data);
  if (request.kind === "nothing") return NO_OP_CONTENT;
  if (request.kind === "member-attributes") return { kind: "attributes", data: copyBytes(request.data) };
  if (!("data" in request)) return { kind: "other", request };
  const offset = record.offset + (data.byteOffset - record.data.byteOffset);
  return { kind: "change", location: { file, offset, length: data.length } };
}
