import { copyBytes, EMPTY_BYTES, hexId, parseHexId } from "@quorate/base";
import { DecodeError } from "@quorate/protocol";
import { CorruptLogError } from "../file/errors";
import { readLogRecords, type LogRecord } from "./log-file";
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

/**
 * One file of etcd's WAL. The file is named `SEQUENCE-INDEX.wal`, after its sequence number and the index of
 * its first entry.
 */
export interface EtcdLogFile {
  readonly name: string;
  /**
   * Reads the file, starting with the WAL frame at `offset`. A WAL file has at most 64 MB plus the size of
   * one request.
   */
  readonly read: (offset: number) => Uint8Array;
}

/** A Raft entry that was read from etcd's WAL. */
export interface LoggedEntry extends EtcdEntryId {
  readonly content:
    | { readonly kind: "configuration"; readonly change: EtcdConfigurationChange }
    /** A request that changes no keys, leases, alarms, users or roles. */
    | { readonly kind: "other"; readonly request: Exclude<LoggedRequest, { readonly data: Uint8Array }> }
    | { readonly kind: "attributes"; readonly data: Uint8Array }
    /**
     * A request that changes keys, leases, alarms, users or roles. Only the request's location in the WAL is
     * kept, because all such requests together may not fit into memory. `EtcdLog.changes` reads the request
     * from that location.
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
 * A resume point in etcd's WAL. A bookmark names a committed entry at which a later reader can start, and
 * carries what that reader needs to know about the earlier log. A bookmark can be stored as JSON.
 */
export interface LogBookmark {
  readonly index: number;
  /** The name of the WAL file that holds the entry. */
  readonly file: string;
  /** The offset in `file` of the WAL frame that holds the entry. */
  readonly frame: number;
  /** The WAL's running checksum before the entry. */
  readonly checksum: number;
  /**
   * The last committed entry when the bookmark was created, with the WAL's running checksum before that
   * entry. A different WAL has a different checksum there, so a reader can verify that the bookmark belongs
   * to its WAL.
   */
  readonly witness: EtcdEntryId & { readonly checksum: number };
  readonly memberId: string;
  readonly clusterId: string;
  /** The commit index when the bookmark was created. */
  readonly commit: number;
  readonly snapshots: readonly EtcdEntryId[];
  /**
   * The Base64 records of the membership entries and etcd 2 requests that lie between `outlineAfter` and
   * `index`. A reader that resumes at the bookmark skips that part of the WAL, but `EtcdLog.outline` must
   * still return these entries.
   */
  readonly outline: readonly string[];
  /** The field `outline` covers only entries after this index. */
  readonly outlineAfter: number;
}

/** Specifies where `EtcdLog.createBookmark` places a resume point in etcd's WAL. */
export interface BookmarkRequest {
  /**
   * The resume point is placed at or before the entry with this index. If the WAL begins later, its first
   * entry is used.
   */
  readonly index: number;
  /**
   * How far before `index` the resume point is placed, in entries and in bytes. The limit that is reached
   * first applies. The resume point never lies before the first entry that was read.
   */
  readonly margin: { readonly entries: number; readonly bytes: number };
  /**
   * The bookmark keeps a copy of the membership entries and etcd 2 requests after this index. Give the lowest
   * index that will later be passed to `EtcdLog.outline`.
   */
  readonly outlineAfter: number;
}

/** An entry, with the file, frame offset and checksum that are needed to resume reading at it. */
interface LocatedEntry extends LoggedEntry {
  /** The index of the file in the sorted list of WAL files. */
  readonly file: number;
  /** The offset in the file of the WAL frame that holds the entry. */
  readonly frame: number;
  readonly checksum: number;
  /**
   * The encoded WAL record. Kept only for membership entries and etcd 2 requests, which `EtcdLog.outline`
   * returns.
   */
  readonly record: Uint8Array | undefined;
}

/**
 * The maximum number of snapshot positions that a WAL resume point (`LogBookmark`) stores. etcd keeps five
 * snapshot files by default.
 */
const BOOKMARK_SNAPSHOTS_MAX = 100;
const LOG_FILE_NAME_PATTERN = /^([0-9a-f]{16})-[0-9a-f]{16}\.wal$/;
const NO_OP_CONTENT: LoggedEntry["content"] = { kind: "other", request: { kind: "nothing" } };

/**
 * Returns whether `name` is the name of a WAL file. The WAL directory also contains files that etcd
 * preallocates, and copies of corrupt WAL files.
 */
export function isLogFileName(name: string): boolean {
  return LOG_FILE_NAME_PATTERN.test(name);
}

/**
 * The log (WAL) of an etcd member, as the member would read it at its next start. A later record replaces an
 * earlier entry with the same index, which happens when a new leader overwrites a conflicting entry.
 */
export class EtcdLog {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The last committed index that the member knew. */
  readonly commit: number;
  /**
   * The term and index of each snapshot that is recorded in the WAL, in order. If a snapshot file has no such
   * record, the file is incomplete.
   */
  readonly snapshots: readonly EtcdEntryId[];
  /** All entries that were read, with consecutive indexes. */
  readonly #entries: readonly LocatedEntry[];

