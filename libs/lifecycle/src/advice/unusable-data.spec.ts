import type { Retired } from "../record";
import { retirementText } from "./unusable-data";

it.each<[Retired["state"], Retired["extraWrites"], RegExp]>([
  ["removed", undefined, /has removed its id/],
  ["rolled-back", undefined, /knows a later start/],
  ["diverged", undefined, /holds writes, which/],
  ["removed", { fromRevision: 3, toRevision: 4 }, /holds revisions 3 to 4/],
  ["rolled-back", { fromRevision: 3, toRevision: 4 }, /holds revisions 3 to 4/],
])("data that are retired as %s with %j say so", (state, extraWrites, text) => {
  expect(retirementText({ state, extraWrites })).toMatch(text);
});
