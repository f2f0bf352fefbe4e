import * as fc from "fast-check";
import { printable } from "./printable";

describe("printable", () => {
  it.each([
    ["a\nb\r\tc", String.raw`a\nb\r\tc`],
    ["\x1b[31m\x00\x7f\x9b", String.raw`\u001b[31m\u0000\u007f\u009b`],
    ["\u202eright\u2028zero\u200b", String.raw`\u202eright\u2028zero\u200b`],
    ["\u{e0041}\ud800", String.raw`\udb40\udc41\ud800`],
  ])("escapes %j", (text, escaped) => {
    expect(printable(text)).toBe(escaped);
  });

  it("keeps the text of all languages", () => {
    const text = "Größe 鍵 می\u200cخواهم 👩\u200d💻 C:\\ 100%";
    expect(printable(text)).toBe(text);
  });

  it("keeps the meaning of JSON, and changes nothing the second time", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary" }), (text) => {
        expect(JSON.parse(printable(JSON.stringify(text)))).toBe(text);
        expect(printable(printable(text))).toBe(printable(text));
      }),
    );
  });
});
