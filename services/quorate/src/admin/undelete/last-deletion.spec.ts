import { between, KeyValue, prefix, QuorateError, type DeletedKey, type DeletedKeys } from "@quorate/client";
import { findLastDeletion } from "./last-deletion";
import { renderUndoPlan } from "./undo-output";

function keyValue(key: string): KeyValue {
  const revisions = { createRevision: 2, modRevision: 3, version: 2, lease: 0n };
  return new KeyValue({ ...revisions, key: Buffer.from(key), value: Buffer.from(`of ${key}`) });
}

/** By the key and the revision of the read. All others are compacted. */
const READABLE = ["j/1@39", "j/2@39", "x@29"];
async function get(key: Buffer, { revision }: { readonly revision: number }): Promise<KeyValue> {
  if (READABLE.includes(`${key.toString()}@${revision}`)) return keyValue(key.toString());
  throw new QuorateError("OUT_OF_RANGE", "compacted", "definite");
}

const deletedKey = (name: string, revision: number): DeletedKey => ({
  key: Buffer.from(name),
  revision,
  previous: undefined,
});
const DELETED: DeletedKeys = {
  keys: [deletedKey("j/1", 40), deletedKey("j/2", 40), deletedKey("j/9", 40), deletedKey("x", 30)],
  lastRevision: 40,
  compactRevision: 0,
  more: false,
};

async function read(deleted: Partial<DeletedKeys>, after?: number, client: object = { get }) {
  const past = await findLastDeletion(prefix(""), after, {
    range: async () => ({ header: { revision: 40 } }),
    deletedKeys: () => ({ ...DELETED, ...deleted }),
    ...client,
  } as never);
  const keyValues: KeyValue[] = [];
  for await (const page of past.pages) keyValues.push(...page.keyValues);
  return { ...past, keyValues, names: keyValues.map(({ keyText }) => keyText) };
}

describe("the last deletion", () => {
  it("has earlier ones only if it is told, and says what it lacks", async () => {
    expect(await read({})).toMatchObject({
      names: ["j/1", "j/2"],
      warnings: ["Others were deleted earlier, the last one at revision 30. --rev 29 adds it."],
      gaps: ["1 key can't come back, because the values were compacted. A backup may have them."],
    });
    expect(await read({}, 29)).toMatchObject({ names: ["j/1", "j/2", "x"], warnings: [] });
    expect((await read({ more: true, compactRevision: 7 }, 5)).gaps.slice(0, 2)).toEqual([
      "More keys were deleted than one call can bring back. Repeat it with a longer prefix for the rest.",
      "The deletions between the revisions 5 and 7 are compacted.",
    ]);
  });

  it("has no keys if they are back, and is an error if there was none", async () => {
    expect(await read({ keys: DELETED.keys.slice(3) })).toMatchObject({ names: [], gaps: [] });
    await expect(read({}, 40)).rejects.toThrow("No such key was deleted after revision 40.");
    await expect(read({ keys: [], lastRevision: 0, compactRevision: 7 })).rejects.toThrow(
      "What was deleted up to revision 7 is unknown: the history was compacted.",
    );
  });

  it("is searched for from the newest revisions back, and not before a given one", async () => {
    const searchesFor = async (lastRevision: number, given?: number): Promise<number[]> => {
      const searches: number[] = [];
      const deletedKeys = (_: unknown, { after }: { readonly after: number }): DeletedKeys => {
        searches.push(after);
        return { ...DELETED, keys: [], lastRevision: lastRevision > after ? lastRevision : 0 };
      };
      await read({}, given, { deletedKeys, range: async () => ({ header: { revision: 100_000 } }) });
      return searches;
    };
    expect([await searchesFor(99_500), await searchesFor(40), await searchesFor(40, 30)]).toEqual([
      [99_000],
      [99_000, 84_000, 0],
      [30],
    ]);
  });

  it.each([
    ["as a list if they lay together", 301, 0],
    ["one by one if they were scattered", 601, 300],
  ])("reads the values of many keys %s", async (_how, count, gets) => {
    const names = Array.from({ length: 301 }, (_, at) => `k${100 + at}`);
    const client = {
      get: jest.fn(async (key: Buffer) => keyValue(key.toString())),
      range: async () => ({ count, header: { revision: 40 } }),
      pages: jest.fn(() => [{ keyValues: names.map(keyValue) }]),
    };
    const gone = names.filter((name) => name !== "k200");
    const { keyValues } = await read({ keys: gone.map((name) => deletedKey(name, 40)) }, 0, client);
    expect(keyValues.map(({ text }) => text)).toEqual(gone.map((name) => `of ${name}`));
    expect(client.get).toHaveBeenCalledTimes(gets);
    expect(client.pages.mock.calls).toMatchObject(
      gets > 0 ? [] : [[between("k100", "k400\0"), { revision: 39 }]],
    );
  });

  it("is shown with the revision of each key's deletion, and with the values for scripts", async () => {
    const { keyValues, deletions } = await read({});
    const steps = keyValues.map((past) => ({ action: "create" as const, past, live: undefined }));
    const shown = (format: "simple" | "json" | "fields"): string =>
      Buffer.concat([
        ...renderUndoPlan({ pastRevision: 39, steps, hazards: [] }, { format, name: undefined, deletions }),
      ]).toString();
    expect(shown("simple")).toBe("40 j/1\n40 j/2\n");
    expect(JSON.parse(shown("json"))).toMatchObject({
      deleted: [{ revision: 40, prev_kv: { key: "ai8x", value: btoa("of j/1") } }, { revision: 40 }],
    });
    expect(shown("fields")).toContain('"DeletedRevision" : 40\n"PrevKey" : "j/1"\n');
  });
});
