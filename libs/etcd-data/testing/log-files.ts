import { crc32c, utf8 } from "@quorate/base";
import type { EtcdLogFile } from "../src/log/etcd-log";

/** A record of a log, as a test names it. */
export type TestRecord =
  | { readonly entry: readonly [term: number, index: number]; readonly put?: string }
  | { readonly snapshot: readonly [term: number, index: number] }
  | { readonly commit: number };

export const TEST_IDS = { memberId: 0xfedc_ba98_7654_3210n, clusterId: 5n } as const;

/** etcd allocates more, and leaves the rest empty. */
const FILE_BYTES = 4096;
const TYPES = { metadata: 1, entry: 2, state: 3, checksum: 4, snapshot: 5 } as const;

/** Writes the files of a log as etcd does it, one for each list of records. */
export function logFiles(
  ...files: readonly (readonly TestRecord[])[]
): { name: string; bytes: Uint8Array }[] {
  let checksum = 0;
  return files.map((records, at) => {
    const frames: Uint8Array[] = [];
    const add = (type: number, data: Uint8Array): void => {
      if (type !== TYPES.checksum) checksum = crc32c(data, checksum);
      const record = joined(field(1, type), field(2, checksum), data.length > 0 ? field(3, data) : []);
      const padding = (8 - (record.length % 8)) % 8;
      const frame = new Uint8Array(8 + record.length + padding);
      new DataView(frame.buffer).setUint32(0, record.length, true);
      if (padding > 0) frame[7] = 0x80 | padding;
      frame.set(record, 8);
      frames.push(frame);
    };
    add(TYPES.checksum, new Uint8Array(0));
    add(TYPES.metadata, joined(field(1, TEST_IDS.memberId), field(2, TEST_IDS.clusterId)));
    for (const record of records) {
      if ("commit" in record) add(TYPES.state, joined(field(1, 1), field(3, record.commit)));
      else if ("snapshot" in record)
        add(TYPES.snapshot, joined(field(1, record.snapshot[1]), field(2, record.snapshot[0])));
      else add(TYPES.entry, entryBytes(record));
    }
    const bytes = new Uint8Array(FILE_BYTES);
    bytes.set(joined(...frames));
    return { name: `${hex(at)}-${hex(0)}.wal`, bytes };
  });
}

export function readable(files: readonly { name: string; bytes: Uint8Array }[]): EtcdLogFile[] {
  return files.map(({ name, bytes }) => ({ name, read: (offset) => bytes.subarray(offset) }));
}

function entryBytes({
  entry: [term, index],
  put,
}: Extract<TestRecord, { readonly entry: unknown }>): Uint8Array {
  const request = put === undefined ? [] : field(4, joined(field(4, joined(field(1, utf8(put))))));
  return joined(field(1, 0), field(2, term), field(3, index), request);
}

function field(number: number, value: number | bigint | Uint8Array): number[] {
  if (typeof value !== "object") return [...varint(number * 8), ...varint(value)];
  return [...varint(number * 8 + 2), ...varint(value.length), ...value];
}

function varint(value: number | bigint): number[] {
  const bytes: number[] = [];
  let rest = BigInt(value);
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return [...bytes, Number(rest)];
}

function joined(...parts: readonly (readonly number[] | Uint8Array)[]): Uint8Array {
  return Uint8Array.from(parts.flatMap((part) => [...part]));
}

function hex(value: number): string {
  return value.toString(16).padStart(16, "0");
}
