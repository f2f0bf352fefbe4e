import type { MemberId } from "@quorate/raft";
import { changeMembership } from "./change-membership";
import { EMPTY_MEMBERSHIP, type ClusterMember, type Membership, type MembershipChange } from "./membership";
import { decodeMembership, encodeMembership } from "./membership-row";

const idOf = (id: number): MemberId => BigInt(id) as MemberId;
const memberOf = (id: number, peerUrl = `http://n${id}`): ClusterMember => ({
  id: idOf(id),
  name: `n${id}`,
  peerUrls: [peerUrl],
  clientUrls: [],
});
const add = (id: number, options: { learner?: boolean; url?: string } = {}): MembershipChange => ({
  kind: "add",
  member: memberOf(id, options.url),
  role: options.learner === true ? "learner" : "voter",
  learnersMax: 1,
});

let nextChange = 1n;

function apply(membership: Membership, ...changes: readonly MembershipChange[]): Membership {
  return changes.reduce((before, change) => {
    const result = changeMembership(before, { changeId: nextChange++, change });
    if (!result.ok) throw new Error(result.error.code);
    return result.membership;
  }, membership);
}

const three = apply(EMPTY_MEMBERSHIP, {
  kind: "found",
  clusterId: 0xcn,
  members: [memberOf(3), memberOf(1), memberOf(2)],
});

