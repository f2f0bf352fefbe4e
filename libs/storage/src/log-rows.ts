import {
  concatBytes,
  crc32,
  hexId,
  parseHexId,
  readUint32,
  readUint64,
  decodeUtf8,
  utf8,
  writeUint32,
  writeUint64,
} from "@quorate/base";
import type {
  Configuration,
  Entry,
  EntryId,
  EntryType,
  HardState,
  LogIndex,
  MemberId,
  Term,
} from "@quorate/raft";
import { ENTRY_COLUMNS, type ActiveColumn, type EntryColumn } from "./entry-columns";
import type { LogIdentity } from "./log-storage";

export type LogColumn = EntryColumn | "meta";
export const LOG_COLUMNS: readonly LogColumn[] = [...ENTRY_COLUMNS, "meta"];

/**
 * The layout of a log in rows.
 *
 * ```text
 *   column  key                               value: crc32 (4 bytes, over key and rest), then
 *   log     index (8)                         term (8) type (1) chain (8) data
 *   default index (8)                         the same
 *   meta    "identity"                        JSON: format, cluster, member, directory
 *   meta    "incarnation"                     count (8)
 *   meta    "hard-state"                      term (8) commit (8), then the vote (8) if there is one
 *   meta    "compacted"                       term (8) index (8) chain (8)
 *   meta    "configuration"                   3 times: count (4), member ids (8 each)
 *   meta    "anchored"                        1 (8), once there is an anchor
 *   meta    "turn"                            index (8) column (8): see `entry-columns.ts`
 *   meta    "term-run/" index (8)             term (8): entries from this index on have it
 * ```
 *
 * Numbers are big endian. The checksum covers the key too, so a row in the wrong place counts as corrupt.
 */
export const LOG_FORMAT = 2;

const CHECKSUM_BYTES = 4;
/** The size of an entry's term, type and chain hash, which precede its data in the row. */
const ENTRY_HEADER_BYTES = 17;
const ENTRY_TYPES: readonly EntryType[] = ["empty", "command", "configuration"];

export const META_KEYS = {
  identity: utf8("identity"),
  incarnation: utf8("incarnation"),
  hardState: utf8("hard-state"),
  compacted: utf8("compacted"),
  configuration: utf8("configuration"),
  /** This row exists once an anchor file was written for the log. */
  anchored: utf8("anchored"),
  /** This row says which of the two entry columns is active, and from which index on. */
  turn: utf8("turn"),
} as const;

const TERM_RUN_PREFIX = utf8("term-run/");
/** The key range of all `term-run/` rows. It ends at `term-run0`, because "0" follows "/" in byte order. */
export const TERM_RUN_RANGE = { from: TERM_RUN_PREFIX, to: utf8("term-run0") } as const;

export function entryKey(index: number): Uint8Array {
  const key = new Uint8Array(8);
  writeUint64(key, 0, index);
  return key;
}

export function termRunKey(index: number): Uint8Array {
  return concatBytes([TERM_RUN_PREFIX, entryKey(index)]);
}

/**
 * Encodes a log entry as a row.
 *
 * @param scratch A reusable buffer, which is used for the row if it is large enough. Allocating a buffer
 *   costs more than filling it.
 */
export function encodeEntryRow(key: Uint8Array, entry: Entry, scratch?: Uint8Array): Uint8Array {
  const length = CHECKSUM_BYTES + ENTRY_HEADER_BYTES + entry.data.length;
  const row =
    scratch !== undefined && length <= scratch.length ? scratch.subarray(0, length) : new Uint8Array(length);
  writeUint64(row, 4, entry.term);
  row[12] = ENTRY_TYPES.indexOf(entry.type);
  writeUint64(row, 13, entry.chain);
  row.set(entry.data, 21);
  return addChecksum(key, row);
}

/**
 * Decodes the row of a log entry. The entry's `data` is a view into `row`.
 *
 * @returns `undefined` if the row is corrupt.
 */
export function decodeEntryRow(key: Uint8Array, row: Uint8Array): Entry | undefined {
  const body = verifiedBody(key, row);
  if (body === undefined || body.length < ENTRY_HEADER_BYTES || key.length !== 8) return undefined;
  const type = ENTRY_TYPES[body[8]!];
  if (type === undefined) return undefined;
  return {
    index: readUint64(key, 0) as LogIndex,
    term: readUint64(body, 0) as Term,
    type,
    chain: readUint64(body, 9),
    data: body.subarray(ENTRY_HEADER_BYTES),
  };
}

export function encodeNumbersRow(key: Uint8Array, numbers: readonly number[]): Uint8Array {
  const row = new Uint8Array(CHECKSUM_BYTES + 8 * numbers.length);
  numbers.forEach((number, position) => writeUint64(row, CHECKSUM_BYTES + 8 * position, number));
  return addChecksum(key, row);
}

/**
 * Decodes a row of 64-bit numbers.
 *
 * @returns `undefined` if the row is corrupt or doesn't hold `count` numbers.
 */
export function decodeNumbersRow(
  key: Uint8Array,
  row: Uint8Array,
  count: number,
): readonly number[] | undefined {
  const body = verifiedBody(key, row);
  if (body?.length !== 8 * count) return undefined;
  return Array.from({ length: count }, (_, position) => readUint64(body, 8 * position));
}

export function encodeActiveColumnRow(key: Uint8Array, { from, column }: ActiveColumn): Uint8Array {
  return encodeNumbersRow(key, [from, ENTRY_COLUMNS.indexOf(column)]);
}

