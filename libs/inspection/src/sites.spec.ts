import { sampleState } from "../testing/sample-machine";
import type { MachineFacts, MemberOverview } from "./overview";
import { linkProblem, assessQuorum } from "./quorum-status";
import { groupBySite, siteText } from "./sites";

function member(id: string, site?: string, machine: Partial<MachineFacts> = {}): MemberOverview {
  return {
    id,
    name: `m${id}`,
    clientUrls: [],
    peerUrls: [],
    role: "follower",
    site,
    state: sampleState(machine),
  };
}

const survived = (members: MemberOverview[]): string[] =>
  groupBySite(members).flatMap(({ name, isLossSurvived }) => (isLossSurvived ? name : []));

describe("the sites of a cluster", () => {
  it("are none without --site", () => {
    expect(groupBySite([member("1"), member("2")])).toEqual([]);
  });

  it("say whose loss is survived, and how far apart they are", () => {
    const members = [
      member("1", "west", { roundTripsMs: { 2: 1, 3: 38 } }),
      member("2", "west", { roundTripsMs: { 1: 1, 3: 40 } }),
      member("3", "east"),
    ];
    expect(groupBySite(members).map(siteText)).toEqual([
      "m3; survives the loss of site east: yes",
      "m1, m2; survives the loss of site west: no; 40 ms to east",
    ]);
  });

  it("mark the members that are down, and show no lag for a dead standby", () => {
    const standby = {
      ...member("2", "east"),
      role: "learner",
      isStandby: true,
      lag: { seconds: 0, revisions: 0 },
    } as const;
    const textWith = (one: MemberOverview): string => siteText(groupBySite([member("1", "west"), one])[0]!);
    expect(textWith(standby)).toMatch(/^m2; standby, 0 s and 0 revisions behind;/);
    expect(textWith({ ...standby, state: undefined })).toMatch(/^m2 \(down\); standby, lag unknown;/);
  });

  it("count neither a voter that is down nor a learner", () => {
    const [a, b, c] = [member("1", "a"), member("2", "b"), member("3", "c")];
    expect(survived([a, b, c])).toEqual(["a", "b", "c"]);
    expect(survived([a, b, { ...c, state: undefined }, { ...member("4", "d"), role: "learner" }])).toEqual([
      "c",
      "d",
    ]);
  });
});

describe("two members that can't reach each other", () => {
  const [a, c] = [member("1", "a", { unreached: ["2"] }), member("3", "c")];

  it("are no majority, and are named", () => {
    const members = [a, member("2", "b", { unreached: ["1"] }), c];
    expect(assessQuorum(members)).toMatchObject({ up: 3, margin: 0, state: "warning" });
    expect(survived(members)).toEqual(["a", "b"]);
    expect(linkProblem(members)?.text).toMatch(/each other: m1 and m2$/);
  });

  it("are one if only one of them says so, as just after a start", () => {
    const members = [a, member("2", "b"), c];
    expect(assessQuorum(members).margin).toBe(1);
    expect(linkProblem(members)).toBeUndefined();
  });
});