describe("a replicated membership", () => {
  it("begins with the members that the first leader names, ordered by id", () => {
    expect(three).toMatchObject({ isBootstrapped: true, clusterId: 0xcn, removed: [] });
    expect(three.members.map(({ id }) => id)).toEqual([1n, 2n, 3n]);
    expect(three.configuration).toEqual({ incoming: [1n, 2n, 3n], outgoing: [], learners: [] });
  });

  it("keeps an unfinished healing in its row", () => {
    const member = { ...memberOf(4), standing: "joining", replaces: idOf(3) } as const;
    const healing = apply(three, { kind: "admit", member, former: idOf(3), at: 5 });
    expect(healing.departures).toEqual([{ id: 3n, name: "n3", why: "lost", at: 5 }]);
    expect(decodeMembership(encodeMembership(healing))).toEqual(healing);
  });

  it("is founded only once", () => {
    const again = { kind: "found", clusterId: 0xdn, members: [memberOf(9)] } as const;
    expect(changeMembership(three, { changeId: 0n, change: again })).toEqual({ ok: true, membership: three });
  });

  it("adds a learner, promotes it, and removes a voter", () => {
    const four = apply(three, add(4, { learner: true }));
    expect(four.configuration.learners).toEqual([4n]);
    const promoted = apply(four, { kind: "promote", id: idOf(4) });
    expect(promoted.configuration).toEqual({ incoming: [1n, 2n, 3n, 4n], outgoing: [], learners: [] });
    const removed = apply(promoted, { kind: "remove", id: idOf(1) });
    expect(removed.members.map(({ id }) => id)).toEqual([2n, 3n, 4n]);
    expect(removed.removed).toEqual([1n]);
  });

  it("keeps a replaced voter until the joint configuration is left", () => {
    const joint = apply(three, { kind: "replace", id: idOf(3), by: memberOf(4) });
    expect(joint.configuration).toEqual({ incoming: [1n, 2n, 4n], outgoing: [1n, 2n, 3n], learners: [] });
    expect(joint.members.map(({ id }) => id)).toEqual([1n, 2n, 3n, 4n]);
    const left = apply(joint, { kind: "leave-joint" });
    expect(left.members.map(({ id }) => id)).toEqual([1n, 2n, 4n]);
    expect(left.removed).toEqual([3n]);
    expect(left.configuration).toEqual({ incoming: [1n, 2n, 4n], outgoing: [], learners: [] });
  });

  it("replaces a voter by a learner and keeps the learner's attributes", () => {
    const four = apply(three, add(4, { learner: true, url: "http://known" }));
    const left = apply(
      four,
      { kind: "replace", id: idOf(1), by: memberOf(4, "http://other") },
      { kind: "leave-joint" },
    );
    expect(left.members.at(-1)).toMatchObject({ id: 4n, peerUrls: ["http://known"] });
  });

  it("leaves a joint configuration once, also if two leaders request it", () => {
    expect(apply(three, { kind: "leave-joint" }).configuration).toEqual(three.configuration);
  });

  it("updates the attributes of a member but not its vote", () => {
    const updated = apply(
      three,
      { kind: "update", id: idOf(2), peerUrls: ["http://n2", "http://elsewhere"] },
      {
        kind: "publish",
        id: idOf(2),
        name: "second",
        clientUrls: ["http://clients"],
        clusterVersionMax: 2,
      },
    );
    expect(updated.members[1]).toEqual({
      id: 2n,
      name: "second",
      peerUrls: ["http://n2", "http://elsewhere"],
      clientUrls: ["http://clients"],
    });
    expect(updated.configuration).toEqual(three.configuration);
  });

  it("begins at the first cluster version, which only rises", () => {
    const raised = apply(three, { kind: "raise-version", version: 2 });
    expect([three.clusterVersion, raised.clusterVersion]).toEqual([1, 2]);
    expect(apply(raised, { kind: "raise-version", version: 1 }).clusterVersion).toBe(2);
  });

  it("refuses a version that this build can't apply", () => {
    const raise: MembershipChange = { kind: "raise-version", version: 2 };
    expect(() => changeMembership(three, { changeId: 0n, change: raise }, 1)).toThrow(
      expect.objectContaining({ code: "unsupported-version" }),
    );
  });

  it("keeps the published versions of members from cluster version 2 on", () => {
    const publish: MembershipChange = {
      kind: "publish",
      id: idOf(2),
      name: "n2",
      clientUrls: [],
      clusterVersionMax: 5,
    };
    expect(apply(three, publish).members[1]).not.toHaveProperty("clusterVersionMax");
    const raised = apply(three, { kind: "raise-version", version: 2 }, publish);
    expect(raised.members[1]).toHaveProperty("clusterVersionMax", 5);
  });

  it("ignores a repeated change", () => {
    const request = { changeId: 77n, change: add(4) };
    const first = changeMembership(three, request);
    expect(first.ok && changeMembership(first.membership, request)).toEqual(first);
  });

  it("starts again with one survivor and drops unfinished changes", () => {
    const half = apply(three, { kind: "replace", id: idOf(3), by: memberOf(4) });
    const left = apply(half, { kind: "refound", clusterId: 0xen, member: memberOf(2, "http://now") });
    expect(left).toMatchObject({
      isBootstrapped: true,
      clusterId: 0xen,
      removed: [1n, 3n, 4n],
      configuration: { incoming: [2n], outgoing: [], learners: [] },
    });
    // The stored attributes count, not those in the request.
    expect(left.members).toEqual([memberOf(2)]);
    expect(changeMembership(left, { changeId: 0n, change: add(3, { url: "http://new" }) })).toMatchObject({
      error: { code: "member-not-found" },
    });
  });

  it("starts again with a member that was removed or is unknown", () => {
    const removed = apply(three, { kind: "remove", id: idOf(2) });
    const refound = { kind: "refound", clusterId: 0xen, member: memberOf(2) } as const;
    expect(apply(removed, refound)).toMatchObject({ members: [memberOf(2)], removed: [1n, 3n] });
    expect(apply(EMPTY_MEMBERSHIP, refound)).toMatchObject({
      isBootstrapped: true,
      members: [memberOf(2)],
      removed: [],
    });
  });

  const withLearner = apply(three, add(4, { learner: true }));
  const withoutThird = apply(three, { kind: "remove", id: idOf(3) });
  const joint = apply(three, { kind: "replace", id: idOf(3), by: memberOf(4) });
  const one = apply(EMPTY_MEMBERSHIP, { kind: "found", clusterId: 1n, members: [memberOf(1)] });

  it.each<[string, Membership, MembershipChange, string]>([
    ["adds an existing member", three, add(2), "member-exists"],
    ["adds a removed member", withoutThird, add(3, { url: "http://new" }), "member-not-found"],
    ["adds a member with another member's peer URL", three, add(4, { url: "http://n1" }), "peer-urls-exist"],
    ["adds more learners than allowed", withLearner, add(5, { learner: true }), "too-many-learners"],
    ["promotes an unknown member", three, { kind: "promote", id: idOf(9) }, "member-not-found"],
    ["promotes a voter", three, { kind: "promote", id: idOf(1) }, "member-not-learner"],
    ["removes an unknown member", three, { kind: "remove", id: idOf(9) }, "member-not-found"],
    ["removes a member a second time", withoutThird, { kind: "remove", id: idOf(3) }, "member-not-found"],
    ["removes the last voter", one, { kind: "remove", id: idOf(1) }, "no-voters-left"],
    [
      "replaces an unknown member",
      three,
      { kind: "replace", id: idOf(9), by: memberOf(4) },
      "member-not-found",
    ],
    [
      "replaces a voter by a voter",
      three,
      { kind: "replace", id: idOf(1), by: memberOf(2) },
      "member-exists",
    ],
    [
      "replaces a voter by a removed member",
      withoutThird,
      { kind: "replace", id: idOf(1), by: memberOf(3) },
      "member-not-found",
    ],
    ["updates an unknown member", three, { kind: "update", id: idOf(9), peerUrls: [] }, "member-not-found"],
    [
      "uses another member's peer URL",
      three,
      { kind: "update", id: idOf(1), peerUrls: ["http://n2"] },
      "peer-urls-exist",
    ],
    [
      "changes members in a joint configuration",
      joint,
      { kind: "remove", id: idOf(1) },
      "membership-unsettled",
    ],
    ["changes members before the founding", EMPTY_MEMBERSHIP, add(1), "membership-unsettled"],
  ])("refuses a request that %s", (_, membership, change, code) => {
    expect(changeMembership(membership, { changeId: nextChange++, change })).toEqual({
      ok: false,
      error: { code },
    });
  });
});

