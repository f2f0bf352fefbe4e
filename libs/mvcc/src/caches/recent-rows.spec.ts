import { textOf } from "@quorate/base";
import { RecentRows } from "./recent-rows";
import { RowCache } from "./row-cache";
import { MvccFixture } from "../../testing/mvcc-fixture";
import { bytes } from "../../testing/requests";

describe("RecentRows", () => {
  it("asks the engine once for a row, and never for a written one", () => {
    const store = new MvccFixture();
    const batch = store.store.batch();
    for (const name of ["read", "written"]) batch.put("latest", bytes(name), bytes("old"));
    batch.put("history", bytes("read"), bytes("other column"));
    batch.write({ sync: false });
    const cache = new RowCache(1 << 20);
    cache.set("written", bytes("new"));
    const rows = new RecentRows(store, cache);
    const found = (["read", "read", "written", "missing"] as const).map((name) =>
      rows.get("latest", bytes(name)),
    );
    expect(found.map((row) => row && textOf(row))).toEqual(["old", "old", "new", undefined]);
    expect(store.lookups).toEqual([
      ["latest", 1],
      ["latest", 1],
    ]);
    expect(textOf(rows.get("history", bytes("read"))!)).toBe("other column");
  });
});
