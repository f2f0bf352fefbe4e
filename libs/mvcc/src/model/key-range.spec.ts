import { utf8 } from "@quorate/base";
import { isEmptyRange, isSingleKey, rangeContains } from "./key-range";

const zero = Uint8Array.of(0);
const none = new Uint8Array(0);

describe("a key range", () => {
  it.each([
    ["without an end contains the key", "b", undefined, "b", true],
    ["without an end contains no other key", "b", undefined, "ba", false],
    ["contains its start", "b", utf8("d"), "b", true],
    ["does not contain its end", "b", utf8("d"), "d", false],
    ["contains keys that begin with its start", "b", utf8("d"), "bzz", true],
    ["with the end \\0 contains every later key", "b", zero, "zzz", true],
    ["with the end \\0 contains no earlier key", "b", zero, "a", false],
    ["with an empty end contains every later key", "b", none, "zzz", true],
    ["that ends before it starts is empty", "d", utf8("b"), "c", false],
  ])("%s", (_rule, key, rangeEnd, candidate, contains) => {
    expect(rangeContains({ key: utf8(key), rangeEnd }, utf8(candidate))).toBe(contains);
  });

  it("is empty if its end is not after its start", () => {
    expect(isEmptyRange({ key: utf8("b"), rangeEnd: utf8("b") })).toBe(true);
    expect(isEmptyRange({ key: utf8("b"), rangeEnd: utf8("a") })).toBe(true);
    expect(isEmptyRange({ key: utf8("b"), rangeEnd: utf8("ba") })).toBe(false);
    expect(isEmptyRange({ key: utf8("b"), rangeEnd: zero })).toBe(false);
    expect(isEmptyRange({ key: utf8("b"), rangeEnd: undefined })).toBe(false);
  });

  it("is a single key only without an end", () => {
    expect(isSingleKey({ key: utf8("b"), rangeEnd: undefined })).toBe(true);
    expect(isSingleKey({ key: utf8("b"), rangeEnd: none })).toBe(false);
  });
});
