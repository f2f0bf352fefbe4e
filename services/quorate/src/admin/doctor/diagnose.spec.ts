import type { AgentStatus } from "@quorate/backup-agent";
import type { MemberStatus } from "@quorate/client";
import {
  findProblems,
  summarizeHealth,
  type BackupFacts,
  type MemberOverview,
  type Overview,
  type OverviewDetails,
} from "@quorate/inspection";
import { diagnose, type DiagnosisInput, type ExaminedMember } from "./diagnose";

const GIB = 2 ** 30;
const state = {
  version: "3.6.4",
  clusterVersion: 1,
  revision: 50,
  lagEntries: 0,
  usedBytes: 1,
  quotaBytes: 0,
};

function member(id: number, status: Partial<MemberStatus> | string = {}, isLearner = false): ExaminedMember {
  const responded: MemberStatus = {
    ...{ memberId: BigInt(id), clusterId: 9n, leaderId: 1n, revision: 50, term: 2 },
    ...{ raftIndex: 5000, appliedIndex: 5000, sizeBytes: GIB, usedBytes: GIB, quotaBytes: 8 * GIB },
    ...{ version: "3.6.4", storageVersion: "3.6.0+quorate.6", isLearner, errors: [] },
    ...(typeof status === "string" ? {} : status),
  };
  return {
    member: { id: BigInt(id), name: `m${id}`, isLearner, peerUrls: [], clientUrls: [`http://m${id}:2379`] },
    status: typeof status === "string" ? undefined : responded,
    failure: typeof status === "string" ? status : undefined,
  };
}

const sound: DiagnosisInput = {
  members: [member(1), member(2), member(3)],
  overview: undefined,
  alarms: [],
  backups: undefined,
  topologyAdvice: [],
  otherFindings: [],
};
const troubles = (facts: Partial<DiagnosisInput>): string[] =>
  diagnose({ ...sound, ...facts })
    .filter(({ state }) => state !== "ok")
    .map(({ state, subject, text }) => `${state} ${subject}: ${text}`);

/**
 * Each change makes a member, and the first member leads. All of them answer well at their client addresses.
 */
function withOverview(
  changes: readonly Partial<MemberOverview>[],
  more: Partial<Overview> = {},
): DiagnosisInput {
  const listed = changes.map((change, at): MemberOverview => ({
    ...{
      id: `${at + 1}`,
      name: `m${at + 1}`,
      clientUrls: [],
      peerUrls: [],
      role: at === 0 ? "leader" : "follower",
      state,
    },
    ...change,
  }));
  const members = listed.map((seen, at) => ({
    ...member(at + 1, {}, seen.role === "learner"),
    overviewEntry: seen,
  }));
  const serviceCounts = { gateways: 5, fanouts: 5, brokers: 5 };
  return {
    ...sound,
    members,
    overview: { time: 600_000, cluster: "c", members: listed, alarms: [], serviceCounts, ...more },
  };
}

describe("quorate doctor on fault tolerance", () => {
  it.each<[string, Partial<Overview>, string, string]>([
    ["names the weakest part", {}, "ok", "survives 1 more failure. The limit is set by the voters"],
    [
      "warns of a single gateway",
      { serviceCounts: { gateways: 1, fanouts: 2, brokers: 3 } },
      "warning",
      "only 1 gateway is known to run",
    ],
  ])("%s", (_what, more, state, text) => {
    const findings = diagnose(withOverview([{}, {}, {}], more));
    expect(findings.filter(({ subject }) => subject === "fault tolerance")).toMatchObject([
      { state, text: expect.stringContaining(text) },
    ]);
    expect(findings.find(({ subject }) => subject === "majority")).toMatchObject({
      state: "ok",
      text: "3 of 3 voters answer, and the cluster survives the loss of 1 more voter",
    });
  });

  it("names the weakest part also while a voter is down", () => {
    const seven = [{}, {}, {}, {}, {}, {}, { state: undefined }];
    const findings = diagnose(
      withOverview(seven, { serviceCounts: { gateways: 2, fanouts: 3, brokers: 3 } }),
    );
    expect(findings.find(({ subject }) => subject === "fault tolerance")?.text).toBe(
      "the cluster survives 1 more failure. The limit is set by the 2 gateways",
    );
  });
});

