import type { AdmissionRefusal } from "@quorate/lifecycle";
import type { MemberId } from "@quorate/raft";
import {
  changeMembership,
  EMPTY_MEMBERSHIP,
  type Membership,
  type MembershipChange,
} from "@quorate/state-machine";
import type { Applicant } from "./heal-messages";
import {
  evaluateHealRequest,
  nextHealStep,
  type MemberHealth,
  type HealInput,
  type HealStep,
} from "./heal-rules";

const NOW = 1_000_000_000;
const HOUR_MS = 3_600_000;
const LIMITS = { lostAfterMs: 3000, stableAfterMs: 5000, spareAfterMs: 60_000, replacementsPerHourMax: 2 };
const WELL: MemberHealth = { isHealthy: true, unresponsiveMs: undefined, stableMs: 5000 };
const ILL = { isHealthy: false, stableMs: 0 };
const silent = (silentMs: number): Partial<MemberHealth> => ({ ...ILL, unresponsiveMs: silentMs });
const GONE = silent(3000);

const idOf = (id: number): MemberId => BigInt(id) as MemberId;
const memberOf = (id: number, name = `m${id}`) => ({
  id: idOf(id),
  name,
  peerUrls: [`http://${name}`],
  clientUrls: [],
});

function applied(
  membership: Membership,
  ...changes: readonly (MembershipChange | ReturnType<typeof nextHealStep | typeof evaluateHealRequest>)[]
): Membership {
  return changes.reduce((before, given) => {
    const change = given?.kind === "step" ? given.change : (given as MembershipChange);
    const result = changeMembership(before, { changeId: 0n, change });
    if (!result.ok) throw new Error(result.error.code);
    return result.membership;
  }, membership);
}

const founded = (...ids: number[]): Membership =>
  applied(EMPTY_MEMBERSHIP, { kind: "found", clusterId: 7n, members: ids.map((id) => memberOf(id)) });
const RAISE = { kind: "raise-version", version: 9 } as const;
const LEAVE_JOINT = { kind: "leave-joint" } as const;
const three = applied(founded(1, 2, 3), RAISE);

function seen(
  membership: Membership,
  health: Record<number, Partial<MemberHealth>> = {},
  more: Partial<HealInput> = {},
): HealInput {
  return {
    membership,
    copy: { lineage: { clusterId: membership.clusterId, ancestors: [] }, last: { term: 3, index: 20 } },
    healthOf: (id) => ({ ...WELL, ...health[Number(id)] }),
    hasHashDispute: false,
    now: NOW,
    limits: LIMITS,
    ...more,
  };
}

function asks(
  situation: HealInput,
  applicant: Partial<Applicant> = {},
  isTrial = false,
): ReturnType<typeof evaluateHealRequest> {
  const whole = {
    ...memberOf(13, applicant.name ?? "m3"),
    wish: "return",
    clusterVersionMax: 9,
    ...applicant,
  } as const;
  return evaluateHealRequest({ kind: "admit", applicant: whole, isTrial }, situation);
}

const verdict = (kind: "wait" | "refused", why: string) => ({
  kind,
  why: expect.stringContaining(why) as string,
});
const refused = (kind: AdmissionRefusal["kind"], why: string) => ({
  ...verdict("refused", why),
  cause: expect.objectContaining({ kind }) as object,
});
const withHeir = applied(three, asks(seen(three, { 3: GONE })));
const withSpare = applied(three, asks(seen(three), { id: idOf(9), name: "spare", wish: "spare" }));

