import {
  asks,
  EMPTY,
  IDENTITY,
  LEADER,
  LINEAGE,
  next,
  OFFLINE,
  RAFT_NODE,
  says,
} from "../testing/starting-member";
import { decide } from "./decide";
import type { Facts, Flags } from "./facts";
import { lineageMarkOf } from "./lineage";
import { NO_RECORD, type MemberRecord } from "./record";

const UNUSED = { contents: "empty", record: NO_RECORD } as const;
const noting = (more: Partial<MemberRecord>) => ({ ...EMPTY, record: { ...EMPTY.record, ...more } });
const AGREEMENT = { clusterId: 8n, directories: new Map([[1n, "d"]]) };
const APPLIES = { kind: "write", record: { admission: { memberId: 77n } } };
const FOLLOWER = { ...LEADER, sender: 3n, leader: undefined };
const joinsAs = (memberId: bigint) => ({
  kind: "write",
  record: { identity: { memberId, origin: "joined" } },
});
const listed = (id: bigint, name: string, hasRun: boolean) => ({
  ...{ id, peerUrls: [`http://${name}`], role: "voter" },
  clientUrls: hasRun ? ["http://client"] : [],
});
const list = (...members: object[]) => ({ clusterId: 8n, members: [listed(2n, "m2", true), ...members] });

describe("a first start", () => {
  it.each<[string, Partial<Flags>, boolean]>([
    ["a founder", {}, true],
    ["an added raft-node", { ...RAFT_NODE, whenEmpty: "added" }, true],
    ["an added member", { whenEmpty: "added" }, false],
    ["a member with --join", { mustJoin: true }, false],
  ])("refuses --force-new-cluster for %s: %p", (_, flags, isRefused) => {
    expect(next({ ...flags, forceNewCluster: true }, EMPTY).kind === "refuse").toBe(isRefused);
  });

  it.each<[string, Partial<Flags>, boolean]>([
    ["a founder", {}, false],
    ["a raft-node", RAFT_NODE, true],
    ["an added member", { whenEmpty: "added" }, true],
    ["a member with --join", { whenEmpty: "added", mustJoin: true }, false],
  ])("refuses a directory with other files for %s: %p", (_, flags, isRefused) => {
    expect(next(flags, { ...EMPTY, contents: "other-files" }).kind === "refuse").toBe(isRefused);
  });

  it("refuses another token only for a founder whose id depends on it", () => {
    const identity = { ...IDENTITY, hasRun: false, cluster: "d" };
    expect(next({}, noting({ identity }))).toMatchObject(says(/of the cluster d, not of c/));
    expect(next({}, noting({ identity: { ...identity, cluster: "c" } })).kind).toBe("write");
    expect(next({}, noting({ identity: { ...identity, origin: "joined" } })).kind).toBe("wait");
    expect(next(RAFT_NODE, noting({ identity })).kind).toBe("write");
  });

  it("takes the directory of an existing raft-node for lost, unless a first start has begun in it", () => {
    const existing = { ...RAFT_NODE, whenEmpty: "lost" } as const;
    const healing = { ...existing, autoHeal: true };
    expect(next(existing, UNUSED)).toMatchObject(says(/must not come back under its id/));
    expect(next(existing, { ...UNUSED, hasSetAside: true })).toMatchObject(APPLIES);
    expect(next(existing, EMPTY)).toHaveProperty("record.agreement");
    expect(next(healing, UNUSED)).toMatchObject(APPLIES);
    expect(next(healing, noting({ agreement: AGREEMENT }))).toHaveProperty("record.identity.memberId", 1n);
    const identity = { ...IDENTITY, hasRun: false, origin: "joined" } as const;
    expect(next(healing, noting({ identity }))).toMatchObject(joinsAs(1n));
    expect(next(healing, noting({ identity: { ...identity, memberId: 4n } }))).toMatchObject(APPLIES);
  });

  it("with --join at shared brokers waits a while for any member", () => {
    const flags = { mustJoin: true, hasOwnBroker: false, joinWaitMs: 5000 };
    expect(next(flags, EMPTY, { notices: undefined })).toEqual(asks("notices"));
    expect(next(flags, EMPTY, {}, { elapsedMs: 4999 })).toEqual({ kind: "wait" });
    expect(next(flags, EMPTY, {}, { elapsedMs: 5000 })).toMatchObject({
      code: "join-unanswered",
      ...says(/within 5 s/),
    });
    expect(next(flags, EMPTY, { notices: [FOLLOWER] })).toMatchObject(APPLIES);
    const applying = noting({ admission: { memberId: 7n, isGranted: false } });
    expect(next(flags, applying, {}, { elapsedMs: 5000 }).kind).toBe("wait");
    expect(next({ ...flags, hasOwnBroker: true }, EMPTY)).toMatchObject(APPLIES);
  });
});

