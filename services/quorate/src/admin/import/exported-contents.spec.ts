import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import {
  encodeHeader,
  encodeKey,
  encodeLease,
  encodeQuota,
  encodeTrailer,
  encodeUsers,
  type ExportedUsers,
} from "../export/export-format";
import { openImportSource } from "./file-contents";
import type { ImportSource } from "./import-source";
import { InputFile } from "@quorate/etcd-data";

const directory = mkdtempSync(join(tmpdir(), "quorate-export-"));
afterAll(() => rmSync(directory, { recursive: true }));

const HEADER = encodeHeader({ cluster: 0xc1n, revision: 12, time: "2026-01-31T12:00:00.000Z" });

function keyLine(key: string | Uint8Array, value: string | Uint8Array = "v", lease = 0n): string {
  const [name, content] = [key, value].map((part) => new Uint8Array(Buffer.from(part)));
  return encodeKey({ key: name!, value: content!, createRevision: 2, modRevision: 5, version: 3, lease });
}

/** Returns a complete export with these lines. */
function exportOf(lines: readonly string[], leases = 0): string {
  const body = [HEADER, ...lines].join("");
  const sha256 = createHash("sha256").update(body).digest("hex");
  return body + encodeTrailer({ keys: lines.length - leases, leases, sha256 });
}

function read(text: string | Uint8Array, checkHash = true): { source: ImportSource; keys: unknown[] } {
  const path = join(directory, "export.jsonl");
  writeFileSync(path, text);
  using file = new InputFile(path);
  const source = openImportSource(file, { checkHash });
  const keys = [...source.keys()].map(({ key, value, lease }) => [
    Buffer.from(key).toString("latin1"),
    Buffer.from(value).toString("latin1"),
    lease,
  ]);
  return { source, keys };
}

