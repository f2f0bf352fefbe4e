import {
  asks,
  copyUpTo,
  FENCE,
  FORK,
  REPLACED_AT,
  greeting,
  IDENTITY,
  LEADER,
  LINEAGE,
  next,
  OFFLINE,
  RAFT_NODE,
  RUN,
  says,
  successor,
} from "../testing/starting-member";
import type { Folder } from "./facts";
import type { Identity, MemberRecord, Retirement } from "./record";
import { retirementText } from "./with-data";

const noting = (more: Partial<MemberRecord>) => ({ record: { ...RUN, ...more } });
const being = (more: Partial<Identity>) => noting({ identity: { ...IDENTITY, ...more } });
const retired = (cause: Retirement["cause"], more: Partial<Retirement> = {}) =>
  noting({ retirement: { cause, clusterId: 8n, ...more } });
const GRANTED = { notices: [LEADER], trial: { kind: "granted", clusterId: 8n } };

describe("a start with sound data", () => {
  it("connects to the known peers, and runs without a warning", () => {
    expect(next({}, noting({ formerPeers: ["http://m3"] }), {}, OFFLINE)).toEqual({
      kind: "connect",
      network: { cluster: "c", brokerCluster: "c", ancestors: [], peers: ["http://m2", "http://m3"] },
    });
    expect(next({}, {}, {}, OFFLINE)).toHaveProperty("network.peers", ["http://m2"]);
    expect(next({ givenCluster: "c" })).toEqual({
      kind: "run",
      identity: IDENTITY,
      lineage: LINEAGE,
      data: "open",
      warnings: [],
    });
  });

  it("first greets every address that it knows, and waits for its own ones", () => {
    const folder = noting({ peerUrls: ["http://old"], formerPeers: ["http://m4"] });
    const [own, others] = [
      ["http://m1", "http://old"],
      ["http://m2", "http://m3", "http://m4"],
    ];
    expect(next({ givenPeers: ["http://m3"] }, folder, { greetings: undefined }, OFFLINE)).toEqual(
      asks("greetings", { urls: [...own, ...others], purpose: "start", waitsFor: own }),
    );
    expect(next({}, {}, { greetings: undefined })).toEqual(
      asks("greetings", { urls: ["http://m2"], purpose: "check" }),
    );
  });

  it.each([
    ["under its name at another member's address", greeting("m1", { url: "http://m2" }), OFFLINE],
    ["under its name in another cluster", greeting("m1", { brokerCluster: "c~9" }), OFFLINE],
    ["at its address while it listens there itself", greeting("m1"), {}],
  ])("is no clone of what answers %s", (_, answer, more) => {
    expect(next({}, {}, { greetings: [answer] }, more).kind).not.toBe("refuse");
  });

  it("greets nobody if it has no broker of its own, but looks for a failover even as a known rival", () => {
    expect(next({ hasOwnBroker: false }, {}, { greetings: undefined }).kind).toBe("run");
    expect(next({}, noting({ rivalId: 8n }), { greetings: undefined })).toMatchObject(asks("greetings"));
  });

  it("greets as a rival too while it is cautious, and keeps its data", () => {
    const folder = noting({ rivalId: 8n, vacated: [{ memberId: 1n, url: "http://old" }] });
    expect(next({}, folder, { greetings: undefined })).toMatchObject(asks("greetings"));
    expect(next({}, folder, { greetings: [successor(5)] }).kind).toBe("run");
  });

  it("says once how to separate a copy that has another token or address", () => {
    const advice = expect.stringMatching(/--force-new-cluster/);
    expect(next({ givenCluster: "d" })).toHaveProperty("warnings", [advice]);
    const moved = noting({ peerUrls: ["http://old"], vacated: [{ memberId: 1n, url: "http://old" }] });
    expect(next({ givenCluster: "d" }, moved)).toHaveProperty("warnings", [
      advice,
      expect.stringMatching(/name already, c$/),
    ]);
  });

  it("takes a raft-node's ids from its flags, unless healing has granted another", () => {
    const identity = { ...IDENTITY, peers: [] };
    const asking = noting({ admission: { memberId: 7n, isGranted: false } });
    expect(next(RAFT_NODE, asking)).toHaveProperty("identity", identity);
    expect(next({ ...RAFT_NODE, whenEmpty: "added" })).toHaveProperty("identity.origin", "joined");
    const granted = noting({ admission: { memberId: 7n, isGranted: true } });
    expect(next(RAFT_NODE, granted)).toHaveProperty("identity", {
      ...identity,
      memberId: 7n,
      origin: "joined",
    });
  });

  it("looks for a rival once after a takeover", () => {
    const done = { takeover: { kind: "done" } } as const;
    expect(next({}, {}, { greetings: undefined }, { ...done, ...OFFLINE })).toEqual(
      asks("greetings", { urls: IDENTITY.peers, purpose: "check" }),
    );
    expect(next({}, {}, {}, done).kind).toBe("run");
    expect(next({}, noting({ rivalId: 8n }), { greetings: [successor(5)] }, done).kind).toBe("run");
    expect(next({ hasOwnBroker: false }, {}, { greetings: undefined }, done).kind).toBe("run");
  });
});

