import { LEADER } from "../testing/starting-member";
import { leaderAmong } from "./leaders";

describe("the leader to ask", () => {
  it("is that of the latest term", () => {
    const later = { ...LEADER, sender: 3n, leader: 3n, term: 4 };
    expect([leaderAmong([LEADER, later], undefined), leaderAmong([later, LEADER], undefined)]).toEqual([
      later,
      later,
    ]);
  });

  it("is missing if two clusters have one", () => {
    const other = { ...LEADER, lineage: { clusterId: 9n, ancestors: [] } };
    expect(leaderAmong([LEADER, other], undefined)).toHaveProperty("hasTwo", true);
  });

  it("is missing among followers, which the reason names", () => {
    const followers = ["m4", "m3"].map((name) => ({ ...LEADER, name, sender: 9n }));
    expect(leaderAmong(followers, undefined)).toHaveProperty(
      "why",
      expect.stringMatching(/Only m3, m4 can be heard/),
    );
    expect(leaderAmong([], undefined)).toHaveProperty(
      "why",
      expect.stringMatching(/No member with data answers/),
    );
  });
});
