import { roleOfLearnerFlag } from "@quorate/quorum";
import { reportForAwaitedVoter } from "./admission";
import type { MemberReport } from "./facts";

/** `members` has a letter for each member: "s" is the one that asks, "t" has never run either, and a capital is a learner. */
function report(from: string, members: string, appliedIndex = 5): MemberReport {
  const idOf = (name: string) => BigInt(name.toLowerCase().charCodeAt(0));
  const listed = Array.from(members, (name) => ({
    id: idOf(name),
    peerUrls: [],
    clientUrls: "st".includes(name) ? [] : ["http://client:1"],
    role: roleOfLearnerFlag(name < "a"),
  }));
  return { clusterId: 1n, memberId: idOf(from), appliedIndex, members: listed };
}

const chosen = (reports: MemberReport[]) =>
  reportForAwaitedVoter(reports, ({ id }) => id === BigInt("s".charCodeAt(0)));

describe("a new voter without a confirmed list of members", () => {
  it.each([
    ["as", "a", true],
    ["abs", "a", true],
    ["abs", "ab", false],
    ["abcs", "ab", true],
    ["abcs", "a", false],
    ["abcds", "ab", true],
    ["abcds", "abc", false],
    ["abcst", "a", true],
    ["abcst", "at", true],
    ["abcdst", "a", false],
    ["aS", "a", false],
    ["abS", "a", false],
    ["abCs", "c", false],
    ["ab", "a", false],
    ["as", "s", false],
    ["as", "", false],
  ])("among %s, of which %s answer, starts: %s", (members, answering, starts) => {
    expect(chosen(Array.from(answering, (from) => report(from, members))) !== undefined).toBe(starts);
  });

  it("goes by the member that has applied most", () => {
    expect(chosen([report("a", "abc", 4), report("b", "abcs", 5)])?.appliedIndex).toBe(5);
    expect(chosen([report("a", "abc", 6), report("b", "abcs", 5)])).toBeUndefined();
  });
});
