import {
  concatBytes,
  EMPTY_BYTES,
  UNPOOLED_ALLOCATOR,
  readUint32,
  readUint64,
  writeUint32,
  writeUint64,
} from "@quorate/base";
import { readLease, writeLease } from "@quorate/lease";
import { ByteReader } from "./byte-reader";
import { type ByteWriter, varintBytes } from "./byte-writer";
import { NO_LEASE, type Event, type KeyValue, type Revision, type ValueLocation } from "../model/types";

/*
 * A row of `event` holds all or some of the events of one applied batch. The event of a large value has its own row, and rows of
 * `latest` and `history` refer to that row.
 *
 *    key    main revision of the first event (8 bytes, big endian); its sub revision (4 bytes) follows if not 0
 *    value  format (1 byte); in format 4 the `ValueLocation` of the superseded version (4 bytes each); then events, each:
 *           flags, key length, key,
 *           [main - superseded revision]                       if it superseded a version
 *           [size of the row of history that it made]          if it made one
 *           a put also: [main - create revision] if older, version, [lease, 8 bytes] if any, value length, value
 *
 * Numbers are varints. Main revisions are not stored: an event with the flag FLAG_FIRST_OF_REVISION is one revision after the event before it. So the
 * bytes of an event don't depend on its row, and the effect hash can cover them.
 */
const PLAIN_FORMAT = 2;
/**
 * The format of an event row with a single put, whose large value a row of `latest` or `history` refers to.
 * Compaction deletes such an event row together with the referring row.
 */
const LARGE_VALUE_FORMAT = 3;
/**
 * Like `LARGE_VALUE_FORMAT`, but the row's header also has the location of the value that the put superseded.
 * The location isn't part of the encoded event, because it may differ between members.
 */
const LINKED_LARGE_VALUE_FORMAT = 4;
const READABLE_FORMATS: readonly (number | undefined)[] = [
  PLAIN_FORMAT,
  LARGE_VALUE_FORMAT,
  LINKED_LARGE_VALUE_FORMAT,
];
/**
 * The header size of an event row that also has the location of the superseded value: the format byte and two
 * 4-byte numbers.
 */
const LINKED_HEADER_BYTES = 9;
export const EVENT_ROW_HEADER_BYTES_MAX = LINKED_HEADER_BYTES;

const FLAG_DELETE = 1;
const FLAG_FIRST_OF_REVISION = 2;
const FLAG_SUPERSEDES_VERSION = 4;
const FLAG_CREATES_KEY = 8;
const FLAG_HAS_LEASE = 16;
/** The event has the size of the `history` row that it created for the superseded version. */
const FLAG_HAS_HISTORY_BYTES = 32;

const leaseScratch = new Uint8Array(8);

export function encodeEvent(writer: ByteWriter, event: Event): void {
  const { kv, main } = event;
  if (event.kind === "delete") return encodeDelete(writer, kv.key, event);
  const createsKey = kv.createRevision === main;
  encodeCommonFields(
    writer,
    (createsKey ? FLAG_CREATES_KEY : 0) | (kv.lease === NO_LEASE ? 0 : FLAG_HAS_LEASE),
    kv.key,
    event,
  );
  if (!createsKey) writer.varint(main - kv.createRevision);
  writer.varint(kv.version);
  if (kv.lease !== NO_LEASE) {
    writeLease(leaseScratch, 0, kv.lease);
    writer.raw(leaseScratch);
  }
  writer.varint(kv.value.length);
  writer.raw(kv.value);
}

export function encodeDelete(writer: ByteWriter, key: Uint8Array, event: EventMetadata): void {
  encodeCommonFields(writer, FLAG_DELETE, key, event);
}

type EventMetadata = Omit<Event, "kind" | "kv">;

/**
 * Returns the size (key and value) of the event row for a put with a large value. Such a put gets a row of
 * its own, which ends with the value's bytes.
 */
export function valueRowBytes(
  kv: KeyValue,
  { main, sub, supersededRevision, historyBytes }: EventMetadata,
  supersededValue: ValueLocation | undefined,
): number {
  let bytes =
    eventRowKeyBytes(sub) +
    eventRowHeaderBytes(supersededValue) +
    1 +
    varintBytes(kv.key.length) +
    kv.key.length;
  if (supersededRevision !== 0) bytes += varintBytes(main - supersededRevision);
  if (historyBytes !== 0) bytes += varintBytes(historyBytes);
  if (kv.createRevision !== main) bytes += varintBytes(main - kv.createRevision);
  bytes += varintBytes(kv.version);
  if (kv.lease !== NO_LEASE) bytes += leaseScratch.length;
  return bytes + varintBytes(kv.value.length) + kv.value.length;
}

/** Writes the part that puts and deletes have in common. */
function encodeCommonFields(
  writer: ByteWriter,
  kindFlags: number,
  key: Uint8Array,
  event: EventMetadata,
): void {
  const { main, sub, supersededRevision, historyBytes } = event;
  let flags = kindFlags;
  if (sub === 0) flags |= FLAG_FIRST_OF_REVISION;
  if (supersededRevision !== 0) flags |= FLAG_SUPERSEDES_VERSION;
  if (historyBytes !== 0) flags |= FLAG_HAS_HISTORY_BYTES;
  writer.byte(flags);
  writer.varint(key.length);
  writer.raw(key);
  if (supersededRevision !== 0) writer.varint(main - supersededRevision);
  if (historyBytes !== 0) writer.varint(historyBytes);
}

