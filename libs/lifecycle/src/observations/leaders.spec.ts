import { LEADER } from "../../testing/starting-member";
import { noLeaderText } from "../advice";
import { findLeader, type NoLeader } from "./leaders";

describe("the leader to ask", () => {
  it("is that of the latest term", () => {
    const later = { ...LEADER, sender: 3n, leader: 3n, term: 4 };
    expect(findLeader([LEADER, later], undefined)).toEqual({ kind: "leader", notice: later });
    expect(findLeader([later, LEADER], undefined)).toEqual({ kind: "leader", notice: later });
  });

  it("is missing if two clusters have one", () => {
    const other = { ...LEADER, name: "m3", lineage: { clusterId: 9n, ancestors: [] } };
    expect(findLeader([LEADER, other], undefined)).toEqual({ kind: "two-leaders", names: ["m2", "m3"] });
  });

  it("is missing among followers, which the reason names", () => {
    const followers = ["m4", "m3"].map((name) => ({ ...LEADER, name, sender: 9n }));
    const [some, none] = [findLeader(followers, undefined), findLeader([], undefined)];
    expect(some).toEqual({ kind: "no-leader", reachable: ["m3", "m4"] });
    expect(noLeaderText(some as NoLeader)).toMatch(/Only m3, m4 can be heard/);
    expect(none).toEqual({ kind: "no-leader", reachable: [] });
    expect(noLeaderText(none as NoLeader)).toMatch(/No member with data answers/);
  });
});