describe("a member that comes back without data", () => {
  it("joins as a learner, and takes the place of its former self in one change once it is stable", () => {
    expect(withHeir.configuration).toEqual({ incoming: [1n, 2n, 3n], outgoing: [], learners: [13n] });
    expect(asks(seen(withHeir))).toEqual({ kind: "granted", clusterId: 7n });
    expect(nextHealStep(seen(withHeir, { 3: GONE, 13: { stableMs: 4999 } }))).toEqual(
      verdict("wait", "be stable"),
    );
    const healed = applied(withHeir, nextHealStep(seen(withHeir, { 3: GONE })), LEAVE_JOINT);
    expect(healed).toMatchObject({ configuration: { incoming: [1n, 2n, 13n], learners: [] }, removed: [3n] });
    expect(healed.members.at(-1)).toEqual(memberOf(13, "m3"));
    expect(nextHealStep(seen(healed))).toBeUndefined();
  });

  it.each([
    [{ term: 2, index: 10 }, undefined],
    [{ term: 2, index: 15 }, true],
    [{ term: 2, index: 21 }, true],
    [{ term: 4, index: 12 }, true],
  ])("learns in a trial whether the leader lacks its committed entry %o", (committed, lacksEntry) => {
    const { copy } = seen(three);
    const situation = seen(
      three,
      { 3: GONE },
      { copy: { ...copy, lacksEntry: ({ index }) => index === 15 } },
    );
    expect(asks(situation, { committed }, true)).toEqual({
      kind: "granted",
      clusterId: three.clusterId,
      lacksEntry,
    });
  });

  it.each<readonly [string, HealInput, string]>([
    ["its former self answers", seen(three, { 3: ILL }), "still answers"],
    ["its former self has just fallen silent", seen(three, { 3: silent(2999) }), "is gone"],
    ["the others are no healthy majority", seen(three, { 2: ILL, 3: GONE }), "no majority"],
    ["the members' data differ", seen(three, { 3: GONE }, { hasHashDispute: true }), "differ"],
    [
      "a change is unfinished",
      seen(applied(three, { kind: "replace", id: idOf(2), by: memberOf(4) }), { 3: GONE }),
      "not finished",
    ],
  ])("waits while %s", (_, situation, why) => {
    expect(asks(situation)).toEqual(verdict("wait", why));
    expect(asks(situation, {}, true)).toEqual(verdict("wait", why));
  });

  it("inherits the listed address of its namesake after a swap of volumes, or learns how to correct the list", () => {
    const swapped = seen(three, { 2: { peerUrls: ["http://m3"] }, 3: GONE });
    expect(asks(swapped, { peerUrls: ["http://m2"] })).toMatchObject({
      change: { former: 3n, member: { peerUrls: ["http://m3"], replaces: 3n } },
    });
    expect(
      asks(seen(three, { 1: { peerUrls: ["http://new"] }, 2: { peerUrls: ["http://m1"] } }), {
        name: "m4",
        peerUrls: ["http://m2"],
      }),
    ).toEqual(refused("url-outdated", "member update 1 --peer-urls=http://new"));
    const inPlace = seen(three, { 2: { peerUrls: ["http://m2"] }, 3: GONE });
    expect(asks(inPlace, { peerUrls: ["http://m2"] })).toEqual(
      refused("url-taken", "Give each member its own"),
    );
  });

  it("takes its namesake's place if a recovery has listed another member at the same address", () => {
    const members = three.members.map((one) => (one.id === 1n ? { ...one, peerUrls: ["http://m3"] } : one));
    const situation = seen({ ...three, members }, { 3: GONE });
    expect(asks(situation)).toMatchObject({ change: { former: 3n, member: { replaces: 3n } } });
    expect(asks(situation, { name: "m4", peerUrls: ["http://m3"], wish: "voter" })).toEqual(
      refused("url-taken", "has the same peer URL"),
    );
  });

  it("inherits from one of two silent members that have its name and its address", () => {
    const members = three.members.map((one) => (one.id === 1n ? memberOf(1, "m3") : one));
    const five = applied(founded(1, 2, 3, 4, 5), RAISE);
    const twice = { ...five, members: [...members, ...five.members.slice(3)] };
    expect(asks(seen(twice, { 1: GONE, 3: GONE }))).toMatchObject({ change: { former: 1n } });
    expect(asks(seen(twice, { 1: GONE }))).toEqual(verdict("wait", "still answers"));
    expect(asks(seen(twice, { 1: GONE, 3: GONE }), { peerUrls: ["http://new"] })).toEqual(
      refused("name-ambiguous", "several members have the name m3"),
    );
  });

  it("inherits from the voter if a stale learner has its name and its address too", () => {
    const stale = applied(three, { kind: "add", member: memberOf(9), role: "learner", learnersMax: 8 });
    const seenAs = (listed: Membership["members"][number]) =>
      seen({ ...stale, members: [listed, ...three.members] }, { 3: GONE, 9: GONE });
    expect(asks(seenAs(memberOf(9, "m3")))).toMatchObject({ change: { member: { replaces: 3n } } });
    expect(asks(seenAs({ ...memberOf(9), name: "" }), { peerUrls: ["http://m3", "http://m9"] })).toEqual(
      refused("url-taken", "member 9 has the same peer URL"),
    );
  });

  it("learns how to remove a silent member that has its address", () => {
    const at = (health: Partial<MemberHealth>) =>
      asks(seen(three, { 2: health }), { peerUrls: ["http://m2"] });
    expect(at(GONE)).toEqual(refused("url-taken", "run `quorate member remove 2`"));
    expect(at(WELL)).toEqual({
      kind: "refused",
      cause: { kind: "url-taken", holder: memberOf(2), isUnresponsive: false },
      why: "m2 (2) has the same peer URL. Give each member its own, and --moved-from if it has data",
    });
  });

  it("is refused if it has another member's peer URL besides its own", () => {
    expect(asks(seen(three, { 3: GONE }), { peerUrls: ["http://m3", "http://m1"] })).toEqual(
      refused("url-taken", "m1 (1) has the same peer URL"),
    );
  });

  it("gets no vote while the others are no healthy majority, or its former self is back", () => {
    expect(nextHealStep(seen(withHeir, { 2: ILL, 3: GONE }))).toEqual(verdict("wait", "no majority"));
    expect(nextHealStep(seen(withHeir, { 3: silent(2999) }))).toEqual(verdict("wait", "is gone"));
    expect(nextHealStep(seen(withHeir))).toEqual(verdict("wait", "answers again"));
    expect(applied(withHeir, nextHealStep(seen(withHeir, { 13: silent(60_000) }))).members).toEqual(
      three.members,
    );
    expect(asks(seen(applied(withHeir, { kind: "remove", id: idOf(13) })))).toMatchObject({
      kind: "expired",
    });
  });

  it("changes nothing by a trial", () => {
    expect(asks(seen(three, { 3: GONE }), {}, true)).toEqual({ kind: "granted", clusterId: 7n });
  });

  it("waits for another one that is catching up, but not for one that is gone", () => {
    const five = applied(founded(1, 2, 3, 4, 5), RAISE);
    const health = { 3: GONE, 4: GONE };
    const busy = applied(five, asks(seen(five, health)));
    const second = { id: idOf(14), name: "m4" };
    expect(asks(seen(busy, health), second)).toEqual(verdict("wait", "one member joins at a time"));
    expect(asks(seen(busy, { ...health, 13: GONE }), second).kind).toBe("step");
  });

  it("supersedes its own unfinished healing, but only so often within an hour", () => {
    const health = { 3: GONE, 13: GONE, 23: GONE };
    const twice = applied(withHeir, asks(seen(withHeir, health), { id: idOf(23) }));
    expect(twice.members.at(-1)).toMatchObject({ id: 23n, standing: "joining", replaces: 3n });
    expect(twice.removed).toEqual([13n]);
    const after = (ms: number) => asks(seen(twice, health, { now: NOW + ms }), { id: idOf(33) });
    expect(after(HOUR_MS - 1)).toEqual(verdict("wait", "--auto-heal-limit"));
    expect(after(HOUR_MS).kind).toBe("step");
  });

  it.each<readonly [string, Membership, Partial<Applicant>, AdmissionRefusal["kind"], string]>([
    ["it was never a member", three, { name: "m4" }, "unknown-name", "--join"],
    ["it belongs to another cluster", three, { clusterId: 8n }, "other-cluster", "cluster 8"],
    ["its build is too old", three, { clusterVersionMax: 8 }, "build-too-old", "too old"],
    ["another member has its peer URL", three, { peerUrls: ["http://m2"] }, "url-taken", "same peer URL"],
    [
      "a person has removed it",
      applied(three, { kind: "remove", id: idOf(3) }),
      { formerId: idOf(3), wish: "voter" },
      "removed-by-person",
      "a person",
    ],
  ])("is refused if %s", (_, membership, applicant, cause, why) => {
    expect(asks(seen(membership, { 3: GONE }), applicant)).toEqual(refused(cause, why));
  });
});

