import { decodeMessage, saturatingNumber, unsignedId } from "@quorate/protocol";
import { etcdlog } from "../../gen/log";

// The messages of raftpb, walpb and snappb that etcd stores in its WAL and its snapshot files. Decoded byte
// fields are views into the input, not copies.

/** The position of a log entry. Logs are compared by term first, and then by index. */
export interface EtcdEntryId {
  readonly term: number;
  readonly index: number;
}

export interface EtcdEntry extends EtcdEntryId {
  readonly kind: "normal" | "configuration";
  readonly data: Uint8Array;
}

export interface EtcdConfigurationChange {
  readonly kind: "add-voter" | "remove" | "update" | "add-learner";
  readonly memberId: bigint;
  /** The attributes of the member in JSON, or empty. */
  readonly context: Uint8Array;
}

/**
 * The entry type of configuration changes with several members at once (`EntryConfChangeV2`), which etcd
 * never writes.
 */
const ENTRY_TYPE_CONF_CHANGE_V2 = 2;
const CONFIGURATION_CHANGE_KINDS = ["add-voter", "remove", "update", "add-learner"] as const;

/** @throws {DecodeError} */
export function decodeEntry(bytes: Uint8Array): EtcdEntry {
  const entry = decodeMessage("Entry", etcdlog.Entry, bytes);
  const { type, data } = entry;
  const { term, index } = toEntryId(entry);
  if (type >= ENTRY_TYPE_CONF_CHANGE_V2) throw new UnknownEntryError(index);
  return { term, index, kind: type === 0 ? "normal" : "configuration", data };
}

/** An entry of a kind that only later versions of etcd write. */
export class UnknownEntryError extends Error {
  override readonly name = "UnknownEntryError";
  readonly code = "unknown-entry";

  constructor(readonly index: number) {
    super(`entry ${index} is of a kind that this build doesn't know`);
  }
}

/**
 * Decodes the `raftpb.ConfChange` in a configuration entry.
 *
 * @throws {DecodeError}
 * @throws {UnknownEntryError}
 */
export function decodeConfigurationChange({ index, data }: EtcdEntry): EtcdConfigurationChange {
  const { type, memberId, context } = decodeMessage("ConfChange", etcdlog.ConfigurationChange, data);
  const kind = CONFIGURATION_CHANGE_KINDS[type];
  if (kind === undefined) throw new UnknownEntryError(index);
  return { kind, memberId: unsignedId(memberId), context };
}

/**
 * Decodes a `HardState`, and returns its commit index.
 *
 * @throws {DecodeError}
 */
export function decodeCommit(bytes: Uint8Array): number {
  return saturatingNumber(decodeMessage("HardState", etcdlog.HardState, bytes).commit);
}

/**
 * Decodes the member id and cluster id at the start of each WAL file.
 *
 * @throws {DecodeError}
 */
export function decodeLogMetadata(bytes: Uint8Array): {
  readonly memberId: bigint;
  readonly clusterId: bigint;
} {
  const { memberId, clusterId } = decodeMessage("Metadata", etcdlog.Metadata, bytes);
  return { memberId: unsignedId(memberId), clusterId: unsignedId(clusterId) };
}

/**
 * Decodes a WAL record about a snapshot, and returns the snapshot's term and index.
 *
 * @throws {DecodeError}
 */
export function decodeSnapshotRecord(bytes: Uint8Array): EtcdEntryId {
  return toEntryId(decodeMessage("Snapshot", etcdlog.SnapshotRecord, bytes));
}

export function toEntryId({ term, index }: etcdlog.SnapshotRecord.$Properties): EtcdEntryId {
  return { term: saturatingNumber(term ?? 0), index: saturatingNumber(index ?? 0) };
}
