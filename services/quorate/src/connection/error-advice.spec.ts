import { QuorateError } from "@quorate/client";
import { adviceOn, needsDiagnosis } from "./error-advice";

describe("the advice on errors of the cluster", () => {
  it.each([
    ["etcdserver: mvcc: required revision has been compacted", /^That history is deleted/],
    ["etcdserver: member not found", /member list` shows the ids/],
    ["etcdserver: can only promote a learner member which is in sync with leader", /try again/],
    ["etcdserver: can only promote a learner member", /votes already/],
    ["etcdserver: mvcc: database space exceeded", /compact REVISION/],
  ])("on %s", (message, advice) => {
    expect(adviceOn(new Error(message))).toMatch(advice);
  });

  it("follows the name of the failure, also through an error that wraps it", () => {
    const cause = new QuorateError("NOT_FOUND", "reworded", "definite", { failure: "member-not-found" });
    expect(adviceOn(new Error("Cannot remove it", { cause }))).toMatch(/shows the ids/);
  });

  it("is not given for a text that quotes another error", () => {
    expect(adviceOn(new Error('Cannot read "etcdserver: member not found"'))).toBeUndefined();
  });

  it("needs a look at the cluster after a timeout", () => {
    expect(needsDiagnosis({ code: "UNAVAILABLE", failure: "timeout" })).toBe(true);
    expect(needsDiagnosis({ code: "NOT_FOUND", failure: "member-not-found" })).toBe(false);
    expect(needsDiagnosis({ code: "DEADLINE_EXCEEDED", failure: "answers-lost" })).toBe(false);
  });
});