describe("--force-new-cluster", () => {
  const force = { forceNewCluster: true };
  const forcedTo = (clusterId: bigint, token?: string) => being({ forced: { clusterId, token } });

  it("notes the voters that it leaves under the same name, and keeps the ancestors", () => {
    const ancestors = [{ clusterId: 3n }];
    const folder = noting({ lineage: { ...LINEAGE, ancestors }, formerPeers: ["http://m4"] });
    const voters = [{ name: "m2", peerUrls: ["http://m2"] }];
    expect(next(force, folder, { voters: undefined })).toEqual(asks("voters"));
    expect(next(force, folder, { voters })).toMatchObject({
      record: {
        lineage: { clusterId: 21n, ancestors },
        formerPeers: [],
        forcedFrom: { clusterId: 8n, voters },
      },
    });
  });

  it("keeps the name on shared brokers too, and asks for no voters if it gets a new one", () => {
    const shared = { ...force, hasOwnBroker: false };
    expect(next(shared)).toHaveProperty("record.identity.forced.clusterId", 21n);
    expect(next({ ...shared, givenCluster: "d" }, {}, { voters: undefined })).toMatchObject({
      record: { identity: { forced: { clusterId: 20n, token: "d" } }, forcedFrom: undefined },
    });
  });

  it("goes on with the stored id, without the former peers", () => {
    const flags = { ...force, givenCluster: "d" };
    const connection = next(flags, forcedTo(20n, "d"));
    expect(connection).toMatchObject({ kind: "connect", network: { brokerCluster: "d", peers: [] } });
    expect(next(flags, forcedTo(20n, "d"), {}, connection as object)).toMatchObject({
      ...{ kind: "run", data: "force", warnings: [] },
      identity: { cluster: "d", clusterId: 20n, peers: [], forced: { clusterId: 20n, token: "d" } },
    });
  });

  it("works again only with a token that is new", () => {
    for (const givenCluster of [undefined, "t", "c"])
      expect(next({ ...force, givenCluster }, forcedTo(8n, "t"))).toMatchObject({
        ...{ data: "open", identity: { forced: { clusterId: 8n, token: givenCluster } } },
        warnings: expect.arrayContaining([expect.stringMatching(/the last start had it/)]),
      });
    expect(next({ ...force, givenCluster: "d" }, forcedTo(8n, "t")).kind).toBe("write");
  });

  it("refuses damaged data", () => {
    expect(next(force, { fence: FENCE })).toMatchObject({ code: "fenced", ...says(/Leave the flag out/) });
  });

  it("gives a raft-node another mark each time, and no ancestors", () => {
    const drawing = (directoryId: string) =>
      next(
        { ...RAFT_NODE, ...force },
        { anchor: { memberId: 1n, clusterId: 3n } },
        {},
        { drawn: { directoryId } as never },
      );
    expect(drawing("a")).toMatchObject({ lineage: { ancestors: [] }, warnings: [] });
    expect(drawing("a")).not.toEqual(drawing("b"));
    expect(next({ ...RAFT_NODE, ...force })).toHaveProperty("lineage", LINEAGE);
  });
});

