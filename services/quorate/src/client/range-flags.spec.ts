import { between, everyKey, exactly, operation, prefix, startingAt } from "@quorate/client";
import { deletedRange, keyRange, rangeOptions, type DeleteFlags } from "./range-flags";

describe("keyRange", () => {
  it("selects one key, a prefix or all keys", () => {
    expect(keyRange("a", {})).toEqual(exactly("a"));
    expect(keyRange("a", { prefix: true })).toEqual(prefix("a"));
    expect(keyRange("", { prefix: true })).toEqual(everyKey());
  });

  it.each([{ prefix: true }, { fromKey: true }])(
    "gives etcdctl a range that it may delete for '' with %j",
    (flags) => {
      expect(operation.deleteRange(keyRange("", flags))).toEqual(operation.deleteRange(everyKey()));
    },
  );

  it("refuses contradicting flags and the empty key", () => {
    expect(() => keyRange("a", { prefix: true, rangeEnd: "b" })).toThrow(/exclude one another/);
    expect(() => keyRange("", {})).toThrow(/The key is empty/);
  });
});

describe("deletedRange", () => {
  type Words = [key: string | undefined, flags: DeleteFlags, end?: string];
  const own = (...[key, flags, end]: Words): unknown => deletedRange(key, flags, end, "quorate");

  it.each<[Words, unknown]>([
    [["a", {}], exactly("a")],
    [["a/", { exact: true }], exactly("a/")],
    [["a/", { prefix: true }], prefix("a/")],
    [["a", { fromKey: true }], startingAt("a")],
    [["a", { range: true }, "b"], between("a", "b")],
    [["a", { rangeEnd: "b" }], between("a", "b")],
    [[undefined, { all: true }], everyKey()],
  ])("deletes what %j names", (words, range) => {
    expect(own(...words)).toEqual(range);
  });

  it.each<[Words, string]>([
    [["a", {}, "b"], "add --range"],
    [["", { prefix: true }], "--all"],
    [["", { fromKey: true }], "--all"],
    [["", { range: true }, "b"], "--all"],
    [[undefined, { prefix: true }], "The key is missing"],
    [["a", { range: true }, ""], "--from-key"],
    [["a", { rangeEnd: "" }], "--from-key"],
    [["a", { range: true }], "needs the end"],
    [["a", { all: true }], "takes no key"],
    [[undefined, { all: true, prefix: true }], "takes no key"],
    [["jobs/", {}], "--prefix jobs/."],
    [["jobs/*", {}], "--prefix jobs/."],
    [["a", { exact: true, prefix: true }], "--exact means one key"],
  ])("refuses %j", (words, advice) => {
    expect(() => own(...words)).toThrow(advice);
  });

  it("follows etcdctl under its name", () => {
    expect(deletedRange("a", {}, "b", "etcdctl")).toEqual(between("a", "b"));
    expect(deletedRange("", { prefix: true }, undefined, "etcdctl")).toEqual(everyKey());
    expect(deletedRange("a/", {}, "", "etcdctl")).toEqual(exactly("a/"));
  });
});

describe("rangeOptions", () => {
  it("takes etcdctl's zeros for no limit and the newest revision", () => {
    expect(rangeOptions({ limit: "0", rev: "0" }, "etcdctl")).toMatchObject({
      limit: undefined,
      revision: undefined,
    });
  });

  it("reads etcdctl's values in upper and lower case", () => {
    expect(
      rangeOptions({ sortBy: "modify", order: "DESCEND", limit: "3", rev: "9", consistency: "s" }),
    ).toMatchObject({
      sortBy: "mod",
      order: "descending",
      limit: 3,
      revision: 9,
      serializable: true,
    });
  });

  it.each([
    { sortBy: "size" },
    { order: "up" },
    { limit: "-1" },
    { limit: "0" },
    { rev: "-1" },
    { rev: "x" },
    { consistency: "q" },
    { keysOnly: true, countOnly: true },
  ])("refuses %p", (flags) => {
    expect(() => rangeOptions(flags)).toThrow();
  });
});
