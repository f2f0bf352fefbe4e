import {
  copyUpTo,
  FENCE,
  FLAGS,
  IDENTITY,
  LEADER,
  LINEAGE,
  next,
  RUN,
  says,
  successor,
} from "../testing/starting-member";
import type { Answers, Facts, Flags, Greeting } from "./facts";
import { ANY_MARK } from "./lineage";

it.each([
  ["half-restored", /a restore into it was interrupted/],
  ["half-taken-over", /a takeover into dir did not finish/],
] as const)("no member starts in a folder that is %s", (contents, text) => {
  expect(next({}, { contents })).toMatchObject({ kind: "refuse", ...says(text) });
});

describe("a member with data", () => {
  it("opens them, whatever the flags of a new cluster say", () => {
    expect(next({ whenEmpty: "added", mustJoin: true })).toMatchObject({ kind: "run", data: "open" });
  });

  it("finishes an order before it looks at them", () => {
    expect(next({}, { unfinished: "recovery", fence: FENCE })).toEqual({ kind: "finish", work: "recovery" });
  });

  it.each([
    [10, undefined],
    [12, { fromRevision: 7, toRevision: 8 }],
  ])(
    "gives way to a recovered cluster, and notes what its log up to %i has beyond the fork",
    (index, kept) => {
      expect(next({}, {}, { greetings: [successor(5)], copy: copyUpTo(index) })).toMatchObject({
        kind: "write",
        record: { retirement: { cause: "replaced", kept }, rejoin: ["http://m2"] },
      });
    },
  );

  it.each([
    [{ kind: "wait", why: "" }, { kind: "wait" }],
    [{ kind: "refused", why: "" }, { kind: "refuse" }],
    [
      { kind: "granted", clusterId: 9n },
      { kind: "set-aside", part: "member" },
    ],
  ])("sets them aside only if the recovered cluster would admit it: %p", (trial, step) => {
    const record = {
      ...RUN,
      retirement: { cause: "replaced", clusterId: 8n },
      rejoin: ["http://m2"],
    } as const;
    const network = { cluster: "c", brokerCluster: "c~9", ancestors: successor(5).ancestors, peers: [] };
    expect(next({}, { record }, { notices: [LEADER], trial }, { network })).toMatchObject(step);
  });

  it("keeps them if the recovery was one of an earlier cluster with the same id", () => {
    expect(next({}, {}, { greetings: [successor(4)] })).toMatchObject({ kind: "run" });
  });

  it("keeps them if its cluster has had a leader beside the successor", () => {
    const record = { ...RUN, rivalId: 8n };
    expect(next({}, { record }, { greetings: [successor(5)] })).toMatchObject({ kind: "run" });
  });

  it("keeps them if it has just taken them over from etcd", () => {
    const step = next({}, {}, { greetings: [successor(ANY_MARK)] }, { takeover: { kind: "done" } });
    expect(step).toMatchObject({ kind: "write", record: { rivalId: 8n } });
  });

  it("reports data that it can't read when it gives way", () => {
    const step = next({}, {}, { greetings: [successor(5)], copy: "unreadable" });
    expect(step).toHaveProperty("record.retirement.kept", {});
  });

  it.each([
    ["its own address", "http://m1", "m1", "member-claimed"],
    ["the address of its last start", "http://old", "m1", "member-claimed"],
    ["an address that it has left to another member", "http://old", "m4", undefined],
  ])("is a clone if its name answers before it listens: %s", (_, url, name, code) => {
    const greetings = [{ url, name, cluster: "c", brokerCluster: "c", ancestors: [] }];
    const step = next(
      {},
      { record: { ...RUN, peerUrls: ["http://old"] } },
      { greetings },
      { network: undefined },
    );
    expect(step).toMatchObject(code ? { kind: "refuse", code } : { kind: "write" });
  });

  it("is no clone if it has swapped its volume with another member", () => {
    const greetings = [{ url: "http://old", name: "m1", cluster: "c", brokerCluster: "c", ancestors: [] }];
    const record = { ...RUN, peerUrls: ["http://old"] };
    const flags = { name: "m2", peerUrls: ["http://m2"] };
    expect(next(flags, { record }, { greetings }, { network: undefined }).kind).toBe("connect");
  });

  describe("at a new address", () => {
    const vacated = [{ memberId: 1n, url: "http://old" }];
    const moved = { ...RUN, peerUrls: ["http://old"], vacated };
    const at = (url: string): Greeting => ({
      url,
      name: "x",
      cluster: "c",
      brokerCluster: "c",
      ancestors: [],
    });

    it("notes the old one first, and then says that its data may be a copy", () => {
      expect(next({}, { record: { ...moved, vacated: undefined } })).toEqual({
        kind: "write",
        record: moved,
      });
      expect(next({}, { record: moved })).toHaveProperty("warnings", [
        expect.stringMatching(/http:..old.*--force-new-cluster/),
      ]);
    });

    it.each([
      ["no peer that is silent", [], ["http://m2", "http://old"]],
      ["a peer that answers", [at("http://m2")], ["http://old"]],
      ["nobody if its original answers", [at("http://m2"), at("http://old")], ["http://m2", "http://old"]],
    ])("calls %s", (_, greetings, avoided) => {
      expect(next({}, { record: moved }, { greetings }, { network: undefined })).toHaveProperty(
        "network.avoided",
        avoided,
      );
    });

    it("forgets all vacated addresses when it returns to one", () => {
      const record = { ...moved, vacated: [...vacated, { memberId: 2n, url: "http://m2" }] };
      expect(next({ peerUrls: ["http://old"] }, { record })).toEqual({
        kind: "write",
        record: { ...moved, vacated: undefined },
      });
    });

    it("doesn't give way to a recovery of its original", () => {
      const greetings = [{ ...successor(5), url: "http://old" }];
      expect(next({}, { record: moved }, { greetings })).toMatchObject({ kind: "run" });
    });

    it("connects anew if a peer answers while it waits for a healing", () => {
      const network = { cluster: "c", brokerCluster: "c", ancestors: [], peers: [], avoided: ["http://m2"] };
      const folder = { record: moved, fence: FENCE };
      expect(next({ autoHeal: true }, folder, {}, { network }).kind).toBe("wait");
      expect(next({ autoHeal: true }, folder, { greetings: [at("http://m2")] }, { network }).kind).toBe(
        "connect",
      );
    });
  });

  it("is no clone if it is the only member, because its copy takes no vote from it", () => {
    const greetings = [{ url: "http://m1", name: "m1", cluster: "c", brokerCluster: "c", ancestors: [] }];
    const record = { ...RUN, identity: { ...IDENTITY, peers: [] } };
    expect(next({}, { record }, { greetings }, { network: undefined }).kind).toBe("connect");
  });

  it("reports its writes if it gives way to a backup that may be of another cluster", () => {
    const step = next(
      {},
      {},
      { greetings: [successor(ANY_MARK)], copy: { ...copyUpTo(10), fork: undefined } },
    );
    expect(step).toHaveProperty("record.retirement.kept", { fromRevision: undefined, toRevision: 6 });
  });

  it("gives a forced raft-node a mark of its own, unless its log has the id already", () => {
    const flags = {
      forceNewCluster: true,
      hasOwnBroker: false,
      isApart: true,
      givenIds: { memberId: 1n, clusterId: 30n },
    };
    expect(next(flags, { anchor: { memberId: 1n, clusterId: 30n } })).not.toHaveProperty("lineage.mark");
    expect(next(flags, { anchor: { memberId: 1n, clusterId: 8n } })).toHaveProperty(
      "lineage.mark",
      expect.any(Number),
    );
  });

  it("stores the id of a forced cluster before it uses it", () => {
    expect(next({ forceNewCluster: true })).toMatchObject({
      record: { identity: { forced: { clusterId: 21n } } },
    });
  });

  it("ignores a --force-new-cluster that is left in place", () => {
    const record = { ...RUN, identity: { ...IDENTITY, forced: { clusterId: 8n, token: undefined } } };
    expect(next({ forceNewCluster: true }, { record })).toMatchObject({ kind: "run", data: "open" });
  });
});