describe("a learner", () => {
  it("is promoted if it has asked to be a voter", () => {
    const joining = applied(three, asks(seen(three), { name: "m4", wish: "voter" }));
    expect(applied(joining, nextHealStep(seen(joining))).configuration.incoming).toEqual([1n, 2n, 3n, 13n]);
  });

  it("is left alone if a person has added it, also after it has lost its data", () => {
    const added = applied(three, { kind: "add", member: memberOf(4), role: "learner", learnersMax: 1 });
    const healed = applied(added, asks(seen(added, { 4: GONE }), { name: "m4" }));
    expect(healed.configuration.learners).toEqual([13n]);
    for (const membership of [added, healed])
      expect(nextHealStep(seen(membership, { 3: silent(HOUR_MS) }))).toBeUndefined();
  });
});

describe("a machine with a new name", () => {
  const m4 = { name: "m4", wish: "voter" } as const;
  const atAddress = { ...m4, peerUrls: ["http://m3"] };
  const waiting = applied(three, asks(seen(three, { 3: ILL }), m4));
  const votersAfter = (membership: Membership, health: Record<number, Partial<MemberHealth>>) =>
    applied(membership, nextHealStep(seen(membership, health)), LEAVE_JOINT).configuration.incoming;

  it("replaces the dead voter at its peer URL, also if it loses its disk meanwhile", () => {
    expect(asks(seen(three, { 3: silent(2999) }), atAddress)).toEqual(verdict("wait", "is gone"));
    const once = applied(three, asks(seen(three, { 3: GONE }), atAddress));
    expect(votersAfter(once, { 3: GONE })).toEqual([1n, 2n, 13n]);
    const twice = applied(once, asks(seen(once, { 3: GONE, 13: GONE }), { ...atAddress, id: idOf(23) }));
    expect(votersAfter(twice, { 3: GONE })).toEqual([1n, 2n, 23n]);
  });

  it.each<readonly [string, HealInput, Partial<Applicant>]>([
    ["that runs", seen(three), {}],
    [
      "without --auto-heal",
      seen(three, { 3: GONE }, { limits: { ...LIMITS, admitsOnlyReplacements: true } }),
      {},
    ],
    ["under the name of a third one", seen(three, { 3: GONE }), { name: "m2" }],
  ])("can't take the peer URL of a voter %s", (_, situation, applicant) => {
    expect(asks(situation, { ...atAddress, ...applicant })).toEqual(refused("url-taken", "same peer URL"));
  });

  it("replaces a voter elsewhere after the set time, before a spare does, and that voter comes back as a spare", () => {
    expect(nextHealStep(seen(waiting, { 3: silent(59_999) }))).toEqual(
      verdict("wait", "m4 (d) takes its place"),
    );
    const late = { 3: silent(60_000) };
    expect(votersAfter(applied(withSpare, asks(seen(withSpare, late), m4)), late)).toEqual([1n, 2n, 13n]);
    const replaced = applied(waiting, nextHealStep(seen(waiting, late)), LEAVE_JOINT);
    expect(replaced.configuration.incoming).toEqual([1n, 2n, 13n]);
    expect(asks(seen(replaced), { id: idOf(23), formerId: idOf(3) })).toMatchObject({
      change: { member: { standing: "spare" } },
    });
  });

  it("becomes one more voter if the silent one comes back, with or without its data", () => {
    expect(votersAfter(waiting, {})).toEqual([1n, 2n, 3n, 13n]);
    const both = applied(waiting, asks(seen(waiting, { 3: GONE }), { id: idOf(23) }));
    const healed = applied(both, nextHealStep(seen(both, { 3: silent(60_000) })), LEAVE_JOINT);
    expect(votersAfter(healed, {})).toEqual([1n, 2n, 23n, 13n]);
  });

  it("becomes one more voter if the silent one has a successor, or a StatefulSet has grown", () => {
    const second = asks(seen(waiting, { 3: GONE }), { id: idOf(15), name: "m5", wish: "voter" });
    for (const step of [second, asks(seen(three, { 3: GONE }), { ...m4, onlyAdds: true })])
      expect(step).toMatchObject({ change: { member: { standing: "joining" } } });
  });
});