describe("ExportedContents", () => {
  it("returns keys and values with any bytes, and their leases", () => {
    const { source, keys } = read(
      exportOf(
        [
          keyLine(Uint8Array.of(0, 0xff), Uint8Array.of(0xfe)),
          encodeLease({ id: -1n, grantedTtl: 90, remainingTtl: 21 }),
          encodeLease({ id: 7n, grantedTtl: 0, remainingTtl: 0 }),
          keyLine("a", "ü\n\u0000", -1n),
          keyLine("b", "", 7n),
        ],
        2,
      ),
    );
    expect(keys).toEqual([
      ["\u0000ÿ", "þ", 0n],
      ["a", "Ã¼\n\u0000", -1n],
      ["b", "", 7n],
    ]);
    expect(source).toMatchObject({ revision: 12, keyCount: 3, users: undefined });
    // A lease that ended during the export gets a short TTL, so that its keys end too.
    expect(source.leases).toEqual([
      { id: -1n, ttlSeconds: 21 },
      { id: 7n, ttlSeconds: 5 },
    ]);
  });

  it("reads an export of format 2 that build 4edbb2b1 wrote", () => {
    const { source, keys } = read(readFileSync(join(__dirname, "testdata/format-2.jsonl")));
    expect(keys).toEqual([["large", "b".repeat(3000), 0n]]);
    const passwordHash = expect.stringMatching(/^\$2b\$04\$/) as string;
    expect(source.users).toEqual({
      authentication: true,
      users: [
        { name: "ann", roles: [], passwordHash },
        { name: "root", roles: ["root"], passwordHash },
      ],
      roles: [],
    });
  });

  it("returns users and roles", () => {
    const users: ExportedUsers = {
      authentication: true,
      users: [
        { name: "ann", passwordHash: "hash", roles: ["r"] },
        { name: "certificate", roles: [] },
      ],
      roles: [
        { name: "r", permissions: [{ access: "read", start: Uint8Array.of(0xff), end: Uint8Array.of(0) }] },
      ],
    };
    const text = HEADER + encodeUsers(users) + keyLine("a");
    const sha256 = createHash("sha256").update(text).digest("hex");
    const { source, keys } = read(text + encodeTrailer({ keys: 1, leases: 0, sha256 }));
    expect(source.users).toEqual(users);
    expect(keys).toEqual([["a", "v", 0n]]);
  });

  it("returns quotas", () => {
    const quotas = [
      { quota: { prefix: Uint8Array.of(0xff) }, limits: { bytes: 2 ** 50, keys: 1 } },
      { quota: { user: "ann" }, limits: { leases: 2 } },
    ];
    const text = HEADER + quotas.map(encodeQuota).join("") + keyLine("a");
    const sha256 = createHash("sha256").update(text).digest("hex");
    const { source, keys } = read(text + encodeTrailer({ keys: 1, leases: 0, sha256 }));
    expect([source.quotas, keys]).toEqual([quotas, [["a", "v", 0n]]]);
  });

  it("reads a line that is longer than one read from the file", () => {
    const value = "x".repeat(3_000_000);
    expect(read(exportOf([keyLine("a", value), keyLine("b")])).keys).toEqual([
      ["a", value, 0n],
      ["b", "v", 0n],
    ]);
  });

  it("refuses a file if any byte is missing or changed", () => {
    const whole = Buffer.from(exportOf([keyLine("a"), keyLine("b", Uint8Array.of(0xff))]));
    for (let at = 0; at < whole.length; at += 1) {
      const changed = Buffer.from(whole);
      changed[at]! ^= 1;
      if (at > 0) expect(() => read(changed)).toThrow();
      if (at < whole.length - 2) expect(() => read(whole.subarray(0, at + 1))).toThrow();
    }
    expect(() => read(Buffer.concat([whole, whole]))).toThrow("something follows the last line");
  });

  it.each([
    ["keys that are there twice", [keyLine("a"), keyLine("a")], "at line 3: keys are not in order"],
    ["a lease that is missing", [keyLine("a", "v", 9n)], "at line 2: its lease is missing"],
    ["a line that is not a key", ['{"value":"v"}\n'], "at line 2: createRevision"],
    ["a line that is not JSON", ["keys\n"], "at line 2: Unexpected token"],
  ])("refuses %s", (_, lines, reason) => {
    expect(() => read(exportOf(lines))).toThrow(reason);
  });

  it.each<[string, (text: string) => string | Uint8Array]>([
    ["a byte order mark", (text) => `\ufeff${text}`],
    ["CRLF", (text) => text.replaceAll("\n", "\r\n")],
    ["CR", (text) => text.replaceAll("\n", "\r")],
    ["no last newline", (text) => text.trimEnd()],
    ["blank lines", (text) => `\n${text} \n\n`],
    ["UTF-16", (text) => Buffer.from(`\ufeff${text}`, "utf16le")],
  ])("reads a file with %s, and still checks its hash", (_, saved) => {
    const text = exportOf([keyLine("a", "\ufeffé\r\n"), keyLine("b")]);
    expect(read(saved(text)).keys).toEqual(read(text).keys);
    expect(() => read(saved(text.replace('"v"', '"w"')))).toThrow("was changed");
  });

  it("refuses an export without its header, and one that ends within a line", () => {
    const text = exportOf([keyLine("a")]);
    expect(() => read(text.replace(HEADER, ""))).toThrow("at line 2");
    expect(() => read(text.slice(0, -5))).toThrow("is cut short");
  });

  it("accepts an edited file with --skip-hash-check", () => {
    const changed = exportOf([keyLine("a"), keyLine("b")]).replace(keyLine("b"), "");
    expect(() => read(changed)).toThrow("--skip-hash-check");
    expect(read(changed, false).keys).toEqual([["a", "v", 0n]]);
  });

  it.each([1, 2])("reads a file of version %d", (version) => {
    const text = HEADER.replace('"version":3', `"version":${version}`) + keyLine("a");
    const sha256 = createHash("sha256").update(text).digest("hex");
    expect(read(text + encodeTrailer({ keys: 1, leases: 0, sha256 })).keys).toEqual([["a", "v", 0n]]);
  });

  it("refuses a file of a newer version", () => {
    expect(() => read(exportOf([]).replace('"version":3', '"version":4'))).toThrow("made by a newer version");
  });
});

describe("a typed file", () => {
  const A = '{"key": "a", "value": "1"}\n';

  it("has keys in any order", () => {
    const { source, keys } = read(
      `\ufeff { "value": "", "key": "z" }\r\n\r\n${A}{"key":"b","valueBase64":"/w=="}`,
    );
    expect(keys).toEqual([
      ["z", "", 0n],
      ["a", "1", 0n],
      ["b", "ÿ", 0n],
    ]);
    expect(source.keyCount).toBe(3);
  });

  it.each([
    [A + A, "line 2: its key is also on line 1"],
    ['{"key": "a", "value": 1}', "line 1: value must be text in quotes"],
    ['{"key": "a"}', "and one value"],
    ['{"key": "a", "value": "1", "ttl": 5}', "ttl"],
    ['{"key": "a", "value": "\\ud800"}', "half of a character"],
    [Buffer.from('{"key": "a", "value": "café"}', "latin1"), "save it as UTF-8"],
  ])("is refused: %s", (text, reason) => {
    expect(() => read(text)).toThrow(reason);
  });
});

describe("a file of another kind", () => {
  it.each([
    ["empty", ""],
    ["a gzip archive", gzipSync(exportOf([]))],
    ["a part of a Quorate backup", "QRTBACKUP\x01"],
    ["the output of `get -w json`", '{"header":{"revision":2},"kvs":[]}'],
    ["JSON that is spread", '{\n  "key": "a"\n}'],
    ["text, but not lines of JSON", "a: 1\n"],
    ["binary data", Buffer.alloc(8192 + 32, 1)],
  ])("is named as %s", (kind, content) => {
    for (const checkHash of [true, false]) expect(() => read(content, checkHash)).toThrow(`it is ${kind}`);
  });
});
