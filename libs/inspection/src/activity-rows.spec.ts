import { mergeLoads, mapRankings, sumLoads, type Activity, type NamedLoad } from "./activity";
import { rankingTable } from "./activity-rows";
import { keyLabel, parseKeyText } from "./key-text";

const load = (name: string, requests: number, writes = 0, bytes = requests): NamedLoad => ({
  name,
  requests,
  writes,
  failedWrites: 0,
  bytes,
});
const readers = (count: number): NamedLoad[] =>
  Array.from({ length: count }, (_, at) => load(`reader ${at}`, 1000 - at));

function activityOf(loads: readonly NamedLoad[]): Activity {
  return {
    total: sumLoads(loads),
    rankings: mapRankings(() => mergeLoads(loads)),
    seconds: [],
    slow: [],
    slowed: [],
  };
}

describe("a ranking", () => {
  it("keeps a slow writer and a large reader among many faster readers", () => {
    const activity = activityOf([...readers(100), load("writer", 10, 10), load("lister", 10, 0, 1e9)]);
    expect(rankingTable(activity, "users", 1, "writes").rows[0]!.slice(0, 4)).toEqual([
      "writer",
      "100 %",
      "1",
      "1",
    ]);
    expect(rankingTable(activity, "users", 1, "bytes").rows[0]![0]).toBe("lister");
    expect(rankingTable(activity, "users", 1).rows.map(([name]) => name)).toEqual([
      "reader 0",
      "(at least 21 more)",
    ]);
  });

  it("adds up the rows that it leaves out", () => {
    const { rows } = rankingTable(
      activityOf([...readers(8), load("a", 10, 10), load("b", 20, 20)]),
      "users",
      8,
    );
    expect(rows.at(-1)!.slice(0, 4)).toEqual(["(2 more)", "0 %", "3", "3"]);
  });
});

describe("the label of a key", () => {
  it.each([
    ["a b", "a b"],
    ["a  b", "a%20%20b"],
    [" a ", "%20a%20"],
    ["a / b", "a%20/%20b"],
  ])("shows the spaces of %j, and spells the same key", (key, label) => {
    expect(keyLabel(key)).toBe(label);
    expect(parseKeyText(label)).toEqual(parseKeyText(key));
  });

  it("keeps both ends of a long key", () => {
    expect(keyLabel(`ab${"x".repeat(200)}yz`, 6)).toBe("abx…xyz");
  });
});