describe("a member of a replaced cluster", () => {
  const greetings = [successor(5)];
  const late = { ...copyUpTo(12), ledAt: REPLACED_AT + 1, wroteAt: REPLACED_AT + 1 };

  it("measures its data before it gives way", () => {
    expect(next({}, {}, { greetings, copy: undefined })).toEqual(asks("copy", { fork: FORK }));
  });

  it("goes by a peer that knows the fork", () => {
    const vague = greeting("m3", { ancestors: [{ clusterId: 8n, mark: 5 }] });
    for (const both of [
      [vague, ...greetings],
      [...greetings, vague],
    ])
      expect(next({}, {}, { greetings: both })).toHaveProperty("record.retirement", {
        cause: "replaced",
        clusterId: 8n,
      });
  });

  it("keeps later writes also if the new cluster was made from another ancestor", () => {
    const forkless = greeting("m3", { ancestors: [{ clusterId: 8n, mark: 5, replacedAt: REPLACED_AT }] });
    const copy = { ...late, fork: undefined };
    expect(next({}, {}, { greetings: [forkless], copy })).toHaveProperty("record.split.isHeld", true);
    const early = { ...copy, wroteAt: REPLACED_AT };
    expect(next({}, {}, { greetings: [forkless], copy: early })).toHaveProperty(
      "record.retirement.cause",
      "replaced",
    );
  });

  it("gives way with later writes if its data are retired, and keeps the first note of them", () => {
    const kept = { fromRevision: 3, toRevision: 8 };
    expect(next({}, retired("diverged", { kept }), { greetings, copy: late })).toHaveProperty(
      "record.retirement",
      {
        cause: "replaced",
        clusterId: 8n,
        kept,
      },
    );
  });

  it("keeps the writes that it has taken on older disks since the recovery, or reports them", () => {
    const record = (copy: ReturnType<typeof copyUpTo>) => next({}, {}, { greetings, copy });
    expect(record({ ...late, revision: 4 })).toHaveProperty("record.split.isHeld", true);
    const short = { ...copyUpTo(9), ledAt: REPLACED_AT + 1, revision: 4 };
    expect(record(short)).toHaveProperty("record.retirement.kept", { toRevision: 4 });
    for (const copy of [
      { ...short, ledAt: REPLACED_AT },
      { ...short, ...copyUpTo(10) },
    ])
      expect(record(copy)).toHaveProperty("record.retirement", { cause: "replaced", clusterId: 8n });
  });

  it("gives way if the successor has all its entries, whatever the clocks say", () => {
    const copy = { ...copyUpTo(10), ledAt: REPLACED_AT + 1, revision: 8 };
    expect(next({}, {}, { greetings, copy })).toHaveProperty("record.retirement.cause", "replaced");
  });

  it("asks the successor for a vote, and says which writes it sets aside", () => {
    const { record } = retired("replaced", { kept: { fromRevision: 7, toRevision: 8 } });
    const folder = {
      record: { ...record, rejoin: ["http://m2"], agreement: { clusterId: 8n, directories: new Map() } },
    };
    const step = (heard: object, more = {}) => next({}, folder, { notices: [LEADER], ...heard }, more);
    expect(step({ greetings }, OFFLINE)).toHaveProperty("network.brokerCluster", "c~9");
    expect(step({})).toMatchObject(asks("trial", { application: { id: 77n, requestedRole: "voter" } }));
    expect(step({ trial: { kind: "expired", why: "" } }).kind).toBe("refuse");
    expect(step(GRANTED)).toHaveProperty("note", expect.stringMatching(/hold revisions 7 to 8/));
  });
});

