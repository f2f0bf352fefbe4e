import type { Usage } from "@quorate/inspection";
import { UsageGrowth } from "./usage-growth";

const MINUTE = 60_000;

function usage(prefix: string, sizes: Record<string, number>, next?: string): Usage {
  const entries = Object.entries(sizes).map(([name, bytes]) => ({
    name,
    bytes,
    keys: 1,
    isPrefix: name.endsWith("/"),
  }));
  const bytes = entries.reduce((sum, entry) => sum + entry.bytes, 0);
  return { revision: 1, total: { name: prefix, isPrefix: true, keys: entries.length, bytes }, entries, next };
}

describe("UsageGrowth", () => {
  it.each([
    ["known and new parts", undefined, usage("", { "a/": 4, "b/": 7 }), [1, -6, 7]],
    ["parts that an incomplete list lacks", "a0", usage("", { "a/": 4, "b/": 7 }), [1, -6, undefined]],
    ["parts of a new prefix", undefined, usage("b/", { "b/c/": 7 }), [7, 7]],
    ["parts of a known prefix", undefined, usage("a/", { "a/c/": 15 }), [5, undefined]],
    ["a prefix without a slash", undefined, usage("a", { "a/": 15 }), [undefined, 5]],
  ])("tells only what it knows of %s", (_what, next, now, expected) => {
    const growth = new UsageGrowth();
    growth.record(usage("", { "a/": 10 }, next), 0);
    const { total, entries } = growth.withGrowth(now, MINUTE);
    expect([total, ...entries].map((entry) => entry.growth?.bytes)).toEqual(expected);
  });

  it("looks back an hour at most", () => {
    const growth = new UsageGrowth();
    for (let minute = 0; minute < 125; minute += 1) growth.record(usage("", { a: minute }), minute * MINUTE);
    expect(growth.withGrowth(usage("", { a: 125 }), 125 * MINUTE).total.growth).toEqual({
      keys: 0,
      bytes: 55,
      seconds: 55 * 60,
    });
  });
});
