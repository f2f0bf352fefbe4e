import { utf8 } from "@quorate/base";
import { auditedKey } from "./described-operations";
import { isSelected, selectKey, selectPrefix } from "./key-selection";

const LONG = "a".repeat(2000);
const range = (key: string, rangeEnd?: string): ReturnType<typeof auditedKey> =>
  auditedKey("delete", { key: utf8(key), rangeEnd: rangeEnd === undefined ? undefined : utf8(rangeEnd) });

describe("a selection of keys", () => {
  it.each([
    [true, "b", range("b")],
    [false, "b", range("b0")],
    [true, "b", range("a", "c")],
    [false, "b", range("a", "b")],
    [true, "b", range("a", "\0")],
    [false, "b", range("c", "\0")],
    [true, "é%", range("é%")],
    [true, LONG, range(LONG)],
    [false, `${LONG}b`, range(LONG)],
    [true, LONG, range("a", "b")],
    [true, `${LONG}b`, range(LONG, `${LONG}z`)],
  ])("finds: %s, for the key %.5s", (expected, key, audited) => {
    expect(isSelected(audited, selectKey(utf8(key)))).toBe(expected);
  });

  it.each([
    [true, "b/", range("b/1")],
    [false, "b/", range("b")],
    [true, "b/", range("b/5", "b/6")],
    [true, "b/", range("a", "c")],
    [false, "b/", range("b0", "c")],
    [true, "", range("x")],
    [true, "a", range(LONG)],
  ])("finds: %s, for the prefix %s", (expected, prefix, audited) => {
    expect(isSelected(audited, selectPrefix(utf8(prefix)))).toBe(expected);
  });

  it("has no end after the last byte", () => {
    const last = Uint8Array.of(255, 255);
    expect(
      isSelected(
        auditedKey("put", { key: Uint8Array.of(255, 255, 9), rangeEnd: undefined }),
        selectPrefix(last),
      ),
    ).toBe(true);
    expect(
      isSelected(
        auditedKey("put", { key: Uint8Array.of(255, 254), rangeEnd: undefined }),
        selectPrefix(last),
      ),
    ).toBe(false);
  });
});
