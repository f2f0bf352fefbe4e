import { copyOf, EMPTY_BYTES, hexId, parseHexId } from "@quorate/base";
import { DecodeError } from "@quorate/protocol";
import { DamagedLogError } from "../file/errors";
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
  /** Reads the file from the frame at `offset` on. It has 64 MB, and up to a request more. */
  readonly read: (offset: number) => Uint8Array;
}

/** An entry of the log. */
export interface LoggedEntry extends EtcdEntryId {
  readonly content:
    | { readonly kind: "configuration"; readonly change: EtcdConfigurationChange }
    /** A request that isn't a change in the sense below. */
    | { readonly kind: "other"; readonly request: Exclude<LoggedRequest, { readonly data: Uint8Array }> }
    | { readonly kind: "attributes"; readonly data: Uint8Array }
    /** A change of keys, leases, alarms, users or roles. `changes` reads it again, because all of them may not fit into memory. */
    | { readonly kind: "change"; readonly place: EntryPlace };
}

export interface EntryPlace {
  /** Number of the file. */
  readonly file: number;
  readonly offset: number;
  readonly length: number;
}

/** A committed entry at which reading can begin later, and what is needed of the log before it. It can be stored as JSON. */
export interface LogBookmark {
  readonly index: number;
  readonly file: string;
  readonly frame: number;
  readonly checksum: number;
  /** The last committed entry, and the checksum before it. Another log has another one. */
  readonly witness: EtcdEntryId & { readonly checksum: number };
  readonly memberId: string;
  readonly clusterId: string;
  readonly commit: number;
  readonly snapshots: readonly EtcdEntryId[];
  /** The entries between `outlineAfter` and `index` that `outline` returns, in Base64. */
  readonly outline: readonly string[];
  readonly outlineAfter: number;
}

export interface BookmarkRequest {
  /** The bookmark is at this entry or before it, unless the log begins later. */
  readonly index: number;
  /** It lies this much further back, if the log was read from there. The lower limit counts. */
  readonly margin: { readonly entries: number; readonly bytes: number };
  /** The lowest index that `outline` will be asked for. */
  readonly outlineAfter: number;
}

/** An entry, and where reading can begin with it. */
interface FoundEntry extends LoggedEntry {
  readonly file: number;
  readonly frame: number;
  readonly checksum: number;
  /** The record, if the entry belongs to the outline. */
  readonly record: Uint8Array | undefined;
}

/** etcd keeps five snapshot files by default. */
const SNAPSHOTS_KEPT = 100;
const NAME = /^([0-9a-f]{16})-[0-9a-f]{16}\.wal$/;
const NOTHING: LoggedEntry["content"] = { kind: "other", request: { kind: "nothing" } };

/** Whether a file of this name belongs to a log. etcd also keeps files that it prepares, and copies of corrupt ones. */
export function isLogFileName(name: string): boolean {
  return NAME.test(name);
}

/**
 * The log (WAL) of an etcd member, as the member would read it at its next start. Later records replace earlier entries with the same
 * index, as a new leader does it.
 */
export class EtcdLog {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** The last committed index that the member knew. */
  readonly commit: number;
  /** The snapshots that the log names, in order. A snapshot file without a record here is not complete. */
  readonly snapshots: readonly EtcdEntryId[];
  /** Without gaps. */
  readonly #entries: readonly FoundEntry[];

