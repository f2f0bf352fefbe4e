import { sampleMachine } from "../testing/sample-machine";
import {
  COMPACTION_SETTING,
  HEALING_SETTING,
  type MachineFacts,
  type MemberOverview,
  type Overview,
} from "./overview";
import { findProblems, summarizeHealth } from "./problems";
import { historyText } from "./usage";

const GIB = 2 ** 30;
const TEN_MINUTES = 600_000;

/**
 * @param roles A letter for each member: Leader, follower, down for ten minutes, absent from Raft, unstarted,
 *   or s for a learner.
 */
function cluster(roles: string, ofFirst: Partial<MachineFacts> = {}): Overview {
  const members = roles.split("").map((letter, at): MemberOverview => {
    const machine = sampleMachine({ settings: { quota: "8 GiB" }, ...(at === 0 && ofFirst) });
    const state = {
      version: "1",
      clusterVersion: 1,
      revision: 1,
      lagEntries: 0,
      usedBytes: 0,
      quotaBytes: 0,
      machine,
    };
    const role = letter === "L" ? "leader" : letter === "s" ? "learner" : "follower";
    return {
      id: `${at}`,
      name: `m${at + 1}`,
      clientUrls: [],
      peerUrls: [],
      role,
      isUnstarted: letter === "u",
      absence: letter === "a" ? "unheard" : undefined,
      silentSince: letter === "d" ? -TEN_MINUTES : undefined,
      state: "du".includes(letter) ? undefined : state,
    };
  });
  return {
    time: 0,
    cluster: "c",
    members,
    alarms: [],
    serviceCounts: { gateways: 5, fanouts: 5, brokers: 5 },
  };
}

describe("a gateway without a broker", () => {
  it("names the broker, and blames no member that it can't ask", () => {
    const overview = { ...cluster("ddd"), isWithoutBroker: true };
    expect(summarizeHealth(overview)).toEqual({ state: "error", text: expect.stringContaining("no broker") });
    expect(findProblems(overview)).toMatchObject([{ subject: "broker", state: "error" }]);
  });

  it("only warns while it still reaches a leader and its majority", () => {
    const problems = findProblems({ ...cluster("Lfd"), isWithoutBroker: true });
    expect(problems.map(({ subject, state }) => `${subject} ${state}`)).toEqual([
      "broker warning",
      "m3 warning",
    ]);
  });
});

describe("summarizeHealth", () => {
  it.each([
    ["Lffff", "ok", "survives 2 more failures"],
    ["Lfffd", "warning", "survives 1 more failure."],
    ["Ls", "ok", "1 of 1 voting members is up. One more failure stops"],
    ["Lfff", "ok", "survives 1 more failure."],
    ["Lfds", "warning", "2 of 3 voting members are up. One more failure stops"],
    ["Ldddd", "error", "start 2 more"],
    ["fff", "error", "This gateway sees no leader"],
    ["Lfa", "warning", "2 of 3 voting members are up. One more failure stops"],
    ["fdd", "error", "As this gateway sees it"],
    ["", "error", "No member answers"],
  ])("judges %j", (roles, state, text) => {
    expect(summarizeHealth(cluster(roles))).toEqual({ state, text: expect.stringContaining(text) });
  });

  it("doesn't call a cluster well that refuses puts", () => {
    expect(summarizeHealth({ ...cluster("Lff"), alarms: [{ type: "NOSPACE", memberId: "0" }] }).state).toBe(
      "error",
    );
  });
});

