import { hexOf, utf8 } from "@quorate/base";
import { MemoryKeyValueStore } from "@quorate/storage";
import { LongScan } from "./long-scan";
import { RowCache } from "./row-cache";
import type { MvccColumn, RowIterator } from "../model/view";

const KEYS = 2500;
const nameAt = (at: number): string => `k${String(at).padStart(4, "0")}`;

/** Reads to the end, and after each `every` rows seeks `jump` keys further, which may be back. */
function rowsOf(rows: RowIterator, every: number, jump: number): string {
  const found: string[] = [];
  for (let row = rows.next(); row !== undefined; row = rows.next()) {
    found.push(`${hexOf(row.key)}=${hexOf(row.value)}`);
    const at = Number(Buffer.from(row.key.subarray(1)).toString());
    if (found.length % every === 0) rows.seek(utf8(nameAt(at + jump)));
  }
  rows[Symbol.dispose]();
  return found.join();
}

describe("LongScan", () => {
  it.each([
    ["all", 1],
    ["few", 7],
  ])("returns the rows of an ordinary scan if %s are cached", (_what, cachedEvery) => {
    const view = new MemoryKeyValueStore<MvccColumn>(["latest", "history", "event"]);
    const cache = new RowCache(1 << 20);
    const batch = view.batch();
    for (let at = 0; at < KEYS; at += 1) {
      batch.put("latest", utf8(nameAt(at)), utf8(`row ${at}`));
      if (at % cachedEvery === 0 && at !== 500) cache.set(nameAt(at), utf8(`row ${at}`));
    }
    batch.write({ sync: false });
    const from = utf8(nameAt(3));
    for (const to of [undefined, utf8(nameAt(115)), utf8(nameAt(2400))])
      for (const options of [{}, { keysOnly: true }])
        for (const [every, jump] of [
          [KEYS, 0],
          [112, 400],
          [50, 20],
          [150, -30],
        ] as const)
          expect(rowsOf(new LongScan({ from, to, options }, { view, cache }), every, jump)).toBe(
            rowsOf(view.scan("latest", from, to, options), every, jump),
          );
  });
});
