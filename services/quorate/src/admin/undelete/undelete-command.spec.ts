import { KeyValue, type DeletedKey, type DeletedKeys } from "@quorate/client";
import { adviceFor, choose, renderDeleted, resultText } from "./undelete-command";

const deletedKey = (name: string, revision: number, value?: string): DeletedKey => ({
  key: Buffer.from(name),
  revision,
  previous:
    value === undefined
      ? undefined
      : new KeyValue({
          ...{ key: Buffer.from(name), value: Buffer.from(value) },
          ...{ createRevision: 2, modRevision: 3, version: 2, lease: 0n },
        }),
});
const deleted: DeletedKeys = {
  keys: [
    deletedKey("j/2", 40, "b"),
    deletedKey("j/1", 40, "a"),
    deletedKey("j/9", 40),
    deletedKey("x", 30, "c"),
  ],
  lastRevision: 40,
  compactRevision: 0,
  more: false,
};
const namesOf = (keys: readonly DeletedKey[]): string[] => keys.map(({ key }) => Buffer.from(key).toString());

describe("quorate undelete", () => {
  it("chooses the last deletion, and earlier ones only if it is told", () => {
    expect(choose(deleted)).toMatchObject({ lost: 1, earlier: 30 });
    expect(namesOf(choose(deleted).keys)).toEqual(["j/1", "j/2"]);
    expect(namesOf(choose(deleted, 29).keys)).toEqual(["j/1", "j/2", "x"]);
    expect(choose(deleted, 29).earlier).toBeUndefined();
    expect(choose({ ...deleted, keys: [] })).toEqual({ keys: [], lost: 0, earlier: undefined });
  });

  it("chooses nothing if the keys of the last deletion are back", () => {
    expect(choose({ ...deleted, keys: deleted.keys.slice(3) })).toEqual({ keys: [], lost: 0, earlier: 30 });
  });

  it("shows the keys with the revision of their deletion, and their values for scripts", () => {
    const shown = (format: "simple" | "json" | "fields"): string =>
      Buffer.from(renderDeleted(choose(deleted).keys, format)).toString();
    expect(shown("simple")).toBe("40 j/1\n40 j/2\n");
    expect(JSON.parse(shown("json"))).toMatchObject({
      deleted: [{ revision: 40, prev_kv: { key: "ai8x", value: "YQ==" } }, { revision: 40 }],
    });
    expect(shown("fields")).toContain('"DeletedRevision" : 40\n"PrevKey" : "j/1"\n');
  });

  it("says what it would do, has done, and can't do", () => {
    expect(adviceFor(deleted, choose(deleted))).toEqual([
      "1 key can't come back, because the values were compacted. A backup may have them.",
      "Others were deleted earlier, the last one at revision 30. --rev 29 adds it.",
    ]);
    expect(resultText(2, undefined)).toBe("2 keys can come back. Add --yes to write them.");
    expect(resultText(3, 3)).toBe("3 keys came back.");
    expect(resultText(0, undefined)).toBe("No deleted key can come back.");
    const nothing = { keys: [], lastRevision: 0, compactRevision: 7, more: true };
    expect(adviceFor(nothing, choose(nothing))).toEqual([
      "More keys were deleted than one call can bring back. Repeat it with a longer prefix for the rest.",
      "What was deleted up to revision 7 is unknown: the history was compacted.",
    ]);
  });
});
