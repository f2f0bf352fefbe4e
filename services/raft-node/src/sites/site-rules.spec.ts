import type { MemberId } from "@quorate/raft";
import {
  changeMembership,
  EMPTY_MEMBERSHIP,
  type Membership,
  type MembershipChange,
} from "@quorate/state-machine";
import { nextHealStep } from "../healing/heal-rules";
import { planSwitch } from "./site-rules";

/** The first letter of a name is the site. */
function cluster(voters: string, standbys: string, spares = ""): Membership {
  const names = `${voters} ${standbys} ${spares}`.trim().split(" ");
  const members = names.map((name, at) => ({
    ...{
      id: BigInt(at + 1) as MemberId,
      name,
      site: name[0]!,
      peerUrls: [],
      clientUrls: [],
      clusterVersionMax: 10,
    },
    ...(!voters.includes(name) && ({ standing: spares.includes(name) ? "spare" : "standby" } as const)),
  }));
  const ids = (votes: boolean) =>
    members.filter(({ name }) => voters.includes(name) === votes).map(({ id }) => id);
  const configuration = { incoming: ids(true), outgoing: [], learners: ids(false) };
  return { ...EMPTY_MEMBERSHIP, isBootstrapped: true, clusterVersion: 12, members, configuration };
}

function applied(before: Membership, first: MembershipChange): Membership {
  return [first, { kind: "leave-joint" } as const].reduce((membership, change) => {
    const result = changeMembership(membership, { changeId: 0n, change });
    if (!result.ok) throw new Error(result.error.code);
    return result.membership;
  }, before);
}

function planned(membership: Membership, sites: string): ReturnType<typeof planSwitch> {
  const sound = { last: { term: 1, index: 1 }, applied: 1, revision: 1, isSound: true, hasLeader: true };
  return planSwitch(
    sites,
    { membership, reports: membership.members.map(({ id }) => ({ id, ...sound })) },
    0,
  );
}

function switched(membership: Membership, sites: string): Membership {
  const plan = planned(membership, sites);
  if ("refusal" in plan) throw new Error(plan.refusal);
  return applied(membership, plan.change!);
}

/** Takes all steps of healing while one member is silent. */
function healed(membership: Membership, lost = ""): Membership {
  const lostId = membership.members.find(({ name }) => name === lost)?.id;
  const step = nextHealStep({
    membership,
    copy: { lineage: { clusterId: 1n, ancestors: [] }, last: { term: 1, index: 1 } },
    healthOf: (id) => ({
      isHealthy: id !== lostId,
      unresponsiveMs: id === lostId ? 9 : undefined,
      stableMs: 9,
    }),
    hasHashDispute: false,
    now: 0,
    limits: { lostAfterMs: 1, stableAfterMs: 1, spareAfterMs: 1, replacementsPerHourMax: 2 },
  });
  return step?.kind === "step" ? healed(applied(membership, step.change), lost) : membership;
}

const votersOf = ({ members, configuration }: Membership): string =>
  members.flatMap(({ id, name }) => (configuration.incoming.includes(id) ? name : [])).join(" ");

describe("a switch", () => {
  const far = cluster("f1 f2 f3", "a1 b1 c1");
  const notesOf = (plan: object): string => (plan as { notes: string[] }).notes.join(" ");

  it("gives the votes to several sites, if it knows each of them", () => {
    expect(votersOf(switched(far, "a,b,c"))).toBe("a1 b1 c1");
    expect(planned(far, "a, b,a,")).toMatchObject({ site: "a,b", voters: ["a1", "b1"] });
    expect(planned(far, "a,x")).toEqual({ refusal: expect.stringContaining('at site "x"') });
    expect(planned(far, ",")).toEqual({ refusal: expect.stringContaining("The sites are") });
  });

  it("shows the command for several sites only if one site has fewer voters than there are now", () => {
    expect(notesOf(planned(far, "b"))).toContain("`quorate site switch a b c`");
    expect(notesOf(planned(cluster("f1", "a1 b1"), "b"))).not.toContain("site switch");
    expect(notesOf(planned(cluster("f1 f2 f3", "a1"), "a"))).not.toContain("site switch");
  });
});

describe("a spare at a standby site", () => {
  const west = cluster("w1 w2 w3", "e1 e2 e3", "w4");
  const failover = { kind: "failover", clusterId: 2n, id: 4n as MemberId, at: 0 } as const;

  it.each([
    ["switch", () => switched(west, "e")],
    ["failover", () => healed(applied(west, failover))],
  ])("replaces no voter after a %s, and does so again when its site votes", (_how, moved) => {
    const east = healed(moved(), "e3");
    expect(votersOf(east)).toBe("e1 e2 e3");
    const back = switched(east, "w");
    expect(votersOf(back)).toBe("w1 w2 w3");
    expect(votersOf(healed(back, "w1"))).toBe("w2 w3 w4");
  });

  it("leaves the place to a spare at a site without standbys", () => {
    expect(votersOf(healed(cluster("e1 e2 e3", "w1", "w2 n1"), "e3"))).toBe("e1 e2 n1");
  });

  it("waits while a standby that has returned without data has not published its site", () => {
    const member = {
      id: 9n as MemberId,
      name: "w1",
      peerUrls: [],
      clientUrls: [],
      standing: "standby",
    } as const;
    const admit = { kind: "admit", member, former: 4n as MemberId, at: 0 } as const;
    expect(votersOf(healed(applied(cluster("e1 e2 e3", "w1", "w2"), admit), "e3"))).toBe("e1 e2 e3");
  });
});
