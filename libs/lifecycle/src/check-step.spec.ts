import { checkStep } from "./check-step";
import type { Facts } from "./facts";
import type { Step } from "./step";

const factsOf = (folder: object) =>
  ({ heard: {}, folder: { contents: "member", record: { hasBegun: true }, ...folder } }) as Facts;
const run = (changes: object = {}) => ({
  kind: "run",
  identity: { clusterId: 1n },
  lineage: { clusterId: 1n },
  data: "open",
  ...changes,
});

describe("a step", () => {
  it.each<[string, object, object]>([
    ["damaged data", { fence: {} }, run()],
    ["lineage of its own", {}, run({ lineage: { clusterId: 2n } })],
    ["created exactly", {}, run({ data: "create" })],
    ["created exactly", { contents: "log-lost" }, run()],
    ["retired data", { record: { retirement: { clusterId: 1n } } }, run()],
    ["may have voted", {}, { kind: "write", record: { hasBegun: false } }],
    ["would admit", {}, { kind: "set-aside", part: "data" }],
    ["recovered cluster", {}, { kind: "set-aside", part: "member" }],
    [
      "recovered cluster",
      { record: { retirement: { cause: "replaced" } } },
      { kind: "set-aside", part: "member" },
    ],
  ])("is stopped if it breaks the rule about %s", (rule, folder, step) => {
    expect(() => checkStep(factsOf(folder), step as Step)).toThrow(rule);
  });
});