describe("a membership with standbys", () => {
  const publish = (id: number, site: string, isStandby = false): MembershipChange => ({
    kind: "publish",
    ...memberOf(id),
    clusterVersionMax: 10,
    site,
    isStandby,
  });
  const standings = ({ members }: Membership) =>
    members.map(({ id, standing = "" }) => `${id}${standing}`).join(" ");
  const failover = (id: number): MembershipChange => ({
    kind: "failover",
    clusterId: 0xdn,
    id: idOf(id),
    at: 0,
  });
  const sites = apply(
    three,
    { kind: "raise-version", version: 10 },
    ...[1, 2, 3].map((id) => publish(id, "a")),
    ...[4, 5].flatMap((id) => [add(id, { learner: true }), publish(id, "b", true)]),
    add(6, { learner: true }),
    publish(6, "b"),
  );
  const switching = apply(sites, { kind: "switch", voters: [idOf(4), idOf(5)] });

  it("stores neither a site nor a standby under an old cluster version", () => {
    const usual = apply(
      three,
      { kind: "raise-version", version: 9 },
      add(4, { learner: true }),
      publish(4, "b", true),
    );
    expect(usual.members[3]).toEqual({ ...memberOf(4), clusterVersionMax: 10 });
  });

  it("makes only a learner a standby", () => {
    expect(standings(apply(sites, publish(1, "a", true)))).toBe("1 2 3 4standby 5standby 6");
  });

  it("keeps the former voters of a switch, also over a restart in its middle", () => {
    const switched = apply(decodeMembership(encodeMembership(switching)), { kind: "leave-joint" });
    expect(switched.configuration).toEqual({ incoming: [4n, 5n], outgoing: [], learners: [6n, 1n, 2n, 3n] });
    expect(standings(switched)).toBe("1standby 2standby 3standby 4 5 6");
  });

  it.each([
    ["at rest", sites, 4, "1standby 2standby 3standby 4 5joining 6"],
    ["to the new site of a switch", switching, 5, "1standby 2standby 3standby 4joining 5 6"],
    ["to the old site of a switch", switching, 1, "1 2joining 3joining 4standby 5standby 6"],
    [
      "during a replacement",
      apply(sites, { kind: "replace", id: idOf(3), by: memberOf(7) }),
      4,
      "1standby 2standby 4 5joining 6 7standby",
    ],
  ])("fails over %s", (_, before, source, expected) => {
    const after = apply(before, failover(source));
    expect(standings(after)).toBe(expected);
    expect(after).toMatchObject({
      clusterId: 0xdn,
      configuration: { incoming: [idOf(source)], outgoing: [] },
    });
  });

  const recover = (id: number, ...votingSites: string[]): MembershipChange => ({
    ...{ kind: "recover", clusterId: 0xdn, revision: 1000 },
    ...{ member: memberOf(id), sites: votingSites },
  });

  it.each([
    ["without standbys", three, recover(2), "2", undefined],
    ["at a voter", sites, recover(1), "1 2joining 3joining 4standby 5standby 6", undefined],
    ["at a standby", sites, recover(4), "1standby 2standby 3standby 4 5joining 6", undefined],
    [
      "again before its interim voter has left",
      apply(sites, recover(1, "b")),
      recover(4),
      "1standby 2standby 3standby 4 5joining 6",
      undefined,
    ],
    ["from another site's data", sites, recover(1, "b"), "1 2standby 3standby 4joining 5joining 6", 1n],
  ])("is recovered %s, and removes nobody", (_, before, change, expected, interimVoter) => {
    const after = decodeMembership(encodeMembership(apply(before, change)));
    expect([standings(after), after.interimVoter]).toEqual([expected, interimVoter]);
    expect(after).toMatchObject({ clusterId: 0xdn, clusterVersion: 12, isUnused: true, removed: [] });
    expect(after.configuration.incoming).toHaveLength(1);
  });

  it("takes the vote of an interim voter, and leaves it to a member that is still to follow", () => {
    const after = apply(
      sites,
      recover(1, "b"),
      { kind: "promote", id: idOf(4) },
      { kind: "switch", voters: [idOf(4)] },
      { kind: "leave-joint" },
    );
    expect([standings(after), after.interimVoter]).toEqual([
      "1standby 2standby 3standby 4 5joining 6",
      undefined,
    ]);
  });
});
