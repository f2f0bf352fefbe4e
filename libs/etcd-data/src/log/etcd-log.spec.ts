import { decodeUtf8 } from "@quorate/base";
import { CorruptLogError } from "../file/errors";
import { logFiles, readable, TEST_IDS, type TestRecord } from "../../testing/log-files";
import { EtcdLog, type LogBookmark } from "./etcd-log";
import { decodeLoggedRequest } from "./logged-request";

const entries = (term: number, from: number, to: number): TestRecord[] =>
  Array.from({ length: to - from + 1 }, (_, at) => ({ entry: [term, from + at], put: `key ${from + at}` }));

function read(...files: readonly (readonly TestRecord[])[]): EtcdLog {
  return new EtcdLog(readable(logFiles(...files)));
}

function ids(log: EtcdLog, after = 0): string {
  return log
    .entriesAfter(after)
    .map(({ term, index }) => `${term}/${index}`)
    .join(" ");
}

describe("the log of an etcd member", () => {
  it("is read over several files, with the requests of its entries", () => {
    const log = read(entries(1, 1, 3), [...entries(1, 4, 5), { commit: 4 }]);
    expect(log).toMatchObject({ ...TEST_IDS, commit: 4, last: { term: 1, index: 5 } });
    const changes = [...log.changes(log.entriesAfter(3))].map(({ index, data }) => {
      const request = decodeLoggedRequest(data);
      return [
        index,
        request.kind,
        decodeUtf8("data" in request ? request.data.subarray(2) : new Uint8Array(0)),
      ];
    });
    expect(changes).toEqual([
      [4, "put", "key 4"],
      [5, "put", "key 5"],
    ]);
  });

  it.each<[string, TestRecord[], string]>([
    ["entries that a new leader has replaced", [...entries(1, 1, 5), ...entries(2, 3, 3)], "1/1 1/2 2/3"],
    [
      "entries that a snapshot of the leader has replaced",
      [...entries(1, 1, 5), { snapshot: [3, 4] }, ...entries(3, 5, 6)],
      "3/5 3/6",
    ],
    [
      "nothing that its own snapshot covers",
      [...entries(1, 1, 3), { snapshot: [1, 2] }, ...entries(1, 4, 4)],
      "1/1 1/2 1/3 1/4",
    ],
  ])("leaves out %s", (_what, records, expected) => {
    const log = read(records);
    expect(ids(log, log.entriesAfter(4)[0]?.term === 3 ? 4 : 0)).toBe(expected);
  });

  it("ends before a record that a crash has torn", () => {
    const files = logFiles(entries(1, 1, 60));
    const { bytes } = files[0]!;
    // The disk has written the first sectors of a record, and not the last one.
    const end = bytes.findLastIndex((byte) => byte !== 0) + 1;
    const sector = end - (end % 512);
    expect(end - sector).toBeGreaterThan(0);
    bytes.fill(0, sector);
    const log = new EtcdLog(readable(files));
    expect(log.last!.index).toBeGreaterThan(30);
    expect(log.last!.index).toBeLessThan(60);
  });

  it("ends before a record behind which the file ends", () => {
    const [file] = logFiles(entries(1, 1, 3));
    const end = file!.bytes.findLastIndex((byte) => byte !== 0) + 1;
    const cut = { ...file!, bytes: file!.bytes.subarray(0, end - 2) };
    expect(ids(new EtcdLog(readable([cut])))).toBe("1/1 1/2");
  });

  type Files = ReturnType<typeof logFiles>;
  it.each<[string, (files: Files) => Files, RegExp]>([
    ["a changed byte", (files) => flip(files, 2, 100), /checksum of a record is wrong|malformed/],
    ["a changed byte at its end", (files) => flip(files, 2, -1), /checksum of a record is wrong|malformed/],
    ["a missing file", ([first, , third]) => [first!, third!], /file before it is missing/],
    [
      "a file of another log",
      ([first, second]) => [first!, { ...logFiles([], entries(1, 4, 9))[1]!, name: second!.name }],
      /does not continue/,
    ],
    [
      "a torn record before its last file",
      ([first, second]) => [{ ...first!, bytes: first!.bytes.subarray(0, 150) }, second!],
      /ends in a record/,
    ],
    ["no file", () => [], /no log/],
  ])("is refused with %s", (_what, corrupt, expected) => {
    const files = corrupt(logFiles(entries(1, 1, 6), entries(1, 7, 12), entries(1, 13, 18)));
    const read = (): EtcdLog => new EtcdLog(readable(files));
    expect(read).toThrow(CorruptLogError);
    expect(read).toThrow(expected);
  });

  it("is refused if entries are missing behind the state", () => {
    const log = read([{ snapshot: [1, 4] }, ...entries(1, 5, 6)]);
    expect(ids(log, 4)).toBe("1/5 1/6");
    expect(() => log.entriesAfter(3)).toThrow(/entries 4 to 4 are missing/);
    expect(() => read([...entries(1, 1, 2), ...entries(1, 4, 4)])).toThrow(/entry 4 does not follow/);
  });
});

describe("a bookmark in a log", () => {
  const first = entries(1, 1, 3);
  const second = [...entries(1, 4, 8), { commit: 6 }];
  const request = { index: 8, margin: { entries: 1, bytes: 100 }, outlineAfter: 0 };
  const bookmark = JSON.parse(JSON.stringify(read(first, second).createBookmark(request))) as LogBookmark;

  it("lies before the commit, and lets reading go on without the files before it", () => {
    const files = logFiles(first, [...second, ...entries(2, 7, 9)], entries(2, 10, 10));
    files[0]!.bytes.fill(7);
    const log = new EtcdLog(readable(files), bookmark);
    expect(log).toMatchObject({ ...TEST_IDS, commit: 6 });
    expect(ids(log, 4)).toBe("1/5 1/6 2/7 2/8 2/9 2/10");
    expect([log.covers(4, 10), log.covers(3, 10), log.covers(4, 11)]).toEqual([true, false, false]);
    const whole = read(first, [...second, ...entries(2, 7, 9)], entries(2, 10, 10));
    expect([...log.changes(log.entriesAfter(4))]).toEqual([...whole.changes(whole.entriesAfter(4))]);
  });

  it.each<[string, TestRecord[][]]>([
    ["with another entry before it", [[...entries(1, 1, 2), { entry: [1, 3], put: "key X" }], second]],
    [
      "with another entry behind it",
      [first, [...entries(1, 4, 4), { entry: [1, 5], put: "key X" }, ...entries(1, 6, 8)]],
    ],
    ["that was set back", [first, entries(1, 4, 5)]],
    ["without its file", [first]],
  ])("is not found in a log %s", (_, files) => {
    expect(() => new EtcdLog(readable(logFiles(...files)), bookmark)).toThrow(CorruptLogError);
  });
});

function flip(files: ReturnType<typeof logFiles>, at: number, byte: number): ReturnType<typeof logFiles> {
  const { bytes } = files[at]!;
  const end = bytes.findLastIndex((value) => value !== 0);
  bytes[byte < 0 ? end : byte]! ^= 0x55;
  return files;
}
