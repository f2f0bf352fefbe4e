import { adviceOn, needsLook } from "./error-advice";

describe("the advice on errors of the cluster", () => {
  it.each([
    ["etcdserver: mvcc: required revision has been compacted", /^That history is deleted/],
    ["etcdserver: member not found", /member list` shows the ids/],
    ["etcdserver: can only promote a learner member which is in sync with leader", /try again/],
    ["etcdserver: can only promote a learner member", /votes already/],
    ["etcdserver: mvcc: database space exceeded", /compact REVISION/],
  ])("on %s", (message, advice) => {
    expect(adviceOn({ message })).toMatch(advice);
  });

  it("needs a look at the cluster after a timeout", () => {
    const previousLeader = "etcdserver: request timed out, possibly due to previous leader failure";
    expect(needsLook({ code: "UNAVAILABLE", message: previousLeader })).toBe(true);
    expect(needsLook({ code: "NOT_FOUND", message: "etcdserver: member not found" })).toBe(false);
  });
});
