import { roleOfLearnerFlag } from "@quorate/quorum";
import type { MemberId } from "../routing/leader-view";
import { clusterWideAlarms, type AlarmStatus } from "./cluster-alarms";

const WITNESS = { witnessObjects: ["file:///witness#1"] };
const JOINT = { joint: { incoming: [1n, 2n, 3n], outgoing: [1n, 4n, 5n] } };

describe("clusterWideAlarms", () => {
  // There are six members. The first ones vote. The others are learners, as spares and standbys are.
  it.each<[string, string, number, number[], Partial<AlarmStatus>]>([
    ["ignores", "the learner of a single voter", 1, [6], {}],
    ["ignores", "all learners and one of three voters", 3, [3, 4, 5, 6], {}],
    ["ignores", "a learner and one of two voters with a witness", 2, [2, 6], WITNESS],
    ["ignores", "a removed member", 3, [7], { removedWithAlarm: [7n] }],
    ["ignores", "one voter of each set in a joint configuration", 5, [2, 4], JOINT],
    ["reports", "most voters of the outgoing set", 5, [4, 5], JOINT],
    ["reports", "one of two voters, however many learners are sound", 2, [2], {}],
    ["reports", "both voters with a witness", 2, [1, 2], WITNESS],
    ["reports", "an unknown member", 3, [7], {}],
  ])("%s the corruption of %s", (verdict, _whom, voters, corrupt, more) => {
    const members = [1n, 2n, 3n, 4n, 5n, 6n].map((id) => ({
      id: id as MemberId,
      role: roleOfLearnerFlag(id > voters),
    }));
    const alarms = corrupt.map((id) => ({ type: "corrupt", memberId: BigInt(id) }) as const);
    expect(clusterWideAlarms({ members, alarms, ...more })).toEqual(verdict === "reports" ? alarms : []);
  });
});