export function decodeActiveColumnRow(key: Uint8Array, row: Uint8Array): ActiveColumn | undefined {
  const [from = 0, columnNumber = 0] = decodeNumbersRow(key, row, 2) ?? [0, -1];
  const column = ENTRY_COLUMNS[columnNumber];
  return column && { from, column };
}

export function decodeTermRunRow(key: Uint8Array, row: Uint8Array): EntryId | undefined {
  const term = decodeNumbersRow(key, row, 1)?.[0];
  if (term === undefined || key.length !== TERM_RUN_PREFIX.length + 8) return undefined;
  return { term: term as Term, index: readUint64(key, TERM_RUN_PREFIX.length) as LogIndex };
}

export function encodeHardStateRow(key: Uint8Array, state: HardState): Uint8Array {
  const row = new Uint8Array(CHECKSUM_BYTES + 16 + (state.vote === undefined ? 0 : 8));
  writeUint64(row, 4, state.term);
  writeUint64(row, 12, state.commit);
  if (state.vote !== undefined) viewOf(row).setBigUint64(20, state.vote);
  return addChecksum(key, row);
}

export function decodeHardStateRow(key: Uint8Array, row: Uint8Array): HardState | undefined {
  const body = verifiedBody(key, row);
  if (body?.length !== 16 && body?.length !== 24) return undefined;
  return {
    term: readUint64(body, 0) as Term,
    vote: body.length === 24 ? (viewOf(body).getBigUint64(16) as MemberId) : undefined,
    commit: readUint64(body, 8) as LogIndex,
  };
}

export function encodeConfigurationRow(key: Uint8Array, configuration: Configuration): Uint8Array {
  const memberIdLists = [configuration.incoming, configuration.outgoing, configuration.learners];
  const row = new Uint8Array(
    CHECKSUM_BYTES + memberIdLists.reduce((bytes, group) => bytes + 4 + 8 * group.length, 0),
  );
  let offset = CHECKSUM_BYTES;
  for (const memberIds of memberIdLists) {
    writeUint32(row, offset, memberIds.length);
    offset += 4;
    for (const id of memberIds) {
      viewOf(row).setBigUint64(offset, id);
      offset += 8;
    }
  }
  return addChecksum(key, row);
}

export function decodeConfigurationRow(key: Uint8Array, row: Uint8Array): Configuration | undefined {
  const body = verifiedBody(key, row);
  if (body === undefined) return undefined;
  const memberIdLists: MemberId[][] = [];
  let offset = 0;
  for (let listIndex = 0; listIndex < 3; listIndex += 1) {
    if (offset + 4 > body.length) return undefined;
    const count = readUint32(body, offset);
    offset += 4;
    if (offset + 8 * count > body.length) return undefined;
    const listOffset = offset;
    memberIdLists.push(
      Array.from({ length: count }, (_, n) => viewOf(body).getBigUint64(listOffset + 8 * n) as MemberId),
    );
    offset += 8 * count;
  }
  const [incoming = [], outgoing = [], learners = []] = memberIdLists;
  return offset === body.length ? { incoming, outgoing, learners } : undefined;
}

/**
 * Encodes the identity as JSON, so that an operator can read it with any tool. Ids are in hex, because JSON
 * numbers would lose digits.
 */
export function encodeIdentityRow(key: Uint8Array, identity: LogIdentity, format: number): Uint8Array {
  const json = JSON.stringify({
    format,
    ...identity,
    clusterId: hexId(identity.clusterId),
    memberId: hexId(identity.memberId),
    refoundedFrom: identity.refoundedFrom === undefined ? undefined : hexId(identity.refoundedFrom),
  });
  return addChecksum(key, concatBytes([new Uint8Array(CHECKSUM_BYTES), utf8(json)]));
}

export function decodeIdentityRow(
  key: Uint8Array,
  row: Uint8Array,
): { readonly format: number; readonly identity: LogIdentity } | undefined {
  const body = verifiedBody(key, row);
  if (body === undefined) return undefined;
  // The checksum is valid, so `encodeIdentityRow` wrote this JSON and it needs no validation. Later formats
  // must keep these fields.
  const { format, clusterId, clusterName, memberId, memberName, directoryId, refoundedFrom } = JSON.parse(
    decodeUtf8(body),
  ) as { readonly [field in keyof LogIdentity]: string } & { readonly format: number };
  const ids = { clusterId: parseHexId(clusterId), memberId: parseHexId(memberId) as MemberId };
  const formerClusterField = refoundedFrom === undefined ? {} : { refoundedFrom: parseHexId(refoundedFrom) };
  return { format, identity: { ...ids, clusterName, memberName, directoryId, ...formerClusterField } };
}

/** Writes the checksum into the first bytes of a finished row. */
function addChecksum(key: Uint8Array, row: Uint8Array): Uint8Array {
  writeUint32(row, 0, crc32(row.subarray(CHECKSUM_BYTES), crc32(key)));
  return row;
}

/**
 * Verifies a row's checksum.
 *
 * @returns The bytes after the checksum, or `undefined` if the checksum doesn't fit key and row.
 */
function verifiedBody(key: Uint8Array, row: Uint8Array): Uint8Array | undefined {
  if (row.length < CHECKSUM_BYTES) return undefined;
  const body = row.subarray(CHECKSUM_BYTES);
  return readUint32(row, 0) === crc32(body, crc32(key)) ? body : undefined;
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
