import { lineageMarkOf } from "./lineage";
import { lineageOf } from "./record";

it("a record's lineage counts only for its own cluster", () => {
  const lineage = { clusterId: 8n, mark: 5, ancestors: [{ clusterId: 3n }] };
  expect([8n, 9n].map((id) => lineageOf({ hasBegun: true, lineage }, id))).toEqual([
    lineage,
    { clusterId: 9n, ancestors: [] },
  ]);
});

it("a mark depends on the directories, and not on their order", () => {
  const markOf = (...ids: string[]) => lineageMarkOf(new Map(ids.map((id, at) => [BigInt(at), id])));
  expect(markOf("a", "b")).toBe(markOf("b", "a"));
  expect(markOf("a", "b")).not.toBe(markOf("a", "c"));
});