describe("quorate doctor with a standby site", () => {
  const voters = [{ site: "west" }, { site: "west" }, { site: "west" }];
  const standby = { site: "east", role: "learner", isStandby: true } as const;
  const down = { ...standby, state: undefined };
  const errors = (...more: Partial<MemberOverview>[]) =>
    diagnose(withOverview([...voters, ...more])).filter(({ state }) => state === "error");

  it("fails if no standby of the site answers, and says how to get them back or remove them", () => {
    expect(errors(down, down)).toMatchObject([
      {
        subject: "site east",
        remedy: expect.stringMatching(/^Start m4, m5,.*member remove 4.*member remove 5/),
      },
    ]);
    expect(errors(down, standby)).toEqual([]);
    expect(errors({ ...down, site: "west" })).toEqual([]);
  });

  it("says that a spare at that site replaces no voter", () => {
    const textAt = (site: string) =>
      diagnose(withOverview([...voters, standby, { site, role: "learner", isSpare: true }])).find(
        ({ subject }) => subject === "m5",
      )?.text;
    expect(textAt("east")).toContain("replaces no voter");
    expect(textAt("north")).toContain("follows as a spare, at");
  });
});

describe("quorate doctor", () => {
  it("says how many more members may be lost", () => {
    expect(diagnose(sound)[0]).toMatchObject({
      state: "ok",
      text: expect.stringContaining("the loss of 1 more"),
    });
    expect(troubles({})).toEqual([]);
    expect(troubles({ members: [member(1), member(2), member(3, "no route")] })).toEqual([
      "warning majority: 2 of 3 voters answer, and the cluster survives the loss of no more voters",
      "warning m3: it can't be asked from here: no route",
    ]);
    expect(troubles({ members: [member(1)] })).toEqual([]);
  });

  it.each<[string, Partial<MemberOverview>, string]>([
    ["is cut off", { state: undefined }, "it doesn't answer the other members"],
    [
      "is not heard by Raft",
      { absence: "unheard" },
      "it runs, but acknowledges no writes: the leader doesn't hear it",
    ],
  ])("doesn't count a member that answers at its client address, but %s", (_, third, text) => {
    expect(troubles(withOverview([{}, {}, third]))).toEqual([
      "warning majority: 2 of 3 voters can vote, and the cluster survives the loss of no more voters",
      `warning m3: ${text}`,
    ]);
  });

  it("doesn't advise removing a member that only this command can't reach", () => {
    const facts = withOverview([{}]);
    const findings = diagnose({ ...facts, members: [{ ...facts.members[0]!, ...member(1, "unknown CA") }] });
    expect(findings[0]).toMatchObject({ subject: "m1", remedy: expect.stringContaining("--cacert") });
    const withoutOverview = [member(1), member(2, "unknown CA"), member(3, "unknown CA")];
    expect(JSON.stringify(diagnose({ ...sound, members: withoutOverview }))).not.toContain("remove");
  });

  it.each<[string, Partial<MemberOverview>[], Partial<Overview>?]>([
    [
      "a member that can't apply an entry",
      [{}, {}, { state: { ...state, fault: "it can't apply entry 7" } }],
    ],
    ["a member that lags", [{}, {}, { state: { ...state, lagEntries: 2000 } }]],
    ["two builds of Quorate", [{}, {}, { state: { ...state, version: "0.2.0" } }]],
    ["one of five members down for long", [{}, {}, {}, {}, { state: undefined, silentSince: 0 }]],
    ["a single voter with a learner", [{}, { role: "learner" }]],
    ["a leader whose writes nobody acknowledges", [{}, { absence: "stalled" }, { absence: "stalled" }]],
    ["a healing that waits", [{}, {}, {}], { healing: "m3 must catch up" }],
  ])("agrees with the page about %s", (...[, changes, more]) => {
    const facts = withOverview(changes, more);
    const findings = diagnose(facts);
    const isMajority = ({ subject }: { readonly subject: string }): boolean => subject === "majority";
    expect(findings.filter((each) => each.state !== "ok" && !isMajority(each))).toEqual(
      findProblems(facts.overview!),
    );
    expect(findings.find(isMajority)?.state).toBe(summarizeHealth(facts.overview!).state);
  });

  it("only warns of a faulty member while the others are a majority", () => {
    const facts = withOverview([{}, {}, { state: { ...state, fault: "it can't apply entry 7" } }]);
    const third = {
      ...facts.members[2]!,
      ...member(3, { errors: ["quorate: this member can't apply entry 7"] }),
    };
    expect(troubles({ ...facts, members: facts.members.with(2, third) }).slice(1)).toEqual([
      "warning m3: it can't apply entry 7",
    ]);
  });

  it("tells of a member that has never started, also without an overview", () => {
    const added = member(3, "unused");
    const members = [member(1), member(2, "unknown CA"), { ...added, member: { ...added.member, name: "" } }];
    expect(troubles({ members })).toEqual([
      "warning majority: only 1 of 3 voters answer at their client addresses",
      "warning member 3: it was added, and has never started",
      "warning m2: it can't be asked from here: unknown CA",
    ]);
  });

  it("puts what stops writes first", () => {
    const members = [member(1), member(2, "no route"), member(3, "no route"), member(4, {}, true)];
    const findings = troubles({ members, alarms: [{ type: "NOSPACE", memberId: 1n }] });
    expect(findings.slice(0, 2)).toEqual([
      "error space: the quota is used up, and writes that need space are refused",
      "warning majority: only 1 of 3 voters answer at their client addresses",
    ]);
  });

  it("has nothing against members without a gateway of their own", () => {
    const silent = member(3, "unused");
    const members = [member(1), member(2), { ...silent, member: { ...silent.member, clientUrls: [] } }];
    expect(troubles({ members })).toEqual([]);
    expect(diagnose({ ...sound, members })[0]!.text).toContain("1 of 3 voters have no client address");
  });

  it.each<[string, Partial<MemberStatus>, string]>([
    ["lags", { appliedIndex: 3000 }, "warning m2: it has 2000 entries still to apply"],
    ["is nearly full", { usedBytes: 7 * GIB }, "warning space: 7.0 GiB of the quota of 8.0 GiB are used"],
    ["reports an error", { errors: ["disk is slow"] }, "warning m2: disk is slow"],
    [
      "runs another version",
      { version: "3.6.5" },
      "warning versions: members run different versions: 3.6.4 (m1, m3), 3.6.5 (m2)",
    ],
  ])("names a member that %s", (_what, status, expected) => {
    expect(troubles({ members: [member(1), member(2, status), member(3)] })).toEqual([expected]);
  });

  it("tells a spare from a learner and a voter", () => {
    const texts = diagnose(
      withOverview([{}, {}, { role: "learner" }, { role: "learner", isSpare: true }]),
    ).filter(({ subject }) => /^m\d/.test(subject));
    expect(texts.map(({ text }) => text.split(",")[0])).toEqual([
      "leads",
      "follows",
      "follows as a learner",
      "follows as a spare",
    ]);
  });

  it("says what healing waits for", () => {
    expect(troubles(withOverview([{}], { healing: "m3 must catch up" }))).toEqual([
      "warning healing: m3 must catch up",
    ]);
  });

  it("looks after backups", () => {
    const agent = { late: true, last: undefined, lastFailure: { at: 1, reason: "no space" } } as AgentStatus;
    expect(troubles({ backups: { failure: "no agent is active" } })).toEqual([
      "warning backups: no agent is active",
    ]);
    expect(troubles({ backups: { failure: "no agent is active" }, servesKubernetes: true })).toEqual([]);
    expect(troubles({ backups: agent })).toEqual(["warning backups: the last one is missing: no space"]);
  });

  it("warns if a continuous backup lacks a write for more than a minute", () => {
    const agent = { late: false, last: { revision: 7 }, continuous: true } as AgentStatus;
    expect(troubles({ backups: { ...agent, lagMs: 60_000 } })).toEqual([]);
    expect(troubles({ backups: { ...agent, lagMs: 90_000, continuous: false } })).toEqual([]);
    expect(troubles({ backups: { ...agent, lagMs: 90_000 } })).toEqual([
      "warning backups: the oldest write that isn't backed up is 90 s old",
    ]);
  });
});

