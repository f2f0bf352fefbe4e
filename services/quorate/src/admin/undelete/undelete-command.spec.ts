import {
  between,
  KeyValue,
  QuorateError,
  type DeletedKey,
  type DeletedKeys,
  type QuorateClient,
} from "@quorate/client";
import { choose as chooseWith, type ChosenKeys } from "./chosen-keys";
import { adviceFor, renderDeleted, resultText } from "./undelete-command";
import { ValueSpool } from "./value-spool";

/** By the key and the revision of the read. All others are compacted. */
const VALUES: Readonly<Record<string, string>> = { "j/1@39": "a", "j/2@39": "b", "x@29": "c" };
const get: QuorateClient["get"] = async (key, options) => {
  const value = VALUES[`${Buffer.from(key).toString()}@${options?.revision}`];
  if (value === undefined) throw new QuorateError("OUT_OF_RANGE", "compacted", "definite");
  return new KeyValue({
    ...{ key: Buffer.from(key), value: Buffer.from(value) },
    ...{ createRevision: 2, modRevision: 3, version: 2, lease: 0n },
  });
};
const choose = (keys: DeletedKeys, after?: number): Promise<ChosenKeys> =>
  chooseWith(keys, after, { get } as never, new ValueSpool());

const deletedKey = (name: string, revision: number): DeletedKey => ({
  key: Buffer.from(name),
  revision,
  previous: undefined,
});
const deleted: DeletedKeys = {
  keys: [deletedKey("j/2", 40), deletedKey("j/1", 40), deletedKey("j/9", 40), deletedKey("x", 30)],
  lastRevision: 40,
  compactRevision: 0,
  more: false,
};
const namesOf = (keys: readonly DeletedKey[]): string[] => keys.map(({ key }) => Buffer.from(key).toString());

describe("quorate undelete", () => {
  it("chooses the last deletion, and earlier ones only if it is told", async () => {
    expect(await choose(deleted)).toMatchObject({ lost: 1, earlier: 30 });
    expect(namesOf((await choose(deleted)).keys)).toEqual(["j/1", "j/2"]);
    expect(namesOf((await choose(deleted, 29)).keys)).toEqual(["j/1", "j/2", "x"]);
    expect((await choose(deleted, 29)).earlier).toBeUndefined();
    expect(await choose({ ...deleted, keys: [] })).toEqual({ keys: [], lost: 0, earlier: undefined });
  });

  it.each([
    ["as a list if they lay together", 301, 0],
    ["one by one if they were scattered", 601, 300],
  ])("reads the values of many keys %s", async (_how, count, gets) => {
    const names = Array.from({ length: 301 }, (_, at) => `k${100 + at}`);
    const valueOf = (name: string): KeyValue =>
      new KeyValue({
        ...{ key: Buffer.from(name), value: Buffer.from(`of ${name}`) },
        ...{ createRevision: 2, modRevision: 3, version: 2, lease: 0n },
      });
    const client = {
      get: jest.fn(async (key: Uint8Array) => valueOf(key.toString())),
      range: async () => ({ count }),
      pages: jest.fn(() => [{ keyValues: names.map(valueOf) }]),
    };
    const gone = names.filter((name) => name !== "k200");
    const all = { ...deleted, keys: gone.map((name) => deletedKey(name, 40)) };
    const { keys } = await chooseWith(all, 0, client as unknown as QuorateClient, new ValueSpool());
    expect(keys.map(({ previous }) => previous.text)).toEqual(gone.map((name) => `of ${name}`));
    expect(client.get).toHaveBeenCalledTimes(gets);
    expect(client.pages.mock.calls).toMatchObject(
      gets > 0 ? [] : [[between("k100", "k400\0"), { revision: 39 }]],
    );
  });

  it("chooses nothing if the keys of the last deletion are back", async () => {
    expect(await choose({ ...deleted, keys: deleted.keys.slice(3) })).toEqual({
      keys: [],
      lost: 0,
      earlier: 30,
    });
  });

  it("shows the keys with the revision of their deletion, and their values for scripts", async () => {
    const { keys } = await choose(deleted);
    const shown = (format: "simple" | "json" | "fields"): string =>
      Buffer.concat([...renderDeleted(keys, format)]).toString();
    expect(shown("simple")).toBe("40 j/1\n40 j/2\n");
    expect(JSON.parse(shown("json"))).toMatchObject({
      deleted: [{ revision: 40, prev_kv: { key: "ai8x", value: "YQ==" } }, { revision: 40 }],
    });
    expect(shown("fields")).toContain('"DeletedRevision" : 40\n"PrevKey" : "j/1"\n');
  });

  it("says what it would do, has done, and can't do", async () => {
    expect(adviceFor(deleted, await choose(deleted))).toEqual([
      "1 key can't come back, because the values were compacted. A backup may have them.",
      "Others were deleted earlier, the last one at revision 30. --rev 29 adds it.",
    ]);
    expect(resultText(2, undefined)).toBe("2 keys can come back. Add --yes to write them.");
    expect(resultText(3, 3)).toBe("3 keys came back.");
    expect(resultText(0, undefined)).toBe("No deleted key can come back.");
    const nothing = { keys: [], lastRevision: 0, compactRevision: 7, more: true };
    expect(adviceFor(nothing, await choose(nothing))).toEqual([
      "More keys were deleted than one call can bring back. Repeat it with a longer prefix for the rest.",
      "What was deleted up to revision 7 is unknown: the history was compacted.",
    ]);
  });
});
