import {
  ADMITTED,
  nextStepWithAdvice,
  queryStep,
  STORES_NEW_ID,
  EMPTY_DIRECTORY,
  emptyDirectoryWith,
  createStartInput,
  IDENTITY,
  JOINING,
  LEADER,
  LINEAGE,
  decideNext,
  NODE_WITHOUT_IDS,
  OFFLINE,
  RAFT_NODE,
  matchesText,
  withAdvice,
  type FakeResponses,
} from "../../testing/starting-member";
import type { StartInput, Flags } from "../inputs";
import { NO_RECORD, type MemberRecord } from "../record";
import { chooseRequestedRole } from "./admission";

const NETWORK = { cluster: "d", brokerCluster: "d", ancestors: [], peers: [] };
const ANCESTORS = [{ clusterId: 3n }];

describe("a member that asks for admission", () => {
  const joining = emptyDirectoryWith({ membership: JOINING });
  const told = (kind: string, askedId = 7n): FakeResponses => ({
    notices: [LEADER],
    admission: { kind, why: "no", clusterId: 8n, requestedId: askedId },
  });
  const step = (heard: FakeResponses, flags = {}) => decideNext(flags, joining, heard);

  it("asks the leader of the cluster in its flags", () => {
    expect(step({ notices: undefined })).toEqual(queryStep("notices"));
    expect(step({ notices: [LEADER] }, RAFT_NODE)).toEqual(
      queryStep("admission", { leader: LEADER, request: { id: 7n, requestedRole: "return", clusterId: 8n } }),
    );
    expect(withAdvice(step({ notices: [{ ...LEADER, leader: undefined }] }))).toMatchObject({
      reason: { kind: "admission", delay: { kind: "no-leader", seesOtherLeader: false } },
      remedy: { kind: "restore-majority" },
    });
    const other = { ...LEADER, lineage: { clusterId: 9n, ancestors: [] } };
    const notices = [{ ...other, sender: 3n }, other];
    expect(withAdvice(step({ notices }, RAFT_NODE))).toMatchObject({
      reason: { kind: "admission", delay: { kind: "no-leader", seesOtherLeader: true } },
      remedy: { kind: "choose-cluster" },
    });
  });

  it("joins neither of two clusters", () => {
    const notices = [LEADER, { ...LEADER, lineage: { clusterId: 9n, ancestors: [] } }];
    expect(nextStepWithAdvice({}, joining, { notices })).toMatchObject({
      kind: "wait",
      reason: { kind: "admission", delay: { kind: "two-leaders" } },
      remedy: { kind: "choose-cluster" },
    });
  });

  it("asks under the stored id after a restart, and under a new one if that was removed", () => {
    expect(decideNext({}, joining, { notices: [LEADER] })).toMatchObject({
      query: { request: { id: 7n } },
    });
    const admission = { kind: "expired", why: "", requestedId: 7n };
    expect(decideNext({}, joining, { notices: [LEADER], admission })).toMatchObject({
      record: { membership: { state: "joining", memberId: 77n } },
    });
  });

  it.each(["granted", "expired"])("ignores that an earlier id was %s", (kind) => {
    expect(step(told(kind, 6n))).toMatchObject(queryStep("admission"));
  });

  it("waits, or forgets its id and ends, as the leader says", () => {
    expect(withAdvice(step(told("wait")))).toEqual({
      kind: "wait",
      reason: { kind: "admission", delay: { kind: "leader-waits", why: "no" } },
      text: "healing waits: no",
    });
    expect(withAdvice(step(told("refused")))).toMatchObject({
      reason: { kind: "admission-refused", verdict: { why: "no" } },
      record: EMPTY_DIRECTORY.record,
      ...matchesText(/: no\.$/),
    });
  });

  it("stores its admission, and then creates its data", () => {
    const stored = step(told("granted"));
    const identity = { ...IDENTITY, memberId: 7n, origin: "joined", hasRun: false, peers: [] };
    expect(withAdvice(stored)).toEqual({
      ...{ kind: "write", warning: { kind: "admitted", memberId: 7n }, ...matchesText(/admitted/) },
      record: { ...EMPTY_DIRECTORY.record, identity, lineage: LINEAGE, membership: ADMITTED },
    });
    const { record } = stored as { record: MemberRecord };
    expect(decideNext({}, emptyDirectoryWith(record), told("granted"))).toEqual({
      kind: "run",
      identity,
      lineage: LINEAGE,
      data: "create",
      warnings: [],
    });
    expect(decideNext({}, emptyDirectoryWith({ ...record, membership: JOINING }), told("granted"))).toEqual(
      stored,
    );
    expect(
      nextStepWithAdvice({ forceNewCluster: true }, emptyDirectoryWith(record), told("granted")),
    ).toMatchObject({
      ...{
        identity: { forced: { clusterId: 8n } },
        warnings: [{ kind: "force-ignored", because: "joining" }],
      },
      texts: [expect.stringMatching(/no effect/)],
    });
  });

  it("gives up a granted id with its directory, because it may have voted under it", () => {
    expect(
      decideNext({}, emptyDirectoryWith({ membership: ADMITTED, directoryId: undefined })),
    ).toMatchObject(STORES_NEW_ID);
    expect(decideNext({}, emptyDirectoryWith({ membership: JOINING, directoryId: undefined })).kind).toBe(
      "wait",
    );
  });

  it("quarantines the log of a start under another id", () => {
    expect(decideNext({ mustJoin: true }, { ...EMPTY_DIRECTORY, contents: "unused-log" })).toMatchObject({
      kind: "quarantine",
      part: "data",
    });
  });

  it.each<[string, Flags["requestedRole"], Partial<MemberRecord>, Partial<StartInput>, string]>([
    ["what its flags say", "voter", {}, OFFLINE, "voter"],
    [
      "only its former place from a caller",
      "voter",
      {},
      { network: { ...NETWORK, isFromIncomingConnection: true } },
      "return",
    ],
    ["a vote as a former member", "return", { addresses: { rejoin: [] } }, {}, "voter"],
    [
      "a vote from a recovered cluster",
      "return",
      {},
      { network: { ...NETWORK, ancestors: ANCESTORS } },
      "voter",
    ],
    ["no vote as a spare", "spare", { addresses: { rejoin: [] } }, {}, "spare"],
  ])("asks for %s", (_, requestedRole, record, more, role) => {
    expect(
      chooseRequestedRole(
        createStartInput({ requestedRole }, emptyDirectoryWith(record), { notices: undefined }, more),
      ),
    ).toBe(role);
  });

  it("returns as a standby if it is a raft-node that has quarantined its data after a failover", () => {
    const notices = [
      { ...LEADER, lineage: { clusterId: 9n, ancestors: [{ clusterId: 8n, isFailover: true }] } },
    ];
    const record = { ...NO_RECORD, membership: JOINING };
    expect(
      decideNext(
        { ...NODE_WITHOUT_IDS, requestedRole: "voter" },
        { ...EMPTY_DIRECTORY, record, hasQuarantined: true },
        { notices },
      ),
    ).toMatchObject(queryStep("admission", { request: { requestedRole: "standby" } }));
  });
});