describe("a start on the data of etcd", () => {
  const etcd = { memberId: 4n, clusterId: 8n, cluster: "e", peers: ["http://m2"] };
  const folder = { ...UNUSED, etcd };
  const on = (cluster: string) => ({
    network: { cluster, brokerCluster: cluster, ancestors: [], peers: etcd.peers },
  });
  const identity = { ...etcd, name: "m1", origin: "joined", hasRun: false };

  it("connects to etcd's peers, and takes over under etcd's ids", () => {
    expect(next({}, folder, {}, OFFLINE)).toEqual({ kind: "connect", ...on("e") });
    expect(next({}, folder, {}, on("e"))).toEqual({
      kind: "take-over",
      identity,
      gaveUpPreferredName: false,
    });
    expect(next({}, folder, {}, { takeover: { kind: "done" } })).toMatchObject(joinsAs(4n));
  });

  it("changes to the name that the others use", () => {
    const takeover = { kind: "renamed", cluster: "f", gaveUpPreferredName: true } as const;
    expect(next({}, folder, {}, { takeover, ...on("f") })).toMatchObject({
      identity: { cluster: "f" },
      gaveUpPreferredName: true,
    });
  });

  it("talks to nobody if it is forced", () => {
    expect(next({ forceNewCluster: true, givenCluster: "c" }, folder, {}, OFFLINE)).toMatchObject({
      identity: { ...identity, cluster: "c", forced: { clusterId: 21n, token: "c" } },
    });
  });
});

