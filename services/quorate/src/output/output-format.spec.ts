import { renderInChunks, jsonLine, jsonLineChunks, table } from "./output-format";

const linesOf = (bytes: Uint8Array): string[] => Buffer.from(bytes).toString().split("\n");

describe("table", () => {
  it("aligns cells with several lines, wide characters and control characters", () => {
    const rows = [
      ["日本語", ["a", "bcdefg"], ""],
      ["e\u0301\x1b", [], "👍"],
    ];
    expect(linesOf(table(["KEY", "VALUE", ""], rows))).toEqual([
      "┌─────────┬────────┬────┐",
      "│ KEY     │ VALUE  │    │",
      "├─────────┼────────┼────┤",
      "│ 日本語  │ a      │    │",
      "│         │ bcdefg │    │",
      "│ e\u0301\\u001b │        │ 👍 │",
      "└─────────┴────────┴────┘",
      "",
    ]);
  });

  it("has no rule below its head without rows", () => {
    expect(linesOf(table(["ID"], []))).toEqual(["┌────┐", "│ ID │", "└────┘", ""]);
  });
});

describe("output in parts", () => {
  it.each([0, 1, 3000])("is the JSON line of the whole object, with %d items", (length) => {
    const items = Array.from({ length }, (_, at) => ({ id: BigInt(at), text: "\u2028".repeat(9) }));
    const parts = jsonLineChunks({ plan: "p\u2028" }, "keys", items, (item) => item);
    expect(linesOf(Buffer.concat([...parts]))).toEqual(linesOf(jsonLine({ plan: "p\u2028", keys: items })));
  });

  it("renders only the items of the next part", () => {
    const render = jest.fn((size: number) => new Uint8Array(size));
    const parts = renderInChunks([40_000, 40_000, 7], render);
    expect([parts.next().value?.length, render.mock.calls.length]).toEqual([80_000, 2]);
    expect([...parts].map(({ length }) => length)).toEqual([7]);
  });
});
