import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { bytesToHex, utf8 } from "@quorate/base";
import { parseKeyText, keyText } from "@quorate/inspection";
import * as fc from "fast-check";
import { KEY_BYTES_MAX, formatAuditedKey } from "./key-text";

describe("the text of a key", () => {
  it.each([
    ["jobs/7", utf8("jobs/7")],
    ["a b", utf8("a b")],
    ["Straße/日本", utf8("Straße/日本")],
    ["100%25", utf8("100%")],
    ["line%0aend", utf8("line\nend")],
    ["%00%ff%c3", Uint8Array.of(0, 255, 0xc3)],
    ["%e2%80%ae", utf8("\u202e")],
    ["😀~%7f", utf8("😀~\x7f")],
    ["%c1%81%e0%83%a9", Uint8Array.of(0xc1, 0x81, 0xe0, 0x83, 0xa9)], // "Aé" in forms that are too long
    ["%ed%a0%80%f4%90%80%80", Uint8Array.of(0xed, 0xa0, 0x80, 0xf4, 0x90, 0x80, 0x80)], // a surrogate, and beyond Unicode
  ])("is %s", (text, key) => {
    expect(keyText(key)).toBe(text);
  });

  it("can be read back, whatever the bytes are", async () => {
    const bytes = fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.string({ unit: "binary" }).map(utf8));
    await fc.assert(
      fc.property(bytes, (key) => {
        expect(bytesToHex(parseKeyText(keyText(key)))).toBe(bytesToHex(key));
      }),
    );
  });

  it("may have capital digits, and a percent sign that stands for itself", () => {
    expect(bytesToHex(parseKeyText("%FF%g0%%41%4"))).toBe(`ff${bytesToHex(utf8("%g0%A%4"))}`);
  });

  it("is written and read for a million zero bytes in a heap that has no room for an object for each", () => {
    const built = join(__dirname, "../../../../../libs/inspection/dist/key-text");
    const program = `
      const { parseKeyText, keyText } = require(${JSON.stringify(built)});
      const text = keyText(new Uint8Array(1_000_000));
      process.stdout.write([text.length, parseKeyText(text).length].join());`;
    const { stdout } = spawnSync(process.execPath, ["--max-old-space-size=24", "-e", program], {
      encoding: "utf8",
    });
    expect(stdout).toBe("3000000,1000000");
  });

  it("is cut after 1 KiB, with the length and the hash of the whole key", () => {
    const key = new Uint8Array(KEY_BYTES_MAX + 1).fill(0x61);
    expect(formatAuditedKey(key.subarray(1))).toEqual({ text: "a".repeat(KEY_BYTES_MAX) });
    expect(formatAuditedKey(key)).toEqual({
      text: "a".repeat(KEY_BYTES_MAX),
      truncated: { bytes: 1025, sha256: "4a82297889eb505cf6b5cbdf69977afab4632d6557539782f657bd7dc78091a5" },
    });
  });
});