describe("a spare", () => {
  const late = { 3: silent(60_000) };

  it("waits until a voter has been silent for the set time, and it is stable itself", () => {
    expect(nextHealStep(seen(withSpare, { 3: ILL }))).toBeUndefined();
    expect(nextHealStep(seen(withSpare, { 3: silent(59_999) }))).toEqual(verdict("wait", "after 60 s"));
    expect(nextHealStep(seen(withSpare, { ...late, 9: ILL }))).toEqual(verdict("wait", "no spare is stable"));
  });

  it.each([
    ["of its own site", { 3: "a", 9: "b", 10: "a" }, {}, 10n],
    ["of another site, if that of its own is not stable", { 3: "a", 9: "b", 10: "a" }, { 10: ILL }, 9n],
    ["that no other silent voter needs", { 3: "a", 4: "b", 9: "b", 10: "c" }, { 4: GONE }, 10n],
    ["that came first, without sites", {}, {}, 9n],
  ])("is chosen for a voter: the one %s", (_which, sites: Record<number, string>, health, by) => {
    let membership = applied(founded(1, 2, 3, 4, 5), RAISE);
    for (const id of [9, 10])
      membership = applied(membership, asks(seen(membership), { ...memberOf(id), wish: "spare" }));
    const situation = seen(membership, { ...late, ...health }, { siteOf: (id) => sites[Number(id)] });
    expect(nextHealStep(situation)).toMatchObject({ change: { kind: "displace", id: 3n, by } });
  });

  it("takes the voter's place, which comes back as a spare whatever it wishes", () => {
    const displaced = applied(withSpare, nextHealStep(seen(withSpare, late)), LEAVE_JOINT);
    expect(displaced.configuration.incoming).toEqual([1n, 2n, 9n]);
    const back = asks(seen(displaced), { wish: "voter", formerId: idOf(3) }) as HealStep;
    expect(back.change).toMatchObject({ kind: "admit", member: { standing: "spare" } });
    expect(back.text).toContain("because a spare has taken its place");
  });

  it("takes the place of a voter that has lost its disk too often, but not of one that spares keep replacing", () => {
    const after = (why: "lost" | "silent"): HealInput => {
      const departures = [30, 31].map((id) => ({ id: idOf(id), name: "m3", why, at: NOW }));
      return seen({ ...withSpare, departures }, late);
    };
    expect(asks(after("lost"))).toEqual(verdict("wait", "--auto-heal-limit"));
    expect(nextHealStep(after("lost"))).toMatchObject({ change: { kind: "displace", id: 3n, by: 9n } });
    expect(nextHealStep(after("silent"))).toEqual(verdict("wait", "--auto-heal-limit"));
  });

  it("gives way to the voter's own successor while that answers, and else makes a spare of it", () => {
    const both = applied(withSpare, asks(seen(withSpare, late)));
    expect(nextHealStep(seen(both, { ...late, 13: ILL }))).toEqual(verdict("wait", "be stable"));
    const displaced = applied(both, nextHealStep(seen(both, { ...late, 13: GONE })), LEAVE_JOINT);
    expect(displaced.members.at(-1)).toEqual({ ...memberOf(13, "m3"), standing: "spare" });
  });
});

