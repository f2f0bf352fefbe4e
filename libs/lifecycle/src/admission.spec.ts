import { roleOfLearnerFlag } from "@quorate/quorum";
import {
  asks,
  EMPTY,
  factsOf,
  IDENTITY,
  LEADER,
  LINEAGE,
  next,
  OFFLINE,
  RAFT_NODE,
  says,
} from "../testing/starting-member";
import { begin, reportForAwaitedVoter, requestedRoleOf } from "./admission";
import type { Facts, Flags, MemberReport } from "./facts";
import type { MemberRecord } from "./record";

/** `members` has a letter for each member: "s" is the one that asks, "t" has never run either, and a capital is a learner. */
function report(from: string, members: string, appliedIndex = 5): MemberReport {
  const idOf = (name: string) => BigInt(name.toLowerCase().charCodeAt(0));
  const listed = Array.from(members, (name) => ({
    id: idOf(name),
    peerUrls: [],
    clientUrls: "st".includes(name) ? [] : ["http://client:1"],
    role: roleOfLearnerFlag(name < "a"),
  }));
  return { clusterId: 1n, memberId: idOf(from), appliedIndex, members: listed };
}

const chosen = (reports: MemberReport[]) =>
  reportForAwaitedVoter(reports, ({ id }) => id === BigInt("s".charCodeAt(0)));

describe("a new voter without a confirmed list of members", () => {
  it.each([
    ["as", "a", true],
    ["abs", "a", true],
    ["abs", "ab", false],
    ["abcs", "ab", true],
    ["abcs", "a", false],
    ["abcds", "ab", true],
    ["abcds", "abc", false],
    ["abcst", "a", true],
    ["abcst", "at", true],
    ["abcdst", "a", false],
    ["aS", "a", false],
    ["abS", "a", false],
    ["abCs", "c", false],
    ["ab", "a", false],
    ["as", "s", false],
    ["as", "", false],
  ])("among %s, of which %s answer, starts: %s", (members, answering, starts) => {
    expect(chosen(Array.from(answering, (from) => report(from, members))) !== undefined).toBe(starts);
  });

  it("goes by the member that has applied most", () => {
    expect(chosen([report("a", "abc", 4), report("b", "abcs", 5)])?.appliedIndex).toBe(5);
    expect(chosen([report("a", "abc", 6), report("b", "abcs", 5)])).toBeUndefined();
  });
});

const noting = (more: Partial<MemberRecord>) => ({ ...EMPTY, record: { ...EMPTY.record, ...more } });
const NETWORK = { cluster: "d", brokerCluster: "d", ancestors: [], peers: [] };
const ANCESTORS = [{ clusterId: 3n }];

describe("an applicant", () => {
  const asking = { memberId: 7n, isGranted: false };
  const granted = { memberId: 7n, isGranted: true };
  const told = (kind: string, askedId = 7n) => ({
    notices: [LEADER],
    verdict: { kind, why: "no", clusterId: 8n, askedId },
  });
  const step = (heard: object, flags = {}) => next(flags, noting({ admission: asking }), heard);

  it("asks the leader of the cluster in its flags", () => {
    expect(step({ notices: undefined })).toEqual(asks("notices"));
    expect(step({ notices: [LEADER] }, RAFT_NODE)).toEqual(
      asks("verdict", { leader: LEADER, application: { id: 7n, requestedRole: "return", clusterId: 8n } }),
    );
    expect(step({ notices: [{ ...LEADER, leader: undefined }] })).toHaveProperty(
      "remedy.kind",
      "restore-majority",
    );
    const other = { ...LEADER, lineage: { clusterId: 9n, ancestors: [] } };
    const notices = [{ ...other, sender: 3n }, other];
    expect(step({ notices }, RAFT_NODE)).toHaveProperty("remedy.kind", "choose-cluster");
  });

  it.each(["granted", "expired"])("ignores that an earlier id was %s", (kind) => {
    expect(step(told(kind, 6n))).toMatchObject(asks("verdict"));
  });

  it("waits, or forgets its id and ends, as the leader says", () => {
    expect(step(told("wait"))).toEqual({ kind: "wait", text: "healing waits: no" });
    expect(step(told("refused"))).toMatchObject({
      record: { ...EMPTY.record, admission: undefined },
      ...says(/: no\.$/),
    });
  });

  it("stores its admission, and then creates its data", () => {
    const stored = step(told("granted"));
    const identity = { ...IDENTITY, memberId: 7n, origin: "joined", hasRun: false, peers: [] };
    expect(stored).toEqual({
      ...{ kind: "write", note: expect.stringMatching(/admitted/) },
      record: { ...EMPTY.record, identity, lineage: LINEAGE, admission: granted },
    });
    const { record } = stored as { record: MemberRecord };
    expect(next({}, noting(record), told("granted"))).toEqual({
      kind: "run",
      identity,
      lineage: LINEAGE,
      data: "create",
      warnings: [],
    });
    expect(next({}, noting({ ...record, admission: asking }), told("granted"))).toEqual(stored);
    expect(next({ forceNewCluster: true }, noting(record), told("granted"))).toMatchObject({
      ...{ identity: { forced: { clusterId: 8n } }, warnings: [expect.stringMatching(/no effect/)] },
    });
  });

  it("gives up a granted id with its directory, because it may have voted under it", () => {
    expect(next({}, noting({ admission: granted, directoryId: undefined }))).toHaveProperty(
      "record.admission.memberId",
      77n,
    );
    expect(next({}, noting({ admission: asking, directoryId: undefined })).kind).toBe("wait");
  });

  it("sets the log of a start under another id aside", () => {
    expect(next({ mustJoin: true }, { ...EMPTY, contents: "unused-log" })).toMatchObject({
      kind: "set-aside",
      part: "data",
    });
  });

  it.each<[string, Flags["requestedRole"], Partial<MemberRecord>, Partial<Facts>, string]>([
    ["what its flags say", "voter", {}, OFFLINE, "voter"],
    [
      "only its former place from a caller",
      "voter",
      {},
      { network: { ...NETWORK, hasCalled: true } },
      "return",
    ],
    ["a vote as a former member", "return", { rejoin: [] }, {}, "voter"],
    [
      "a vote from a recovered cluster",
      "return",
      {},
      { network: { ...NETWORK, ancestors: ANCESTORS } },
      "voter",
    ],
    ["no vote as a spare", "spare", { rejoin: [] }, {}, "spare"],
  ])("asks for %s", (_, requestedRole, record, more, role) => {
    expect(requestedRoleOf(factsOf({ requestedRole }, noting(record), { notices: undefined }, more))).toBe(
      role,
    );
  });
});

