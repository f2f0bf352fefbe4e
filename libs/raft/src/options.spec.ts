import { LoneMember, member } from "../testing/lone-member";
import { checkOptions, RAFT_DEFAULTS, type RaftOptions } from "./options";

const checking = (options: Partial<RaftOptions>) => () =>
  checkOptions({ ...RAFT_DEFAULTS, memberId: member(1), ...options });

describe("the options of the core", () => {
  it.each<[string, Partial<RaftOptions>]>([
    ["never 0", { memberId: member(0) }],
    ["at least 2 ticks", { electionTimeoutTicks: 1 }],
    ["at least a tick apart", { heartbeatTicks: 0.5 }],
    ["beats within the election timeout", { heartbeatTicks: 10 }],
    ["fits into the in-flight window", { appendBytesMax: 2, inflightBytesMax: 1 }],
  ])("are refused if they break the rule: %s", (rule, options) => {
    expect(checking(options)).toThrow(rule);
  });

  it("may be at their bounds", () => {
    expect(checking({ electionTimeoutTicks: 2, appendBytesMax: 1, inflightBytesMax: 1 })).not.toThrow();
  });

  it("are checked when a core starts", () => {
    expect(() => new LoneMember({ applyBytesMax: 0 })).toThrow("every limit is positive");
  });
});