describe("a member that must not vote with its data", () => {
  const retired = { record: { ...RUN, retirement: { cause: "rolled-back", clusterId: 8n } } } as const;
  const granted = { notices: [LEADER], trial: { kind: "granted", clusterId: 8n } };

  it("says how to replace it", () => {
    expect(next({}, retired)).toMatchObject({ kind: "refuse", remedy: { kind: "replace-member", id: "1" } });
  });

  it.each([retired, { fence: FENCE }])("heals only once a leader would admit it", (folder) => {
    expect(next({ autoHeal: true }, folder)).toMatchObject({
      kind: "wait",
      remedy: { kind: "restore-majority" },
    });
    expect(next({ autoHeal: true }, folder, granted)).toMatchObject({ kind: "set-aside", part: "data" });
  });

  it("doesn't vote again because a raft-node still has --force-new-cluster", () => {
    const flags = {
      isApart: true,
      givenIds: { memberId: 1n, clusterId: 8n },
      hasOwnBroker: false,
      forceNewCluster: true,
    };
    expect(next(flags, retired).kind).toBe("refuse");
    expect(next({ ...flags, givenIds: { memberId: 1n, clusterId: 9n } }, retired)).toMatchObject({
      data: "force",
    });
  });

  it("doesn't ask the leader of another cluster", () => {
    const notices = [{ ...LEADER, lineage: { ...LINEAGE, mark: 6 } }];
    expect(next({ autoHeal: true }, retired, { ...granted, notices })).toMatchObject({
      kind: "wait",
      remedy: { kind: "choose-cluster" },
    });
  });

  it("first notes the writes that the leader lacks", () => {
    const heard = { ...granted, trial: { ...granted.trial, lacksEntry: true } };
    expect(next({ autoHeal: true }, retired, heard)).toMatchObject({
      record: { retirement: { kept: { toRevision: 6 } } },
    });
  });

  it("never sets the only copy aside", () => {
    const fence = { ...FENCE, isOnlyCopy: true };
    expect(next({ autoHeal: true }, { fence }, granted)).toMatchObject({ kind: "refuse", code: "fenced" });
  });

  it("doesn't force the empty directory that healing has left", () => {
    const folder = {
      contents: "empty",
      hasSetAside: true,
      record: { hasBegun: false, identity: IDENTITY },
    } as const;
    expect(next({ autoHeal: true, forceNewCluster: true }, folder)).toMatchObject({
      record: { admission: { memberId: 77n, isGranted: false } },
    });
  });
});

