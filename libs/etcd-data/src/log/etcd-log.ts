import { copyOf } from "@quorate/base";
import { DecodeError } from "@quorate/wire";
import { DamagedLogError } from "../file/errors";
import { logRecords, type LogRecord } from "./log-file";
import {
  decodeLoggedCaller,
  decodeLoggedRequest,
  type LoggedCaller,
  type LoggedRequest,
} from "./logged-request";
import {
  decodeCommit,
  decodeConfigurationChange,
  decodeEntry,
  decodeLogMetadata,
  decodeSnapshotRecord,
  type EtcdConfigurationChange,
  type EtcdEntryId,
} from "./raft-messages";

/** A file of the log. Its name has its number and the index of its first entry: `SEQUENCE-INDEX.wal`. */
export interface EtcdLogFile {
  readonly name: string;
  /** Reads the whole file. It has 64 MB, and up to a request more. */
  readonly read: () => Uint8Array;
}

/** An entry of the log. */
export interface LoggedEntry extends EtcdEntryId {
  readonly content:
    | { readonly kind: "configuration"; readonly change: EtcdConfigurationChange }
    /** A request that isn't a change in the sense below. */
    | { readonly kind: "other"; readonly request: Exclude<LoggedRequest, { readonly data: Uint8Array }> }
    | { readonly kind: "attributes"; readonly data: Uint8Array }
    /** A change of keys, leases, alarms, users or roles. `changes` decodes it again, because all of them may not fit into memory. */
    | { readonly kind: "change"; readonly place: EntryPlace };
}

export interface LoggedChange {
  readonly request: LoggedRequest;
  readonly caller: LoggedCaller;
}

export interface EntryPlace {
  /** Number of the file. */
  readonly file: number;
  readonly offset: number;
  readonly length: number;
}

const NAME = /^([0-9a-f]{16})-[0-9a-f]{16}\.wal$/;
const NOTHING: LoggedEntry["content"] = { kind: "other", request: { kind: "nothing" } };

/** Whether a file of this name belongs to a log. etcd also keeps files that it prepares, and copies of damaged ones. */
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
  readonly #entries: readonly LoggedEntry[];

  /**
   * @param files In any order.
   * @throws {DamagedLogError} A file is missing or damaged.
   */
  constructor(private readonly files: readonly EtcdLogFile[]) {
    this.files = [...files].sort((one, other) => (one.name < other.name ? -1 : 1));
    const found = readAll(this.files);
    if (found.ids === undefined) throw new DamagedLogError("the folder", "there is no log in it");
    this.memberId = found.ids.memberId;
    this.clusterId = found.ids.clusterId;
    this.commit = found.commit;
    this.snapshots = found.snapshots;
    this.#entries = found.entries;
  }

  /** The last entry. `undefined`: the log ends with a snapshot, or is empty. */
  get last(): EtcdEntryId | undefined {
    return this.#entries.at(-1);
  }

  /** The entries behind `index`, in order. @throws {DamagedLogError} Entries are missing between `index` and the first one. */
  after(index: number): readonly LoggedEntry[] {
    const first = this.#entries[0];
    if (first === undefined || this.#entries.at(-1)!.index <= index) return [];
    if (first.index > index + 1)
      throw new DamagedLogError(
        "the folder",
        `entries ${index + 1} to ${first.index - 1} are missing: a file of the log is gone`,
      );
    return this.#entries.slice(index + 1 - first.index);
  }

  /** Reads the changes of `entries` again, in order, with one file in memory at a time. */
  *changes(entries: readonly LoggedEntry[]): Generator<{
    readonly entry: LoggedEntry;
    readonly change: LoggedChange | undefined;
  }> {
    let open: { readonly file: number; readonly bytes: Uint8Array } | undefined;
    for (const entry of entries) {
      const { content } = entry;
      if (content.kind !== "change") {
        yield { entry, change: undefined };
        continue;
      }
      const { file, offset, length } = content.place;
      if (open?.file !== file) open = { file, bytes: this.files[file]!.read() };
      const data = open.bytes.subarray(offset, offset + length);
      yield { entry, change: { request: decodeLoggedRequest(data), caller: decodeLoggedCaller(data) } };
    }
  }
}

interface Found {
  ids: { readonly memberId: bigint; readonly clusterId: bigint } | undefined;
  commit: number;
  readonly snapshots: EtcdEntryId[];
  entries: LoggedEntry[];
}

function readAll(files: readonly EtcdLogFile[]): Found {
  const found: Found = { ids: undefined, commit: 0, snapshots: [], entries: [] };
  let checksum: number | undefined;
  for (const [number, { name, read }] of files.entries()) {
    const before = files[number - 1];
    if (before !== undefined && sequenceOf(name) !== sequenceOf(before.name) + 1)
      throw new DamagedLogError(name, "the file before it is missing");
    const isLast = number === files.length - 1;
    const records = logRecords(read(), { name, isLast, checksum });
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

function addEntry(found: Found, entry: LoggedEntry, name: string): void {
  const first = found.entries[0]?.index ?? entry.index;
  const at = entry.index - first;
  if (at > found.entries.length)
    throw new DamagedLogError(name, `entry ${entry.index} does not follow the one before it`);
  if (at < 0) found.entries = [];
  else found.entries.length = at;
  found.entries.push(entry);
}

function entryOf(record: LogRecord, file: number): LoggedEntry {
  const entry = decodeEntry(record.data);
  const { term, index, data } = entry;
  const id = { term, index };
  if (entry.kind === "configuration") {
    const change = decodeConfigurationChange(entry);
    return {
      ...id,
      content: { kind: "configuration", change: { ...change, context: copyOf(change.context) } },
    };
  }
  const request = decodeLoggedRequest(data);
  if (request.kind === "nothing") return { ...id, content: NOTHING };
  if (request.kind === "member-attributes")
    return { ...id, content: { kind: "attributes", data: copyOf(request.data) } };
  if (!("data" in request)) return { ...id, content: { kind: "other", request } };
  const offset = record.offset + (data.byteOffset - record.data.byteOffset);
  return { ...id, content: { kind: "change", place: { file, offset, length: data.length } } };
}
