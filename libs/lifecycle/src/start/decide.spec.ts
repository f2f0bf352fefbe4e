import { FOLLOWER_INTENT } from "../../testing/recovered-cluster";
import {
  nextStepWithAdvice,
  CORRUPTION,
  decideNext,
  RAFT_NODE,
  USED_RECORD,
  matchesText,
} from "../../testing/starting-member";
import { recordAfterRecovery } from "../recovery";

it.each([
  ["half-restored", /a restore into it was interrupted/],
  ["half-taken-over", /a takeover into dir did not finish/],
] as const)("no member starts in a directory that is %s", (contents, text) => {
  expect(nextStepWithAdvice({}, { contents })).toMatchObject({
    kind: "refuse",
    reason: { kind: contents },
    ...matchesText(text),
  });
});

describe("a member with data", () => {
  it("opens them, whatever the flags of a new cluster say", () => {
    expect(decideNext({ whenEmpty: "added", mustJoin: true })).toMatchObject({ kind: "run", data: "open" });
  });

  it("finishes an order before it looks at them", () => {
    expect(decideNext({}, { unfinished: "recovery-by-restore", corruption: CORRUPTION })).toEqual({
      kind: "finish",
      work: "recovery-by-restore",
    });
  });

  it("warns as a raft-node that has followed a failover, and still has --force-new-cluster", () => {
    expect(
      nextStepWithAdvice(
        { ...RAFT_NODE, forceNewCluster: true },
        { record: recordAfterRecovery(USED_RECORD, FOLLOWER_INTENT) },
      ),
    ).toMatchObject({
      data: "open",
      warnings: [{ kind: "force-ignored", because: "recovered" }],
      texts: [expect.stringMatching(/no effect.*Remove it/)],
    });
  });
});