describe("a member without data", () => {
  const empty = { contents: "empty", record: { hasBegun: false, directoryId: "d" } } as const;
  const applying = { ...empty, record: { ...empty.record, admission: { memberId: 7n, isGranted: false } } };

  it("begins a cluster if it is the only founder, and hears nobody", () => {
    expect(next({}, empty)).toMatchObject({ record: { agreement: { clusterId: 8n } } });
  });

  it.each<[string, Partial<Flags>, Partial<Answers>, Partial<Facts>]>([
    ["others may still call", { loneWaitMs: 3500 }, {}, {}],
    ["it hears a member", {}, { notices: [{ ...LEADER, leader: undefined }] }, {}],
    ["it has heard a member before", {}, {}, { met: ["m2"] }],
  ])("begins none if %s", (_why, flags, heard, more) => {
    expect(next(flags, empty, heard, more).kind).toBe("wait");
  });

  it("begins none where data were set aside", () => {
    expect(next({}, { ...empty, hasSetAside: true })).toMatchObject({
      record: { admission: { memberId: 77n } },
    });
  });

  it("asks under the stored id after a restart, and under a new one if that was removed", () => {
    expect(next({}, applying, { notices: [LEADER] })).toMatchObject({
      question: { application: { id: 7n } },
    });
    const verdict = { kind: "expired", why: "", askedId: 7n };
    expect(next({}, applying, { notices: [LEADER], verdict })).toMatchObject({
      record: { admission: { memberId: 77n } },
    });
  });

  it("waits for the recovered cluster, although the one that it has left answers", () => {
    const left = { ...empty, record: { hasBegun: false, rejoin: ["http://m2"] } };
    const greetings = [{ url: "http://m3", cluster: "c", brokerCluster: "c", ancestors: [] }];
    expect(next({}, left, { greetings }, { network: undefined }).kind).toBe("wait");
  });

  it("joins neither of two clusters", () => {
    const notices = [LEADER, { ...LEADER, lineage: { clusterId: 9n, ancestors: [] } }];
    expect(next({}, applying, { notices })).toMatchObject({
      kind: "wait",
      remedy: { kind: "choose-cluster" },
    });
  });

  it.each([
    [[], "write"],
    [["http://m1:2379"], "refuse"],
  ])("takes the id that a person has added only if it has never run: %j", (clientUrls, kind) => {
    const members = {
      clusterId: 8n,
      members: [{ id: 4n, peerUrls: FLAGS.peerUrls, clientUrls, role: "voter" }],
    };
    expect(next({ whenEmpty: "added" }, empty, { members, notices: [LEADER] }).kind).toBe(kind);
  });
});

describe("an empty raft-node that a person has added", () => {
  const flags = {
    whenEmpty: "added",
    hasOwnBroker: false,
    isApart: true,
    givenIds: { memberId: 3n, clusterId: 8n },
  } as const;
  const empty = { contents: "empty", record: { hasBegun: false } } as const;
  const leaderless = { ...LEADER, leader: undefined };
  const begins = { kind: "write", record: { identity: { memberId: 3n }, lineage: LINEAGE } };

  it.each<readonly [string, boolean, Partial<Answers>, object]>([
    ["waits while no member tells it the mark", false, {}, { kind: "wait" }],
    ["begins beside earlier builds", false, { notices: [LEADER], past: "unknown" }, begins],
    ["ends if it has run before", false, { notices: [LEADER], past: "has-run" }, { kind: "refuse" }],
    [
      "ends if it was a founder in another directory",
      false,
      { notices: [leaderless, LEADER], past: "has-founded" },
      { kind: "refuse" },
    ],
    ["begins if the majority needs it", true, { notices: [leaderless], past: "never-ran" }, begins],
    [
      "waits for a leader if nobody knows its past",
      true,
      { notices: [leaderless], past: "unknown" },
      { kind: "wait" },
    ],
  ])("%s", (_, autoHeal, heard, step) => {
    expect(next({ ...flags, autoHeal }, empty, heard)).toMatchObject(step);
  });
});
