import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { BackupKey, isPrivateFileMode } from "./backup-key";
import { KeyFileError } from "./errors";

const root = mkdtempSync(join(tmpdir(), "quorate-key-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

function file(name: string, content: string | Uint8Array, mode = 0o600): string {
  writeFileSync(join(root, name), content, { mode });
  return join(root, name);
}

describe("isPrivate", () => {
  it.each([
    [0o600, 10001, true],
    [0o400, 10001, true],
    [0o640, 10001, false],
    [0o604, 10001, false],
    [0o440, 0, true],
    [0o640, 0, true],
    [0o660, 0, false],
    [0o444, 0, false],
  ])("mode %o, owned by %d, for user 10001: %s", (mode, owner, expected) => {
    expect(isPrivateFileMode(mode, { owner, user: 10001 })).toBe(expected);
  });

  it("refuses a file with group access if root reads it", () => {
    expect(isPrivateFileMode(0o640, { owner: 0, user: 0 })).toBe(false);
  });
});

describe("a key file", () => {
  it("holds 32 bytes, raw or in hexadecimal", async () => {
    const bytes = Buffer.alloc(32, 0xab);
    const raw = await BackupKey.fromFile(file("raw", bytes));
    const text = await BackupKey.fromFile(file("text", `${bytes.toString("hex")}\n`));
    expect(text.id).toBe(raw.id);
    expect(text.derive("a")).toEqual(raw.derive("a"));
    expect(text.derive("a")).not.toEqual(raw.derive("b"));
  });

  it.each(["utf8", "utf16le"] as const)("may be saved in %s with a byte order mark", async (encoding) => {
    const key = await BackupKey.fromFile(
      file(encoding, Buffer.from(`\ufeff${"ab".repeat(32)}\r\n`, encoding)),
    );
    expect(key.id).toBe(new BackupKey(Buffer.alloc(32, 0xab)).id);
  });

  it.each([
    ["lines", "NEW\nOLD\n"],
    ["CRLF and a byte order mark", "\ufeffNEW\r\nOLD"],
    ["blank lines and comments", "# since May\n\n  NEW \n\nOLD\t# until May\n#" + "ef".repeat(32)],
  ])("may have former keys after the first, with %s", async (name, text) => {
    const content = text.replace("NEW", "ab".repeat(32)).replace("OLD", "CD".repeat(32));
    const key = await BackupKey.fromFile(file(name, content));
    const [first, former] = [0xab, 0xcd].map((fill) => new BackupKey(Buffer.alloc(32, fill)));
    expect([key.id, key.ids]).toEqual([first!.id, [first!.id, former!.id]]);
    expect(key.findById(former!.id)!.derive("a")).toEqual(former!.derive("a"));
  });

  it.each<[string, string, number, RegExp]>([
    ["mistyped", `# new\n${"ab".repeat(31)}\n${"cd".repeat(32)}\n`, 0o600, /its line 2 is neither a key/],
    ["only a comment", "# nothing\n", 0o600, /neither 32 bytes nor/],
    ["open", "ab".repeat(32), 0o644, /others may read it \(mode 644\)/],
    ["short", "abab", 0o600, /neither 32 bytes nor/],
    ["PEM", "-----BEGIN PRIVATE KEY-----", 0o600, /is a certificate or key in PEM/],
    ["large", "ab".repeat(40_000), 0o600, /too large/],
  ])("is refused if it is %s", async (name, content, mode, why) => {
    await expect(BackupKey.fromFile(file(name, content, mode))).rejects.toThrow(why);
  });

  it("is refused if it is a directory", async () => {
    await expect(BackupKey.fromFile(root)).rejects.toThrow(/it is a directory/);
  });

  it("is refused if it is missing", async () => {
    await expect(BackupKey.fromFile(join(root, "missing"))).rejects.toThrow(KeyFileError);
  });
});
