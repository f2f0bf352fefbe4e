import { changedPrefixes } from "./changed-prefixes";

describe("changedPrefixes", () => {
  it("covers thousands of keys with a few prefixes, and leaves out the keys between them", () => {
    const keys = ["/a", ...Array.from({ length: 5000 }, (_none, at) => `/old/${at}`), "/z/a/long/key"];
    const prefixes = changedPrefixes(keys);
    const isCovered = (key: string): boolean => prefixes.some((prefix) => key.startsWith(prefix));
    expect(prefixes.length).toBeLessThanOrEqual(256);
    expect(keys.filter((key) => !isCovered(key))).toEqual([]);
    expect(["/b", "/old/x", "/quiet"].filter(isCovered)).toEqual([]);
  });
});