describe("a member that leaves", () => {
  const leaves = (situation: HealInput) => evaluateHealRequest({ kind: "leave", id: idOf(3) }, situation);

  it("stays while it answers, if another member has asked", () => {
    const request = { kind: "leave", id: idOf(3), ifSilent: true } as const;
    expect(evaluateHealRequest(request, seen(three))).toEqual(verdict("wait", "once it is silent"));
    expect(evaluateHealRequest(request, seen(three, { 3: silent(2999) })).kind).toBe("wait");
    expect(evaluateHealRequest(request, seen(three, { 3: GONE }))).toMatchObject({
      change: { kind: "leave" },
    });
  });

  it("gets two minutes to start if it was just admitted", () => {
    const joining = applied(three, asks(seen(three), { name: "m4", wish: "voter" }));
    const after = (ms: number) =>
      evaluateHealRequest({ kind: "leave", id: idOf(13), ifSilent: true }, seen(joining, { 13: silent(ms) }));
    expect(after(119_999).kind).toBe("wait");
    expect(after(120_000)).toMatchObject({ change: { kind: "leave" } });
  });

  it("is removed, and may join again", () => {
    const two = applied(three, leaves(seen(three)));
    expect(two.configuration.incoming).toEqual([1n, 2n]);
    expect(leaves(seen(two)).kind).toBe("granted");
    expect(asks(seen(two), { wish: "voter", formerId: idOf(3) })).toMatchObject({
      change: { member: { standing: "joining" } },
    });
  });

  it("stays if the rest would be no healthy majority", () => {
    expect(leaves(seen(three, { 2: GONE }))).toEqual(verdict("wait", "only 1 of 2"));
    expect(leaves(seen(applied(founded(3), RAISE)))).toEqual(refused("only-voter", "only voter"));
  });
});

it("advises the removal of a raft-node whose name the cluster has forgotten", () => {
  const members = three.members.map((one) => (one.id === 3n ? { ...one, name: "" } : one));
  expect(asks(seen({ ...three, members }, { 3: GONE }), { formerId: idOf(3), peerUrls: [] })).toEqual(
    refused("unnamed", "`quorate member remove 3`"),
  );
});
