import { hexOf, utf8 } from "@quorate/base";
import { keyOfText, keyText } from "@quorate/inspection";
import * as fc from "fast-check";
import { KEY_BYTES_MAX, keyTextOf } from "./key-text";

describe("the text of a key", () => {
  it.each([
    ["jobs/7", utf8("jobs/7")],
    ["a b", utf8("a b")],
    ["Straße/日本", utf8("Straße/日本")],
    ["100%25", utf8("100%")],
    ["line%0aend", utf8("line\nend")],
    ["%00%ff%c3", Uint8Array.of(0, 255, 0xc3)],
    ["%e2%80%ae", utf8("\u202e")],
  ])("is %s", (text, key) => {
    expect(keyText(key)).toBe(text);
  });

  it("can be read back, whatever the bytes are", () => {
    const bytes = fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.string({ unit: "binary" }).map(utf8));
    fc.assert(
      fc.property(bytes, (key) => {
        expect(hexOf(keyOfText(keyText(key)))).toBe(hexOf(key));
      }),
    );
  });

  it("is cut after 1 KiB, with the length and the hash of the whole key", () => {
    const key = new Uint8Array(KEY_BYTES_MAX + 1).fill(0x61);
    expect(keyTextOf(key.subarray(1))).toEqual({ text: "a".repeat(KEY_BYTES_MAX) });
    expect(keyTextOf(key)).toEqual({
      text: "a".repeat(KEY_BYTES_MAX),
      cut: { bytes: 1025, sha256: "4a82297889eb505cf6b5cbdf69977afab4632d6557539782f657bd7dc78091a5" },
    });
  });
});