  /**
   * @param files The WAL files, in any order.
   * @param resumePoint The bookmark at which reading begins. The WAL before the bookmark is not read.
   * @throws {CorruptLogError} A file is missing or corrupt, or the bookmark doesn't belong to this WAL.
   */
  constructor(
    private readonly files: readonly EtcdLogFile[],
    private readonly resumePoint?: LogBookmark,
  ) {
    this.files = files
      .filter(({ name }) => resumePoint === undefined || name >= resumePoint.file)
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    const contents = readWalFiles(this.files, resumePoint);
    if (contents.ids === undefined)
      throw new CorruptLogError("member/wal, or --wal-dir", "there is no log in it");
    this.memberId = contents.ids.memberId;
    this.clusterId = contents.ids.clusterId;
    this.commit = contents.commit;
    this.snapshots = contents.snapshots;
    this.#entries = contents.entries;
    if (
      resumePoint !== undefined &&
      this.#entryAt(resumePoint.witness.index)?.checksum !== resumePoint.witness.checksum
    )
      throw new CorruptLogError(resumePoint.file, "the log does not go on from the bookmark");
  }

  /** The term and index of the last entry, or `undefined` if the log is empty or ends with a snapshot. */
  get last(): EtcdEntryId | undefined {
    return this.#entries.at(-1);
  }