describe.each<[string, (backups: BackupFacts) => DiagnosisInput]>([
  ["the agent's answer", (backups) => ({ ...sound, backups })],
  [
    "the overview",
    (backups) => {
      const details = { gateways: [], backups } as Partial<OverviewDetails> as OverviewDetails;
      return { ...withOverview([{}, {}, {}], { details }), backups };
    },
  ],
])("quorate doctor on the backups in %s", (_source, factsWith) => {
  const last = { revision: 7, createdAt: 0, bytes: 1 };
  const findings = (more: Partial<BackupFacts>): string[] =>
    diagnose(factsWith({ target: "/backups", late: false, continuous: false, last, lagMs: 0, ...more }))
      .filter(({ subject }) => subject === "backups")
      .map(({ state, text }) => `${state}: ${text}`);

  it("finds nothing wrong with an agent that tells of no verification and no histories", () => {
    expect(findings({})).toEqual(["ok: the last one has revision 7, and every write is backed up"]);
  });

  it("doesn't call unconfirmed backups ok", () => {
    expect(findings({ unconfirmed: "no member answers" })).toEqual([
      "warning: they are unconfirmed: no member answers",
    ]);
  });

  it("gives each warning once", () => {
    expect(
      findings({
        unconfirmed: "no member answers",
        late: true,
        lastVerification: { at: 1, hasPassed: false },
        histories: { own: "a-1", foreign: ["b-2"] },
        unusable: { count: 1, newest: "full-1" },
      }),
    ).toEqual(
      [
        /^warning.*unconfirmed/,
        /^warning.*too old/,
        /^warning.*verification/,
        /^warning.*b-2/,
        /^warning.*full-1/,
      ].map((text): unknown => expect.stringMatching(text)),
    );
  });
});
