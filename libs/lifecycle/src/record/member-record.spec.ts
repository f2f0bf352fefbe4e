import { ACTIVE_RECORD, lineageOf } from "./member-record";

it("a record's lineage counts only for its own cluster", () => {
  const lineage = { clusterId: 8n, mark: 5, ancestors: [{ clusterId: 3n }] };
  expect([8n, 9n].map((id) => lineageOf({ ...ACTIVE_RECORD, lineage }, id))).toEqual([
    lineage,
    { clusterId: 9n, ancestors: [] },
  ]);
});