  /**
   * @param files In any order.
   * @param from Reading begins there, so its cost doesn't depend on the log before it.
   * @throws {DamagedLogError} A file is missing or corrupt, or the bookmark is not in this log.
   */
  constructor(
    private readonly files: readonly EtcdLogFile[],
    private readonly from?: LogBookmark,
  ) {
    this.files = files
      .filter(({ name }) => from === undefined || name >= from.file)
      .sort((one, other) => (one.name < other.name ? -1 : 1));
    const found = readAll(this.files, from);
    if (found.ids === undefined)
      throw new DamagedLogError("member/wal, or --wal-dir", "there is no log in it");
    this.memberId = found.ids.memberId;
    this.clusterId = found.ids.clusterId;
    this.commit = found.commit;
    this.snapshots = found.snapshots;
    this.#entries = found.entries;
    if (from !== undefined && this.#entryAt(from.witness.index)?.checksum !== from.witness.checksum)
      throw new DamagedLogError(from.file, "the log does not go on from the bookmark");
  }

  /** The last entry. `undefined`: the log ends with a snapshot, or is empty. */
  get last(): EtcdEntryId | undefined {
    return this.#entries.at(-1);
  }

  /** Whether the log has all entries behind `index`, up to `last` at least. */
  covers(index: number, last: number): boolean {
    return last <= index || (this.#entryAt(index + 1) !== undefined && this.#entryAt(last) !== undefined);
  }

  /** The entries behind `index`, in order. @throws {DamagedLogError} Entries are missing between `index` and the first one. */
  after(index: number): readonly LoggedEntry[] {
    const first = this.#entries[0];
    if (first === undefined || this.#entries.at(-1)!.index <= index) return [];
    if (first.index > index + 1)
      throw new DamagedLogError(
        "the directory",
        `entries ${index + 1} to ${first.index - 1} are missing: a file of the log is gone`,
      );
    return this.#entries.slice(index + 1 - first.index);
  }

  /**
   * The entries behind `index` that are neither empty nor changes: those about members, and those of the API of etcd 2.
   *
   * @throws {DamagedLogError} Entries are missing.
   */
  outline(index: number): readonly LoggedEntry[] {
    return this.#outline(index);
  }

  /** @returns `undefined` if the log has no committed entry. @throws {DamagedLogError} Entries are missing. */
  bookmark({ index, margin, outlineAfter }: BookmarkRequest): LogBookmark | undefined {
    const witness = this.#entryAt(Math.min(this.commit, this.last?.index ?? 0));
    if (witness === undefined) return undefined;
    let entry = this.#entryAt(Math.min(index, witness.index)) ?? this.#entries[0]!;
    for (let bytes = 0, left = margin.entries; bytes < margin.bytes && left > 0; left -= 1) {
      const before = this.#entryAt(entry.index - 1);
      if (before === undefined) break;
      if (entry.content.kind === "change") bytes += entry.content.place.length;
      entry = before;
    }
    return {
      index: entry.index,
      file: this.files[entry.file]!.name,
      frame: entry.frame,
      checksum: entry.checksum,
      witness: { term: witness.term, index: witness.index, checksum: witness.checksum },
      memberId: hexId(this.memberId),
      clusterId: hexId(this.clusterId),
      commit: this.commit,
      snapshots: [...new Map(this.snapshots.map((at) => [`${at.term} ${at.index}`, at])).values()].slice(
        -SNAPSHOTS_KEPT,
      ),
      outline: this.#outline(outlineAfter)
        .filter((earlier) => earlier.index < entry.index)
        .map(({ record }) => Buffer.from(record!).toString("base64")),
      outlineAfter,
    };
  }

  /** Reads the requests of `entries` again, in order, with one file in memory at a time. Entries that are no changes have none. */
  *changes(entries: readonly LoggedEntry[]): Generator<EtcdEntryId & { readonly data: Uint8Array }> {
    let open: { readonly file: number; readonly start: number; readonly bytes: Uint8Array } | undefined;
    for (const { term, index, content } of entries) {
      if (content.kind !== "change") {
        yield { term, index, data: EMPTY_BYTES };
        continue;
      }
      const { file, offset, length } = content.place;
      if (open?.file !== file) {
        const { frame: start } = this.#entryAt(index)!;
        open = { file, start, bytes: this.files[file]!.read(start) };
      }
      const data = open.bytes.subarray(offset - open.start, offset - open.start + length);
      if (data.length < length)
        throw new DamagedLogError(this.files[file]!.name, "the file has become shorter");
      yield { term, index, data };
    }
  }

  #outline(index: number): readonly FoundEntry[] {
    const { from } = this;
    const isEarlier = from !== undefined && index < from.index;
    if (isEarlier && index < from.outlineAfter)
      throw new DamagedLogError(from.file, `the bookmark lacks the entries behind ${index}`);
    const earlier = (isEarlier ? from.outline : []).map((text) =>
      entryOf({ kind: "entry", data: Buffer.from(text, "base64"), offset: 0, frame: 0, checksum: 0 }, 0),
    );
    const later = this.after(isEarlier ? from.index - 1 : index) as readonly FoundEntry[];
    return [...earlier, ...later].filter((entry) => entry.index > index && entry.record !== undefined);
  }

  #entryAt(index: number): FoundEntry | undefined {
    return this.#entries[index - (this.#entries[0]?.index ?? 0)];
  }
}

interface Found {
  ids: { readonly memberId: bigint; readonly clusterId: bigint } | undefined;
  commit: number;
  readonly snapshots: EtcdEntryId[];
  entries: FoundEntry[];
}

function readAll(files: readonly EtcdLogFile[], from: LogBookmark | undefined): Found {
  const found: Found = {
    ids: from && { memberId: parseHexId(from.memberId), clusterId: parseHexId(from.clusterId) },
    commit: from?.commit ?? 0,
    snapshots: [...(from?.snapshots ?? [])],
    entries: [],
  };
  if (from !== undefined && files[0]?.name !== from.file)
    throw new DamagedLogError(from.file, "the file of the bookmark is gone");
  let checksum = from?.checksum;
  for (const [number, { name, read }] of files.entries()) {
    const before = files[number - 1];
    if (before !== undefined && sequenceOf(name) !== sequenceOf(before.name) + 1)
      throw new DamagedLogError(name, "the file before it is missing");
    const isLast = number === files.length - 1;
    const start = number === 0 ? (from?.frame ?? 0) : 0;
    const records = logRecords(read(start), { name, isLast, checksum, start });
    let next = records.next();
    for (; !next.done; next = records.next()) add(found, next.value, { name, number });
    checksum = next.value;
  }
  return found;
}

function sequenceOf(name: string): number {
  return Number.parseInt(NAME.exec(name)?.[1] ?? "", 16);
}

function add(
  found: Found,
  record: LogRecord,
  { name, number }: { readonly name: string; readonly number: number },
): void {
  try {
    switch (record.kind) {
      case "metadata":
        found.ids = decodeLogMetadata(record.data);
        return;
      case "state":
        found.commit = decodeCommit(record.data);
        return;
      case "snapshot":
        return addSnapshot(found, decodeSnapshotRecord(record.data));
      case "entry":
        return addEntry(found, entryOf(record, number), name);
      case "checksum":
        return;
    }
  } catch (error) {
    if (error instanceof DecodeError)
      throw new DamagedLogError(`${name}, byte ${record.offset}`, "a record is malformed");
    throw error;
  }
}

/** A snapshot of the member's own state changes nothing here. One that a leader sent replaces the log. */
function addSnapshot(found: Found, at: EtcdEntryId): void {
  found.snapshots.push(at);
  const first = found.entries[0];
  if (first === undefined || at.index < first.index) return;
  if (found.entries[at.index - first.index]?.term !== at.term) found.entries = [];
}

function addEntry(found: Found, entry: FoundEntry, name: string): void {
  const first = found.entries[0]?.index ?? entry.index;
  const at = entry.index - first;
  if (at > found.entries.length)
    throw new DamagedLogError(name, `entry ${entry.index} does not follow the one before it`);
  if (at < 0) found.entries = [];
  else found.entries.length = at;
  found.entries.push(entry);
}

function entryOf(record: LogRecord, file: number): FoundEntry {
  const entry = decodeEntry(record.data);
  const { term, index } = entry;
  const { frame, checksum } = record;
  const content = contentOf(entry, record, file);
  const isOutline = content !== NOTHING && content.kind !== "change";
  return { term, index, content, file, frame, checksum, record: isOutline ? copyOf(record.data) : undefined };
}

function contentOf(entry: EtcdEntry, record: LogRecord, file: number): LoggedEntry["content"] {
  const { data } = entry;
  if (entry.kind === "configuration") {
    const change = decodeConfigurationChange(entry);
    return { kind: "configuration", change: { ...change, context: copyOf(change.context) } };
  }
  const request = decodeLoggedRequest(data);
  if (request.kind === "nothing") return NOTHING;
  if (request.kind === "member-attributes") return { kind: "attributes", data: copyOf(request.data) };
  if (!("data" in request)) return { kind: "other", request };
  const offset = record.offset + (data.byteOffset - record.data.byteOffset);
  return { kind: "change", place: { file, offset, length: data.length } };
}