describe("healing", () => {
  const heal = { autoHeal: true };
  const state = { fence: { ...FENCE, part: "state", why: "bad block" } } as const;
  const lost = { contents: "log-lost" } as const;

  it("fetches a damaged state again without asking a leader, once there is room", () => {
    expect(next(heal, state, { room: undefined })).toEqual(asks("room", { part: "state" }));
    expect(next(heal, state, { room: { hindrance: "full" } })).toMatchObject({
      kind: "wait",
      ...says(/full/),
    });
    expect(next(heal, state)).toMatchObject({ part: "state", note: expect.stringMatching(/bad block/) });
  });

  it.each<[string, Partial<Folder>, bigint | undefined]>([
    ["a damaged log", { fence: { ...FENCE, memberId: 4n } }, 4n],
    ["a damaged state without its log", { ...state, ...lost }, 1n],
    ["a damaged state of retired data", { ...state, ...retired("rolled-back") }, 1n],
    ["retired data", retired("removed"), 1n],
    ["a lost log", lost, undefined],
  ])("asks the leader before it gives up %s", (_, folder, formerId) => {
    const application = { id: 77n, formerId, clusterId: 8n, committed: copyUpTo(10).committed };
    expect(next(heal, folder, { notices: [LEADER] })).toMatchObject(asks("trial", { application }));
  });

  it("measures only retired data, and notes the writes of diverged ones once", () => {
    expect(next(heal, retired("diverged", { fromIndex: 9 }), { copy: undefined })).toEqual(
      asks("copy", { fromIndex: 9 }),
    );
    expect(next(heal, { fence: FENCE }, { ...GRANTED, copy: undefined }).kind).toBe("set-aside");
    const kept = { fromRevision: 5, toRevision: 6 };
    const copy = { ...copyUpTo(10), fromRevision: 5 };
    expect(next(heal, retired("diverged"), { copy })).toHaveProperty("record.retirement.kept", kept);
    expect(next(heal, retired("diverged"), { copy: "unreadable" })).toHaveProperty(
      "record.retirement.kept",
      {},
    );
    expect(next(heal, retired("diverged", { kept }), GRANTED).kind).toBe("set-aside");
  });

  it("says why it waits", () => {
    expect(next(heal, lost)).toMatchObject(says(/sees no leader.*its log is gone$/));
  });

  it.each(["refused", "expired"])("ends, and keeps the data, if the verdict is %s", (kind) => {
    const heard = { notices: [LEADER], trial: { kind, why: "no" } };
    expect(next(heal, { fence: { ...FENCE, why: "a bad block" } }, heard)).toMatchObject({
      code: "fenced",
      text: expect.stringMatching(
        /^Cannot heal: no\. Its data are kept: a bad block\. Keep this directory [^.]+\.$/,
      ),
    });
    expect(next(heal, lost, heard)).toMatchObject(says(/data are kept: its log is gone/));
  });

  it("first notes that the member has run, and drops the addresses that it must not call", () => {
    const unrun = { ...being({ hasRun: false }), fence: FENCE };
    expect(next(heal, unrun, GRANTED)).toEqual({ kind: "write", record: RUN });
    const network = { cluster: "c", brokerCluster: "c", ancestors: [], peers: [], avoided: ["http://m3"] };
    const moved = { ...being({ peers: ["http://m2", "http://m3"] }), fence: FENCE };
    expect(next(heal, moved, GRANTED, { network })).toEqual({ kind: "write", record: RUN });
  });

  it("is refused without --auto-heal, with the advice for each kind of damage", () => {
    const remedy = { kind: "replace-member", id: "1" };
    expect(next({}, { fence: FENCE })).toMatchObject({ code: "fenced", text: "Cannot start: damaged" });
    expect(next({}, lost)).toMatchObject({ remedy, ...says(/its log in raft. is gone/) });
    expect(next({}, { ...lost, record: { hasBegun: true } })).toMatchObject({
      kind: "refuse",
      remedy: undefined,
    });
    expect(next({}, { contents: "empty" })).toMatchObject({ remedy, ...says(/is empty/) });
    expect(next({}, retired("diverged", { kept: {} }))).toMatchObject(says(/cp -a dir .*`quorate recover`/));
    expect(next(RAFT_NODE, retired("removed"))).toMatchObject(
      says(/they are\. It must not.*`quorate recover`/),
    );
  });

  it("replaces a member whose directory is empty, unless it was the only one", () => {
    expect(next(heal, { contents: "empty" })).toHaveProperty("record.admission.memberId", 77n);
    expect(next(heal, { contents: "empty" }, {}, OFFLINE).kind).toBe("connect");
    expect(next(heal, { contents: "empty", ...being({ peers: [] }) }).kind).toBe("refuse");
    expect(next({}, { contents: "empty", hasSetAside: true }).kind).toBe("write");
  });
});

it.each<[Retirement["cause"], Retirement["kept"], RegExp]>([
  ["removed", undefined, /has removed its id/],
  ["rolled-back", undefined, /knows a later start/],
  ["diverged", undefined, /holds writes, which/],
  ["removed", { fromRevision: 3, toRevision: 4 }, /holds revisions 3 to 4/],
  ["rolled-back", { fromRevision: 3, toRevision: 4 }, /holds revisions 3 to 4/],
])("data that are retired as %s with %j say so", (cause, kept, text) => {
  expect(retirementText({ cause, clusterId: 8n, kept })).toMatch(text);
});
