import { goQuoted } from "./go-quote";

describe("goQuoted", () => {
  // The expected texts are those of `etcdctl get -w fields`.
  it.each<[string | readonly number[], string]>([
    ["plain text", '"plain text"'],
    ['"a\\b"', String.raw`"\"a\\b\""`],
    ["\x00\x01\x07\b\t\n\v\f\r\x1b\x7f", String.raw`"\x00\x01\a\b\t\n\v\f\r\x1b\x7f"`],
    ["é€😀", '"é€😀"'],
    ["\u00a0\u200b\u2028\ue000\u{e0001}", String.raw`"\u00a0\u200b\u2028\ue000\U000e0001"`],
    [[0x61, 0xff, 0xc3, 0x28, 0xed, 0xa0, 0x80], String.raw`"a\xff\xc3(\xed\xa0\x80"`],
    ["", '""'],
  ])("quotes %j", (text, quoted) => {
    expect(goQuoted(typeof text === "string" ? text : Uint8Array.from(text))).toBe(quoted);
  });
});