describe("problemsOf", () => {
  it.each([
    ["fu", /can't be removed without a majority.* stop the member that runs, .*--force-new-cluster/],
    [
      "fdu",
      /start the voters that are down, and then remove it: quorate member remove 2\. .*--force-new-cluster/,
    ],
    ["ffuu", /can't be removed without a majority.* greatest raft index once with --force-new-cluster/],
    ["Lfu", /^Start m3, .* remove it: quorate member remove 2\.$/],
    [
      "fd",
      /^If m2 still has its data, start it.*empty disks.*`quorate recover --data-dir \/data` on the machine of m1\./,
    ],
  ])("first tells the way out of %s", (roles, remedy) => {
    expect(findProblems(cluster(roles))[0]?.remedy).toMatch(remedy);
  });

  it.each(["fd", "fdd", "Ldd", "ffd", "ddd"])("advises no removal in %s, where none can work", (roles) => {
    expect(JSON.stringify(findProblems(cluster(roles)))).not.toContain("remove");
  });

  it.each([
    ["follower", "on", 0],
    ["follower", "off", 1 - TEN_MINUTES],
    ["follower", "off", undefined],
    ["learner", "off", -5000],
  ] as const)(
    "advises only to start a %s that may be restarting (healing %s, silent since %s)",
    (role, healing, silentSince) => {
      const overview = cluster("Lffd", { settings: { [HEALING_SETTING]: healing } });
      const members = overview.members.with(3, { ...overview.members[3]!, role, silentSince });
      const { remedy } = findProblems({ ...overview, members }).find(({ subject }) => subject === "m4")!;
      expect(remedy).toMatch(/^Start m4/);
      expect(remedy).not.toContain("remove");
    },
  );

  it.each([
    ["Lfd", "on", /The cluster heals itself if this member starts/],
    ["Lfd", "off", /member remove 2\. With --auto-heal/],
    ["fdd", "on", /Healing waits for a majority/],
  ])("tells for %s what happens with healing %s", (roles, healing, remedy) => {
    const problems = findProblems(cluster(roles, { settings: { [HEALING_SETTING]: healing } }));
    expect(problems.find(({ subject }) => subject === "m3")?.remedy).toMatch(remedy);
  });

  it.each([
    [{ syncMs: 5, disk: { freeBytes: 50 * GIB, sizeBytes: 1000 * GIB } }, []],
    [
      { disk: { freeBytes: GIB, sizeBytes: 20 * GIB } },
      ["its disk is nearly full: 1.0 GiB of 20.0 GiB are free"],
    ],
    [{ settings: { quota: "2 GiB" } }, ["the quota differs: m1 has 2 GiB, m2 has 8 GiB"]],
    [{ settings: { quota: "8 GiB", "of a newer build": "on" } }, []],
  ])("judges a member with %j", (machine, texts) => {
    expect(findProblems(cluster("Lf", machine)).map(({ text }) => text)).toEqual(texts);
  });

  it("says of a silent learner that the majority doesn't need it, and that no spare replaces it", () => {
    const overview = cluster("Lffs", { settings: { [HEALING_SETTING]: "on" } });
    const members = overview.members.with(3, {
      ...overview.members[3]!,
      state: undefined,
      silentSince: -TEN_MINUTES,
    });
    expect(findProblems({ ...overview, members })).toMatchObject([
      {
        subject: "m4",
        remedy:
          "Start m4, or repair the network to it. A member that runs already says in its log what it waits for. It has no vote, so the majority doesn't need it. If it won't come, remove it: quorate member remove 3.",
      },
    ]);
  });

  it.each([
    [true, /^quorate recover has replaced this cluster by the one at https:\/\/other/],
    [false, /^a member of the cluster that quorate recover replaced still runs at https:\/\/other/],
  ])("calls two clusters an error, in the former one: %s", (isSuccessor, text) => {
    const overview = cluster("Lff", { otherCluster: { url: "https://other", isSuccessor } });
    expect(findProblems(overview)).toMatchObject([
      { state: "error", text: expect.stringMatching(text) as string },
    ]);
    expect(summarizeHealth(overview).state).toBe("error");
  });

  it("promises compaction by space", () => {
    const overview = cluster("Lf", {
      space: { compaction: "space", keptBytes: 90 },
      settings: { [COMPACTION_SETTING]: "5 s" },
    });
    const members = overview.members.map((one) => ({
      ...one,
      state: { ...one.state!, usedBytes: 90, quotaBytes: 100 },
    }));
    const problem = findProblems({ ...overview, members }).find(({ subject }) => subject === "space");
    expect(problem?.remedy).toContain("Automatic compaction is on");
    expect(historyText(overview).slice(-16)).toContain("keeps 5 s");
  });

  it.each([
    ["Lfa", [{ kind: "replace-member", name: "m3", id: "2", peerUrls: [] }]],
    ["Lfd", [{ kind: "start", members: ["m3"] }]],
    [
      "fd",
      [
        { kind: "restore-majority", silent: ["m2"], at: { name: "m1", dataDir: "/data" } },
        { kind: "start", members: ["m2"] },
      ],
    ],
  ])("gives a program the steps for %s", (roles, actions) => {
    expect(findProblems(cluster(roles)).map(({ action }) => action)).toEqual(actions);
  });

  it.each(["Lff", "fdd"])("warns of kept writes in %s", (roles) => {
    const keptWrites = [{ path: "/data/former-1", fromRevision: 5, toRevision: 9 }];
    expect(findProblems(cluster(roles, { keptWrites }))).toContainEqual({
      subject: "kept writes",
      state: "warning",
      text: expect.stringContaining("m1 has quarantined revisions 5 to 9 in /data/former-1") as string,
      remedy: expect.stringContaining("cp -a /data/former-1") as string,
      action: { kind: "read-kept-writes", path: "/data/former-1" },
    });
  });

  it("only warns of another cluster that may have no leader", () => {
    const overview = cluster("Lff", { otherCluster: { url: "m9", isSuccessor: false, mayBeIdle: true } });
    expect(findProblems(overview)).toMatchObject([{ state: "warning", action: { kind: "choose-cluster" } }]);
    expect(summarizeHealth(overview).state).toBe("ok");
  });

  it("tells what healing waits for", () => {
    expect(findProblems({ ...cluster("Lff"), healing: "m3 must catch up." })).toMatchObject([
      { subject: "healing", text: "m3 must catch up" },
    ]);
  });

  it("names an alarm before a missing member, each with its next step", () => {
    const problems = findProblems({ ...cluster("Lfd"), alarms: [{ type: "NOSPACE", memberId: "0" }] });
    expect(problems.map(({ remedy }) => remedy)).toEqual([
      expect.stringContaining("compact"),
      expect.stringContaining("member remove 2"),
    ]);
  });
});

describe("the clocks of members", () => {
  it.each([
    [4000, []],
    [600_000, [expect.stringMatching(/^the clock of \S+ is 10 ?m.* behind that of \S+$/)]],
  ])("that are %d ms apart", (apartMs, texts) => {
    const overview = cluster("Lff");
    const members = overview.members.map((member, at) => ({
      ...member,
      state: { ...member.state!, machine: { ...member.state!.machine!, time: at === 0 ? 0 : apartMs } },
    }));
    const found = findProblems({ ...overview, members }).filter(({ subject }) => subject === "clocks");
    expect(found.map(({ text }) => text)).toEqual(texts);
  });
});
