import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  encodeHeader,
  encodeKey,
  encodeLease,
  encodeTrailer,
  encodeUsers,
  type ExportedUsers,
} from "../export/export-format";
import { ExportedContents, isExport } from "./exported-contents";
import { InputFile } from "./input-file";

const folder = mkdtempSync(join(tmpdir(), "quorate-export-"));
afterAll(() => rmSync(folder, { recursive: true }));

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

function read(text: string | Uint8Array, checkHash = true): { source: ExportedContents; keys: unknown[] } {
  const path = join(folder, "export.jsonl");
  writeFileSync(path, text);
  using file = new InputFile(path);
  expect(isExport(file)).toBe(true);
  const source = new ExportedContents(file, { checkHash });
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
          encodeLease({ id: -1n, grantedTtl: 90, remainingTtl: 3 }),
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
      { id: -1n, ttlSeconds: 90 },
      { id: 7n, ttlSeconds: 60 },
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

  it("returns users and roles, which earlier versions refuse", () => {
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
    const header = encodeHeader({ cluster: 1n, revision: 2, time: "" }, true);
    expect(header).toContain('"version":2');
    const text = header + encodeUsers(users) + keyLine("a");
    const sha256 = createHash("sha256").update(text).digest("hex");
    const { source, keys } = read(text + encodeTrailer({ keys: 1, leases: 0, sha256 }));
    expect(source.users).toEqual(users);
    expect(keys).toEqual([["a", "v", 0n]]);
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
      if (at < whole.length - 1) expect(() => read(whole.subarray(0, at + 1))).toThrow();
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

  it("accepts an edited file with --skip-hash-check", () => {
    const changed = exportOf([keyLine("a"), keyLine("b")]).replace(keyLine("b"), "");
    expect(() => read(changed)).toThrow("--skip-hash-check");
    expect(read(changed, false).keys).toEqual([["a", "v", 0n]]);
  });

  it("refuses a file of a newer version", () => {
    expect(() => read(exportOf([]).replace('"version":1', '"version":3'))).toThrow("made by a newer version");
  });
});
