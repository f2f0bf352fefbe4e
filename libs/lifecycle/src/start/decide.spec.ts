import { FOLLOWER_INTENT } from "../../testing/recovered-cluster";
import { advised, CORRUPTION, next, RAFT_NODE, RUN, says } from "../../testing/starting-member";
import { afterRecovery } from "../recovery";

it.each([
  ["half-restored", /a restore into it was interrupted/],
  ["half-taken-over", /a takeover into dir did not finish/],
] as const)("no member starts in a directory that is %s", (contents, text) => {
  expect(advised({}, { contents })).toMatchObject({
    kind: "refuse",
    reason: { kind: contents },
    ...says(text),
  });
});

describe("a member with data", () => {
  it("opens them, whatever the flags of a new cluster say", () => {
    expect(next({ whenEmpty: "added", mustJoin: true })).toMatchObject({ kind: "run", data: "open" });
  });

  it("finishes an order before it looks at them", () => {
    expect(next({}, { unfinished: "recovery-by-restore", corruption: CORRUPTION })).toEqual({
      kind: "finish",
      work: "recovery-by-restore",
    });
  });

  it("warns as a raft-node that has followed a failover, and still has --force-new-cluster", () => {
    expect(
      advised({ ...RAFT_NODE, forceNewCluster: true }, { record: afterRecovery(RUN, FOLLOWER_INTENT) }),
    ).toMatchObject({
      data: "open",
      warnings: [{ kind: "force-ignored", because: "recovered" }],
      texts: [expect.stringMatching(/no effect.*Remove it/)],
    });
  });
});