describe("an empty founder", () => {
  const founders = [2n, 1n, 3n].map((id) => ({ id, name: `m${id}` }));
  const answering = (...answers: (object | undefined)[]) => ({
    founders: answers.map((answer, at) => ({ id: BigInt(at + 2), name: `m${at + 2}`, answer })),
  });
  const empty = { kind: "empty", directoryId: "e", without: [] };
  const begunWith = (directory?: string, copy?: object) => ({
    ...{ kind: "begun", copy },
    agreement: directory && { clusterId: 8n, directories: new Map([[1n, directory]]) },
  });
  const step = (heard: object, flags: Partial<Flags> = {}, more = {}) =>
    next({ founders, ...flags }, EMPTY, heard, more);

  it("gives its directory an id, asks the others, agrees with them, and stores who it is", () => {
    expect(next({ founders }, UNUSED)).toEqual({
      kind: "write",
      record: { hasBegun: false, directoryId: "new" },
    });
    expect(step({ founders: undefined })).toEqual(asks("founders", { self: 1n }));
    expect(step({ ...answering(empty, empty), notices: undefined })).toEqual(asks("notices"));
    expect(step(answering(empty, empty))).toHaveProperty("record.lineage", { clusterId: 8n, ancestors: [] });
    expect(next({ founders }, noting({ agreement: AGREEMENT }))).toHaveProperty("record.identity", {
      ...IDENTITY,
      hasRun: false,
      peers: [],
    });
  });

  it("marks a cluster whose id comes from the flags", () => {
    expect(next(RAFT_NODE, EMPTY)).toHaveProperty(
      "record.lineage.mark",
      lineageMarkOf(AGREEMENT.directories),
    );
  });

  it("follows an agreement that names its directory, although the cluster runs", () => {
    expect(step({ ...answering(begunWith("d"), undefined), notices: [LEADER] })).toHaveProperty(
      "record.agreement",
      AGREEMENT,
    );
  });

  it("begins with the initial backup, or not at all", () => {
    const folder = noting({ agreement: { ...AGREEMENT, hasInitialBackup: true } });
    expect(next({ hasInitialBackup: true }, folder)).toEqual({ kind: "finish", work: "initial-backup" });
    expect(next({}, folder)).toMatchObject(says(/same --initial-backup/));
  });

  it("waits for calls only if it is the only founder, on the brokers of a new cluster", () => {
    const patient = { loneWaitMs: 3500 };
    expect(next(patient, EMPTY, {}, { elapsedMs: 1000 })).toEqual({ kind: "wait", ms: 2500 });
    expect(next(patient, EMPTY, {}, { elapsedMs: 3500 }).kind).toBe("write");
    expect(step(answering(empty, empty), patient).kind).toBe("write");
    const network = { cluster: "c", brokerCluster: "c~9", ancestors: [], peers: [] };
    expect(next(patient, EMPTY, {}, { network })).toMatchObject(says(/it has run/));
  });

  it("names the founders that are missing, and waits in silence for the one that decides", () => {
    const remedy = { kind: "start-founders", members: ["m3"], mayLeaveOut: true };
    expect(step(answering(empty, undefined))).toMatchObject({ kind: "wait", remedy, isUsual: true });
    expect(step(answering(empty, undefined), RAFT_NODE)).toHaveProperty("remedy.mayLeaveOut", false);
    expect(step({ ...answering(empty, undefined), notices: [LEADER] })).toMatchObject(says(/it has run/));
    const first = { founders: [{ id: 0n, name: "m0", answer: empty }], notices: undefined };
    expect(step(first)).toEqual({ kind: "wait" });
  });

  it("waits for a member that it has met with data, until that one is empty or given up", () => {
    const met = { met: ["m3"] };
    expect(step(answering(empty, undefined), {}, met)).toMatchObject(
      says(/has none of its data. They are on m3$/),
    );
    expect(step(answering(empty, empty), {}, met).kind).toBe("write");
    expect(step(answering(empty, undefined), { without: [3n] }, met).kind).toBe("write");
  });

  it("says where the data are while the cluster doesn't serve", () => {
    const copy = { revision: 5, lastIndex: 9 };
    expect(step({ ...answering(begunWith("lost", copy), begunWith()), notices: [FOLLOWER] })).toMatchObject({
      ...{ kind: "wait", remedy: { kind: "restore-majority" }, isUsual: true },
      ...says(/has lost its data. They are on m2 \(revision 5, raft index 9\), m3$/),
    });
    expect(step({ ...answering(empty, empty), notices: [FOLLOWER] })).toMatchObject(
      says(/none of its data$/),
    );
  });

  it.each<[string, string | undefined, object[], object]>([
    ["joins if it has never run", undefined, [listed(1n, "old", false)], joinsAs(1n)],
    ["joins under the id with which it was added again", "lost", [listed(5n, "m1", false)], joinsAs(5n)],
    [
      "ends if it has run",
      undefined,
      [listed(1n, "m1", true)],
      { remedy: { kind: "replace-member", id: "1" } },
    ],
    [
      "ends if it has lost its directory",
      "lost",
      [listed(1n, "m1", false)],
      { remedy: { kind: "replace-member" } },
    ],
    [
      "ends if it is not listed",
      undefined,
      [],
      { remedy: { kind: "add-member" }, ...says(/does not know it/) },
    ],
  ])("beside a cluster that serves %s", (_, directory, members, expected) => {
    const heard = { ...answering(begunWith(directory), undefined), members: list(...members) };
    expect(step(heard)).toMatchObject(expected);
  });

  it.each<[string, string | undefined, object, object]>([
    ["joins if it has never run", undefined, listed(1n, "old", false), joinsAs(1n)],
    ["joins if it was added again", "lost", listed(5n, "m1", false), joinsAs(5n)],
    ["waits if it has lost its directory", "lost", listed(1n, "m1", false), { kind: "wait" }],
    ["waits if it has run", undefined, listed(1n, "m1", true), { kind: "wait" }],
    ["waits if another one is missing", undefined, listed(5n, "m5", false), { kind: "wait" }],
  ])("beside a cluster that needs one more voter %s", (_, directory, member, expected) => {
    const heard = answering(begunWith(directory), undefined);
    expect(step({ ...heard, members: undefined })).toEqual(asks("members"));
    expect(step({ ...heard, reports: undefined })).toEqual(asks("reports"));
    expect(step({ ...heard, reports: [{ ...list(member), memberId: 2n, appliedIndex: 3 }] })).toMatchObject(
      expected,
    );
  });

  it("as a raft-node is replaced only once the cluster has a leader", () => {
    const lost = answering(begunWith("lost"), begunWith("lost", { hasLeader: false }));
    const healing = { ...RAFT_NODE, autoHeal: true };
    expect(step({ ...lost, notices: [FOLLOWER] }, healing).kind).toBe("wait");
    expect(step({ ...lost, notices: [FOLLOWER, LEADER] }, healing)).toMatchObject(APPLIES);
    const led = answering(begunWith("lost"), begunWith("lost", { hasLeader: true }));
    expect(step(led, RAFT_NODE)).toHaveProperty("remedy.id", "1");
  });
});

