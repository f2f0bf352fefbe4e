import { utf8 } from "@quorate/base";
import type { EtcdLogFile } from "../src/log/etcd-log";
import { encodeFields, fileStem, LogWriter, type MessageField } from "../src/log/log-writer";

/** A short description of a WAL record, for tests. */
export type TestRecord =
  | { readonly entry: readonly [term: number, index: number]; readonly put?: string }
  | { readonly snapshot: readonly [term: number, index: number] }
  | { readonly commit: number };

export const TEST_IDS = { memberId: 0xfedc_ba98_7654_3210n, clusterId: 5n } as const;

/**
 * The size of a test WAL file. Like etcd, which preallocates much more, the writer leaves the unused part
 * filled with zeros.
 */
const FILE_BYTES = 4096;

/** Writes the files of a log as etcd does it, one for each list of records. */
export function logFiles(
  ...files: readonly (readonly TestRecord[])[]
): { name: string; bytes: Uint8Array }[] {
  const writer = new LogWriter();
  const encodeFrame = (record: TestRecord): Uint8Array => {
    if ("commit" in record) return writer.encodeFrame("state", encodeFields([1, 1], [3, record.commit]));
    if ("entry" in record) return writer.encodeFrame("entry", encodeEntry(record));
    return writer.encodeFrame("snapshot", encodeFields([1, record.snapshot[1]], [2, record.snapshot[0]]));
  };
  return files.map((records, sequence) => {
    const bytes = new Uint8Array(FILE_BYTES);
    bytes.set(Buffer.concat([...writer.headerFrames(TEST_IDS), ...records.map(encodeFrame)]));
    return { name: `${fileStem(sequence, 0)}.wal`, bytes };
  });
}

export function readable(files: readonly { name: string; bytes: Uint8Array }[]): EtcdLogFile[] {
  return files.map(({ name, bytes }) => ({ name, read: (offset) => bytes.subarray(offset) }));
}

function encodeEntry({
  entry: [term, index],
  put,
}: Extract<TestRecord, { readonly entry: unknown }>): Uint8Array {
  const request: MessageField[] =
    put === undefined ? [] : [[4, encodeFields([4, encodeFields([1, utf8(put)])])]];
  return encodeFields([1, 0], [2, term], [3, index], ...request);
}