  /** Returns whether the log has all entries after `afterIndex`, up to and including `lastIndex`. */
  covers(afterIndex: number, lastIndex: number): boolean {
    return (
      lastIndex <= afterIndex ||
      (this.#entryAt(afterIndex + 1) !== undefined && this.#entryAt(lastIndex) !== undefined)
    );
  }

  /**
   * Returns the entries after `index`, in order.
   *
   * @throws {CorruptLogError} Entries are missing between `index` and the first entry of the log.
   */
  entriesAfter(index: number): readonly LoggedEntry[] {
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
   * Returns the entries after `index` that are neither empty nor data changes (the log's "outline"). These
   * are the membership entries and the requests of the etcd 2 API.
   *
   * @throws {CorruptLogError} Entries are missing.
   */
  outline(index: number): readonly LoggedEntry[] {
    return this.#outlineEntriesAfter(index);
  }

  /**
   * Creates a bookmark from which a later reader can resume.
   *
   * @returns `undefined` if the log has no committed entry.
   * @throws {CorruptLogError} Entries are missing.
   */
  createBookmark({ index, margin, outlineAfter }: BookmarkRequest): LogBookmark | undefined {
    const lastCommitted = this.#entryAt(Math.min(this.commit, this.last?.index ?? 0));
    if (lastCommitted === undefined) return undefined;
    let entry = this.#entryAt(Math.min(index, lastCommitted.index)) ?? this.#entries[0]!;
    for (
      let marginBytesCovered = 0, entriesLeft = margin.entries;
      marginBytesCovered < margin.bytes && entriesLeft > 0;
      entriesLeft -= 1
    ) {
      const previous = this.#entryAt(entry.index - 1);
      if (previous === undefined) break;
      if (entry.content.kind === "change") marginBytesCovered += entry.content.location.length;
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
      outline: this.#outlineEntriesAfter(outlineAfter)
        .filter((outlineEntry) => outlineEntry.index < entry.index)
        .map(({ record }) => Buffer.from(record!).toString("base64")),
      outlineAfter,
    };
  }

  /**
   * Re-reads the requests of `entries` from the WAL files, in order, with one file in memory at a time. For
   * an entry that changes no data, the yielded `data` is empty.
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

  #outlineEntriesAfter(index: number): readonly LocatedEntry[] {
    const { resumePoint } = this;
    const startsBeforeBookmark = resumePoint !== undefined && index < resumePoint.index;
    if (startsBeforeBookmark && index < resumePoint.outlineAfter)
      throw new CorruptLogError(resumePoint.file, `the bookmark lacks the entries behind ${index}`);
    const entriesFromBookmark = (startsBeforeBookmark ? resumePoint.outline : []).map((base64Record) =>
      toLocatedEntry(
        { kind: "entry", data: Buffer.from(base64Record, "base64"), offset: 0, frame: 0, checksum: 0 },
        0,
      ),
    );
    const entriesFromWal = this.entriesAfter(
      startsBeforeBookmark ? resumePoint.index - 1 : index,
    ) as readonly LocatedEntry[];
    return [...entriesFromBookmark, ...entriesFromWal].filter(
      (entry) => entry.index > index && entry.record !== undefined,
    );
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

function readWalFiles(files: readonly EtcdLogFile[], resumePoint: LogBookmark | undefined): LogContents {
  const contents: LogContents = {
    ids: resumePoint && {
      memberId: parseHexId(resumePoint.memberId),
      clusterId: parseHexId(resumePoint.clusterId),
    },
    commit: resumePoint?.commit ?? 0,
    snapshots: [...(resumePoint?.snapshots ?? [])],
    entries: [],
  };
  if (resumePoint !== undefined && files[0]?.name !== resumePoint.file)
    throw new CorruptLogError(resumePoint.file, "the file of the bookmark is gone");
  let checksum = resumePoint?.checksum;
  for (const [fileIndex, { name, read }] of files.entries()) {
    const previousFile = files[fileIndex - 1];
    if (
      previousFile !== undefined &&
      parseFileSequenceNumber(name) !== parseFileSequenceNumber(previousFile.name) + 1
    )
      throw new CorruptLogError(name, "the file before it is missing");
    const isLastFile = fileIndex === files.length - 1;
    const startOffset = fileIndex === 0 ? (resumePoint?.frame ?? 0) : 0;
    const records = readLogRecords(read(startOffset), {
      name,
      isLast: isLastFile,
      checksum,
      start: startOffset,
    });
    let nextRecord = records.next();
    for (; !nextRecord.done; nextRecord = records.next())
      addRecord(contents, nextRecord.value, { name, number: fileIndex });
    checksum = nextRecord.value;
  }
  return contents;
}

function parseFileSequenceNumber(name: string): number {
  return Number.parseInt(LOG_FILE_NAME_PATTERN.exec(name)?.[1] ?? "", 16);
}

function addRecord(
  contents: LogContents,
  record: LogRecord,
  { name: fileName, number: fileIndex }: { readonly name: string; readonly number: number },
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
        return addEntry(contents, toLocatedEntry(record, fileIndex), fileName);
      case "checksum":
        return;
    }
  } catch (error) {
    if (error instanceof DecodeError)
      throw new CorruptLogError(`${fileName}, byte ${record.offset}`, "a record is malformed");
    throw error;
  }
}

/**
 * Records a snapshot's position. A snapshot that the member took of its own state leaves the entries
 * unchanged. A snapshot that a leader sent discards the entries read so far.
 */
function addSnapshot(contents: LogContents, snapshot: EtcdEntryId): void {
  contents.snapshots.push(snapshot);
  const first = contents.entries[0];
  if (first === undefined || snapshot.index < first.index) return;
  if (contents.entries[snapshot.index - first.index]?.term !== snapshot.term) contents.entries = [];
}

function addEntry(contents: LogContents, entry: LocatedEntry, fileName: string): void {
  const firstIndex = contents.entries[0]?.index ?? entry.index;
  const arrayIndex = entry.index - firstIndex;
  if (arrayIndex > contents.entries.length)
    throw new CorruptLogError(fileName, `entry ${entry.index} does not follow the one before it`);
  if (arrayIndex < 0) contents.entries = [];
  else contents.entries.length = arrayIndex;
  contents.entries.push(entry);
}

function toLocatedEntry(record: LogRecord, fileIndex: number): LocatedEntry {
  const entry = decodeEntry(record.data);
  const { term, index } = entry;
  const { frame, checksum } = record;
  const content = decodeContent(entry, record, fileIndex);
  const isMembershipOrV2Entry = content !== NO_OP_CONTENT && content.kind !== "change";
  return {
    term,
    index,
    content,
    file: fileIndex,
    frame,
    checksum,
    record: isMembershipOrV2Entry ? copyBytes(record.data) : undefined,
  };
}

function decodeContent(entry: EtcdEntry, record: LogRecord, fileIndex: number): LoggedEntry["content"] {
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
  return { kind: "change", location: { file: fileIndex, offset, length: data.length } };
}