describe("an empty member that a person has added", () => {
  const added = { whenEmpty: "added" } as const;

  it("waits for the list of members, and takes the id at its peer URLs, in any order", () => {
    expect(next(added, EMPTY, { members: undefined })).toEqual(asks("members"));
    expect(next(added, EMPTY)).toMatchObject({ kind: "wait", remedy: { kind: "restore-majority" } });
    const members = list({ ...listed(4n, "", false), peerUrls: ["c", "a", "b"] });
    expect(next({ ...added, peerUrls: ["b", "c", "a"] }, EMPTY, { members })).toMatchObject(joinsAs(4n));
  });

  it("is admitted without being listed only with --auto-heal, or by a recovered cluster", () => {
    const members = list();
    expect(next(added, EMPTY, { members, notices: undefined })).toEqual(asks("notices"));
    expect(next(added, EMPTY, { members })).toMatchObject(says(/no member has the peer URL http:..m1/));
    expect(next({ ...added, autoHeal: true }, EMPTY, { members })).toMatchObject(APPLIES);
    const notices = [{ ...LEADER, lineage: { ...LINEAGE, ancestors: [{ clusterId: 3n }] } }];
    expect(next(added, EMPTY, { members, notices })).toMatchObject(APPLIES);
    const network = { cluster: "c", brokerCluster: "c~9", ancestors: [], peers: [] };
    expect(next(added, EMPTY, { members, notices: [LEADER] }, { network }).kind).toBe("refuse");
  });

  describe("as a raft-node", () => {
    const node = { ...RAFT_NODE, ...added };
    const healing = { ...node, autoHeal: true };
    const stranger = { ...LEADER, sender: 9n, lineage: { clusterId: 9n, ancestors: [] } };

    it("asks the members of its own cluster for its past", () => {
      expect(next(node, UNUSED, { notices: undefined })).toEqual(asks("notices"));
      expect(next(node, UNUSED)).toMatchObject({ remedy: { kind: "restore-majority" }, isUsual: true });
      expect(next(node, UNUSED, { notices: [stranger] })).toHaveProperty("remedy.kind", "choose-cluster");
      expect(next(node, UNUSED, { notices: [stranger, LEADER] })).toEqual(
        asks("past", { self: 1n, asked: [2n], clusterIdentity: { clusterId: 8n } }),
      );
    });

    it("repeats a first start unless it has run elsewhere since", () => {
      const begun = noting({ identity: { ...IDENTITY, hasRun: false, origin: "joined" } });
      expect(next(healing, begun, { notices: [LEADER], past: "never-ran" })).toMatchObject(joinsAs(1n));
      expect(next(node, begun, { notices: [LEADER], past: "has-run" })).toHaveProperty("remedy.id", "1");
    });

    it("begins if the founders may have agreed on this directory", () => {
      expect(next(node, EMPTY, { notices: [LEADER], past: "has-founded" })).toMatchObject(joinsAs(1n));
      expect(next(node, UNUSED, { notices: [LEADER], past: "has-run" })).toHaveProperty("remedy.id", "1");
    });

    it.each([
      [undefined, asks("trial", { application: { id: 77n, requestedRole: "return", clusterId: 8n } })],
      [{ kind: "granted" }, APPLIES],
      [{ kind: "refused" }, joinsAs(1n)],
      [{ kind: "expired" }, joinsAs(1n)],
    ])("with --auto-heal asks the leader whether it has had a later id: %j", (trial, expected) => {
      expect(next(healing, UNUSED, { notices: [FOLLOWER, LEADER], past: "never-ran", trial })).toMatchObject(
        expected,
      );
    });
  });
});

describe("an empty founder that a recovered cluster has called", () => {
  it("asks again if the brokers have connected only after its question for the notices", () => {
    const founders = [1n, 2n, 3n].map((id) => ({ id, name: `m${id}` }));
    const flags = { name: "m2", cluster: "c", whenEmpty: "found", hasOwnBroker: true, founders };
    const brokers = { cluster: "c", brokerCluster: "c~9" };
    const facts = {
      flags: { ...flags, peerUrls: ["http://m2"], givenPeers: [], without: [] },
      folder: { contents: "empty", record: { hasBegun: false, directoryId: "new" } },
      network: { ...brokers, ancestors: [], peers: [] },
      met: [],
      heard: {
        ...{ greetings: [], callers: [brokers], notices: [], founders: [founders[0], founders[2]] },
        members: { clusterId: 9n, members: [{ id: 7n, peerUrls: ["http://m1"], clientUrls: [] }] },
      },
    };
    expect(decide(facts as unknown as Facts)).toEqual({ kind: "wait" });
  });
});
