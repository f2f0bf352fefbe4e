import {
  CORRUPTION,
  createStartInput,
  IDENTITY,
  LINEAGE,
  retiredDirectory,
  USED_RECORD,
} from "../../testing/starting-member";
import type { DiskState } from "../inputs";
import type { Step } from "../step";
import { checkStep } from "./check-step";

const run = (changes: object = {}) => ({
  kind: "run",
  identity: IDENTITY,
  lineage: LINEAGE,
  data: "open",
  ...changes,
});

describe("a step", () => {
  it.each<[string, Partial<DiskState>, object]>([
    ["corrupt data", { corruption: CORRUPTION }, run()],
    ["lineage of its own", {}, run({ lineage: { clusterId: 2n } })],
    ["created exactly", {}, run({ data: "create" })],
    ["created exactly", { contents: "log-lost" }, run()],
    ["retired data", retiredDirectory("removed"), run()],
    // A member never forgets that it may have voted.
    ["its tables", {}, { kind: "write", record: { ...USED_RECORD, membership: { state: "blank" } } }],
    ["its tables", {}, { kind: "refuse", record: { ...USED_RECORD, membership: { state: "blank" } } }],
    ["would admit", {}, { kind: "quarantine", part: "data" }],
    ["recovered cluster", {}, { kind: "quarantine", part: "member" }],
    ["recovered cluster", retiredDirectory("replaced"), { kind: "quarantine", part: "member" }],
  ])("is stopped if it breaks the rule about %s", (rule, directory, step) => {
    expect(() => checkStep(createStartInput({}, directory), step as Step)).toThrow(rule);
  });
});