function eventRowKeyBytes(sub: number): number {
  return sub === 0 ? 8 : 12;
}

export function eventRowKey(main: Revision, sub: number, allocator = UNPOOLED_ALLOCATOR): Uint8Array {
  const key = allocator.allocate(eventRowKeyBytes(sub));
  writeUint64(key, 0, main);
  if (sub !== 0) writeUint32(key, 8, sub);
  return key;
}

/** Main revision of the first event of a row. */
export function mainOfEventRowKey(key: Uint8Array): Revision {
  return readUint64(key, 0) as Revision;
}

export function subOfEventRowKey(key: Uint8Array): number {
  return key.length > 8 ? readUint32(key, 8) : 0;
}

/** The bytes of a row before its first event. */
export function eventRowHeaderBytes(supersededValue: ValueLocation | undefined): number {
  return supersededValue === undefined ? 1 : LINKED_HEADER_BYTES;
}

/**
 * Writes the header of an event row.
 *
 * @param holdsLargeValue True if a version refers to the value of the row's only event.
 * @param supersededValue The location of the superseded value. Only a row that holds a value may have it.
 */
export function writeEventRowHeader(
  row: Uint8Array,
  holdsLargeValue: boolean,
  supersededValue: ValueLocation | undefined,
): void {
  if (supersededValue === undefined) {
    row[0] = holdsLargeValue ? LARGE_VALUE_FORMAT : PLAIN_FORMAT;
    return;
  }
  row[0] = LINKED_LARGE_VALUE_FORMAT;
  writeUint32(row, 1, supersededValue.sub);
  writeUint32(row, 5, supersededValue.rowBytes);
}

/**
 * Builds a plain event row from a copy of the encoded events. A plain row holds no large value that other
 * rows refer to.
 */
export function eventRow(encodedEvents: Uint8Array): Uint8Array {
  return concatBytes([Uint8Array.of(PLAIN_FORMAT), encodedEvents]);
}

/**
 * Returns true if this event row has a single put, whose large value a row of `latest` or `history` refers
 * to.
 */
export function holdsValue(row: Uint8Array): boolean {
  return row[0] === LARGE_VALUE_FORMAT || row[0] === LINKED_LARGE_VALUE_FORMAT;
}

/**
 * Returns the location of the value that the row's only event has superseded; `undefined` if the row doesn't
 * record it.
 */
export function readSupersededValueLocation(row: Uint8Array): ValueLocation | undefined {
  return row[0] === LINKED_LARGE_VALUE_FORMAT
    ? { sub: readUint32(row, 1), rowBytes: readUint32(row, 5) }
    : undefined;
}

/** All events of a row, in order. Keys and values are views into the row. */
export function decodeEventRow(key: Uint8Array, row: Uint8Array): Event[] {
  const events: Event[] = [];
  if (!READABLE_FORMATS.includes(row[0])) throw new EventFormatError(row[0]);
  const reader = new ByteReader(row, row[0] === LINKED_LARGE_VALUE_FORMAT ? LINKED_HEADER_BYTES : 1);
  let main = mainOfEventRowKey(key) as number;
  let sub = subOfEventRowKey(key);
  while (!reader.atEnd) {
    const flags = reader.byte();
    if (events.length > 0) {
      if ((flags & FLAG_FIRST_OF_REVISION) === 0) sub += 1;
      else {
        main += 1;
        sub = 0;
      }
    }
    events.push(decodeEvent(reader, flags, main as Revision, sub));
  }
  return events;
}

function decodeEvent(reader: ByteReader, flags: number, main: Revision, sub: number): Event {
  const key = reader.raw(reader.varint());
  const supersededRevision = (
    (flags & FLAG_SUPERSEDES_VERSION) === 0 ? 0 : main - reader.varint()
  ) as Revision;
  const historyBytes = (flags & FLAG_HAS_HISTORY_BYTES) === 0 ? 0 : reader.varint();
  if ((flags & FLAG_DELETE) !== 0)
    return { kind: "delete", main, sub, kv: tombstone(key, main), supersededRevision, historyBytes };
  const createRevision = ((flags & FLAG_CREATES_KEY) === 0 ? main - reader.varint() : main) as Revision;
  const version = reader.varint();
  const lease = (flags & FLAG_HAS_LEASE) === 0 ? NO_LEASE : readLease(reader.raw(8), 0);
  const value = reader.raw(reader.varint());
  const kv = { key, createRevision, modRevision: main, version, value, lease };
  return { kind: "put", main, sub, kv, supersededRevision, historyBytes };
}

/** The key-value of a delete event: only key and revision are set. */
export function tombstone(key: Uint8Array, main: Revision): Event["kv"] {
  return {
    key,
    createRevision: 0 as Revision,
    modRevision: main,
    version: 0,
    value: EMPTY_BYTES,
    lease: NO_LEASE,
  };
}

/**
 * An event row has an unknown format: a newer Quorate version wrote it, or it is corrupt. This member must
 * not use the store any more.
 */
export class EventFormatError extends Error {
  override readonly name = "EventFormatError";
  readonly code = "event-format";

  constructor(readonly format: number | undefined) {
    super(
      `Cannot read an event row of format ${format}: this version knows formats up to ${LINKED_LARGE_VALUE_FORMAT}`,
    );
  }
}
