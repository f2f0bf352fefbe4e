import { ProtoReader } from "./proto-reader";

// The messages of raftpb, walpb and snappb that etcd stores in its log and its snapshot files. Byte fields are views.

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

/** Configuration changes with several members at once, which etcd never writes. */
const ENTRY_CONFIGURATION_V2 = 2;
const CHANGES = ["add-voter", "remove", "update", "add-learner"] as const;
const NONE: Uint8Array = new Uint8Array(0);

/** @throws {MalformedMessageError} */
export function decodeEntry(bytes: Uint8Array): EtcdEntry {
  const reader = new ProtoReader(bytes);
  let [type, term, index, data] = [0, 0, 0, NONE];
  while (reader.next()) {
    if (reader.field === 1) type = reader.number();
    else if (reader.field === 2) term = reader.number();
    else if (reader.field === 3) index = reader.number();
    else if (reader.field === 4) data = reader.view();
  }
  if (type >= ENTRY_CONFIGURATION_V2) throw new UnknownEntryError(index);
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

/** @throws {MalformedMessageError} @throws {UnknownEntryError} */
export function decodeConfigurationChange({ index, data }: EtcdEntry): EtcdConfigurationChange {
  const reader = new ProtoReader(data);
  let [type, memberId, context] = [0, 0n, NONE];
  while (reader.next()) {
    if (reader.field === 2) type = reader.number();
    else if (reader.field === 3) memberId = reader.id();
    else if (reader.field === 4) context = reader.view();
  }
  const kind = CHANGES[type];
  if (kind === undefined) throw new UnknownEntryError(index);
  return { kind, memberId, context };
}

/** @returns The last committed index that the member knew. @throws {MalformedMessageError} */
export function decodeCommit(bytes: Uint8Array): number {
  const reader = new ProtoReader(bytes);
  let commit = 0;
  while (reader.next()) if (reader.field === 3) commit = reader.number();
  return commit;
}

/** The ids at the head of each log file. @throws {MalformedMessageError} */
export function decodeLogMetadata(bytes: Uint8Array): {
  readonly memberId: bigint;
  readonly clusterId: bigint;
} {
  const reader = new ProtoReader(bytes);
  let [memberId, clusterId] = [0n, 0n];
  while (reader.next()) {
    if (reader.field === 1) memberId = reader.id();
    else if (reader.field === 2) clusterId = reader.id();
  }
  return { memberId, clusterId };
}

/** The position in a log record about a snapshot. @throws {MalformedMessageError} */
export function decodeSnapshotRecord(bytes: Uint8Array): EtcdEntryId {
  const reader = new ProtoReader(bytes);
  let [index, term] = [0, 0];
  while (reader.next()) {
    if (reader.field === 1) index = reader.number();
    else if (reader.field === 2) term = reader.number();
  }
  return { term, index };
}