describe("a member that begins", () => {
  const ids = { memberId: 1n, clusterId: 8n, origin: "joined" } as const;
  const step = (heard: object, record: Partial<MemberRecord> = {}, more = {}) =>
    begin(factsOf({}, noting(record), heard, more), ids);
  const follower = (mark: number, more = {}) => ({
    ...LEADER,
    sender: 3n,
    lineage: { ...LINEAGE, mark },
    ...more,
  });
  const stored = { identity: IDENTITY, lineage: LINEAGE };

  it.each<Partial<MemberRecord>>([
    { identity: { ...IDENTITY, memberId: 4n } },
    { identity: { ...IDENTITY, clusterId: 4n } },
    { lineage: { ...LINEAGE, clusterId: 4n } },
    { lineage: undefined },
    { directoryId: undefined },
  ])("writes its record first if a part is missing or of another start: %#", (change) => {
    expect(step({}, stored).kind).toBe("run");
    expect(step({}, { ...stored, ...change })).toMatchObject({
      record: { identity: { ...ids, hasRun: true, peers: IDENTITY.peers }, directoryId: expect.any(String) },
    });
  });

  it("takes the lineage of the leader, or else the one on which the members agree", () => {
    expect(step({ notices: undefined })).toEqual(asks("notices"));
    expect(step({ notices: [follower(6), LEADER] })).toHaveProperty("record.lineage", LINEAGE);
    const [earlier, stranger] = [undefined, { ...LINEAGE, clusterId: 9n }].map((lineage) => ({
      ...LEADER,
      lineage,
    }));
    expect(step({ notices: [earlier, stranger, follower(5), follower(5)] })).toHaveProperty(
      "record.lineage",
      LINEAGE,
    );
    expect(step({ notices: [follower(5), follower(5), follower(6)] })).toHaveProperty(
      "remedy.kind",
      "choose-cluster",
    );
  });

  it("takes the name and the ancestors from the brokers if no member tells them", () => {
    expect(step({}, {}, { network: { ...NETWORK, ancestors: ANCESTORS } })).toMatchObject({
      record: { identity: { cluster: "d" }, lineage: { clusterId: 8n, ancestors: ANCESTORS } },
    });
    expect(step({}, {}, OFFLINE)).toMatchObject({
      record: { identity: { cluster: "c" }, lineage: { ancestors: [] } },
    });
  });

  it("asks nobody for the lineage that it has agreed on, unless it is admitted anew", () => {
    const folder = noting({ agreement: { clusterId: 8n, directories: new Map() } });
    const facts = factsOf({}, folder, { notices: undefined });
    expect(begin(facts, ids).kind).toBe("write");
    expect(begin(facts, ids, { memberId: 1n, isGranted: true })).toEqual(asks("notices"));
  });

  it("learns the addresses that the members of its cluster have vacated", () => {
    const [own, other] = ["http://a", "http://b"].map((url) => [{ memberId: 3n, url }]);
    const notices = [LEADER, follower(5, { vacated: own }), follower(6, { vacated: other })];
    expect(step({ notices })).toHaveProperty("record.vacated", own);
  });

  it("stops calling such an address if its flags have it", () => {
    const notices = [LEADER, follower(5, { vacated: [{ memberId: 3n, url: "http://a" }] })];
    const { record } = step({ notices }) as { record: MemberRecord };
    const after = (givenPeers: string[], network: Facts["network"]) =>
      begin(factsOf({ givenPeers }, noting(record), { notices }, { network }), ids);
    const avoiding = { ...NETWORK, avoided: ["http://a"] };
    expect(after(["http://a", "http://b"], NETWORK)).toEqual({ kind: "connect", network: avoiding });
    expect(after(["http://a", "http://b"], avoiding).kind).toBe("run");
    expect(after(["http://b"], NETWORK).kind).toBe("run");
  });
});
