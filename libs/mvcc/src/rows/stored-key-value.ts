import { ByteWriter } from "./byte-writer";
import { NO_LEASE, type Event, type KeyValue, type StoredVersion } from "../model/types";

/** The protobuf tags (field number and wire type) of the fields of etcd's `mvccpb.KeyValue`. */
const KEY_TAG = 0x0a;
const CREATE_REVISION_TAG = 0x10;
const MOD_REVISION_TAG = 0x18;
const VERSION_TAG = 0x20;
const VALUE_TAG = 0x2a;
const LEASE_TAG = 0x30;
/** The maximum total size of the protobuf tags, lengths and numbers in one encoded key-value. */
const OVERHEAD_BYTES_MAX = 64;

/**
 * Writes a key-value as the protobuf message that etcd stores: fields in order, and zero or empty fields
 * omitted.
 */
export function writeStoredKeyValue(writer: ByteWriter, kv: KeyValue): void {
  writeBeforeValue(writer, kv);
  writer.raw(kv.value);
  writeAfterValue(writer, kv);
}

/**
 * Writes the fields before the value's bytes, including the value's length. The value itself needn't have
 * been read.
 */
export function writeBeforeValue(writer: ByteWriter, kv: StoredVersion): void {
  writeBytes(writer, KEY_TAG, kv.key);
  writeNumber(writer, CREATE_REVISION_TAG, kv.createRevision);
  writeNumber(writer, MOD_REVISION_TAG, kv.modRevision);
  writeNumber(writer, VERSION_TAG, kv.version);
  writeNumber(writer, VALUE_TAG, kv.value.length);
}

export function writeAfterValue(writer: ByteWriter, kv: StoredVersion): void {
  if (kv.lease === NO_LEASE) return;
  writer.byte(LEASE_TAG);
  let remaining = BigInt.asUintN(64, kv.lease);
  for (; remaining >= 0x80n; remaining >>= 7n) writer.byte(Number(remaining & 0x7fn) | 0x80);
  writer.byte(Number(remaining));
}

/** Writes a delete as etcd stores it. */
export function writeTombstone(writer: ByteWriter, key: Uint8Array): void {
  writeBytes(writer, KEY_TAG, key);
}

/** Encodes a put or delete as etcd stores it, into a newly allocated buffer. */
export function encodeEtcdChange({ kind, kv }: Pick<Event, "kind" | "kv">): Uint8Array {
  const writer = new ByteWriter(kv.key.length + kv.value.length + OVERHEAD_BYTES_MAX);
  if (kind === "delete") writeTombstone(writer, kv.key);
  else writeStoredKeyValue(writer, kv);
  return writer.view(0, writer.length);
}

function writeBytes(writer: ByteWriter, tag: number, bytes: Uint8Array): void {
  if (bytes.length === 0) return;
  writer.byte(tag);
  writer.varint(bytes.length);
  writer.raw(bytes);
}

function writeNumber(writer: ByteWriter, tag: number, value: number): void {
  if (value === 0) return;
  writer.byte(tag);
  writer.varint(value);
}
