import {
  KeyValue,
  everyKey,
  QuorateError,
  type KeyRange,
  type RangeOptions,
  type RangeResult,
} from "@quorate/client";
import { compareBytes } from "@quorate/base";
import { keyPages } from "./key-pages";

/** A fake client, whose responses have a maximum size. */
class Store {
  readonly asked: { readonly limit: number; readonly revision: number }[] = [];
  revision = 9;
  compacted = 0;

  constructor(
    private readonly sizes: readonly number[],
    private readonly responseBytesMax: number,
  ) {}

  range = (range: KeyRange, { limit = 0, revision = 0 }: RangeOptions = {}): Promise<RangeResult> => {
    this.asked.push({ limit, revision });
    if (revision !== 0 && revision < this.compacted)
      return Promise.reject(
        new QuorateError("OUT_OF_RANGE", "mvcc: required revision has been compacted", "definite", {
          failure: "compacted",
        }),
      );
    const all = this.sizes
      .map((size, at) => {
        const key = Buffer.from(`k${String(at).padStart(4, "0")}`);
        const value = new Uint8Array(size);
        return new KeyValue({ key, value, createRevision: 2, modRevision: 2, version: 1, lease: 0n });
      })
      .filter(({ key }) => compareBytes(key, range.start) >= 0);
    const keyValues = all.slice(0, limit);
    if (keyValues.reduce((sum, { value }) => sum + value.length, 0) > this.responseBytesMax)
      return Promise.reject(new QuorateError("RESOURCE_EXHAUSTED", "the answer is too large", "definite"));
    const header = { clusterId: 1n, memberId: 2n, revision: this.revision, term: 3 };
    const more = keyValues.length < all.length;
    return Promise.resolve({ header, revision: this.revision, keyValues, count: all.length, more });
  };
}

async function read(store: Store): Promise<{ sizes: number[]; revisions: Set<number> }> {
  const sizes: number[] = [];
  const revisions = new Set<number>();
  for await (const { keyValues, revision } of keyPages(store, everyKey(), 0)) {
    sizes.push(...keyValues.map(({ value }) => value.length));
    revisions.add(revision);
    store.revision += 1; // another client writes
  }
  return { sizes, revisions };
}

describe("keyPages", () => {
  it("reads every key once, all at the revision of the first page", async () => {
    const store = new Store(Array<number>(2500).fill(10), 1e6);
    const { sizes, revisions } = await read(store);
    expect(sizes).toHaveLength(2500);
    expect([...revisions]).toEqual([9]);
    expect(store.asked.slice(1).every(({ revision }) => revision === 9)).toBe(true);
    expect(store.asked.length).toBeLessThan(6);
  });

  it("asks for fewer keys if values are large", async () => {
    const sizes = [
      ...Array<number>(100).fill(100_000),
      ...Array<number>(200).fill(0),
      ...Array<number>(300).fill(100_000),
    ];
    const store = new Store(sizes, 4e6);
    expect((await read(store)).sizes).toEqual(sizes);
    expect(store.asked.map(({ limit }) => limit)).toEqual(expect.arrayContaining([20, 1000, 125, 16]));
  });

  it("reports that the revision was compacted during the export", async () => {
    const store = new Store(Array<number>(100).fill(1), 1e6);
    const pages = keyPages(store, everyKey(), 0);
    await pages.next();
    store.compacted = 50;
    await expect(pages.next()).rejects.toThrow("Revision 9 has been compacted");
  });
});
