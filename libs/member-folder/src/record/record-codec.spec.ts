// The stored names in this file are a released format, which earlier builds read and write. Don't rename them.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NO_RECORD, NONE, STATE_MACHINES, type Identity, type MemberRecord } from "@quorate/lifecycle";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { jsonWithIds, SlottedAnchor } from "@quorate/storage";
import { readMemberRecord } from "../member-record";
import { AnchorFile } from "../node/anchor-file";
import { readNodeFolder } from "../node-folder";
import { decodeRecord, encodeRecord, type StoredRecord } from "./record-codec";
import { readRecord, writeRecord } from "./record-file";
import { RECORD } from "./record-schema";

type Machine = keyof typeof STATE_MACHINES;
type Row = { [Name in Machine]: [Name, string, MemberRecord[Name], Partial<StoredRecord>] }[Machine];

const IDENTITY: Identity = {
  ...{ name: "m1", memberId: 1n, clusterId: 8n, cluster: "c" },
  ...{ origin: "founder", hasRun: true, peers: ["http://m2"] },
};
const LINEAGE = { clusterId: 8n, mark: 5, ancestors: [] };
const FORK = { term: 2, index: 10, revision: 6 };
const SUCCESSOR = { clusterId: 9n, ancestors: [{ clusterId: 8n, mark: 5, fork: FORK, replacedAt: 5000 }] };
const ORDER = { lineage: SUCCESSOR, isSource: false };
const RECOVERY_ID = { clusterId: 9n, orderedAt: 5000 };
const WRITES = { fromRevision: 7, toRevision: 8 };

const FORMS: Row[] = [
  ["membership", "blank", { state: "blank" }, { hasBegun: false }],
  [
    "membership",
    "joining",
    { state: "joining", memberId: 7n },
    { admission: { memberId: 7n, isGranted: false } },
  ],
  [
    "membership",
    "admitted",
    { state: "admitted", memberId: 7n },
    { admission: { memberId: 7n, isGranted: true } },
  ],
  ["membership", "active", { state: "active" }, { hasBegun: true }],
  [
    "membership",
    "active after an admission",
    { state: "active", admittedId: 7n },
    { hasBegun: true, admission: { memberId: 7n, isGranted: true } },
  ],

  ["retirement", "none", NONE, {}],
  [
    "retirement",
    "rolled-back",
    { state: "rolled-back", clusterId: 8n },
    { retirement: { cause: "rolled-back", clusterId: 8n } },
  ],
  [
    "retirement",
    "diverged",
    { state: "diverged", clusterId: 8n, fromIndex: 9, extraWrites: WRITES },
    { retirement: { cause: "diverged", clusterId: 8n, fromIndex: 9, kept: WRITES } },
  ],
  [
    "retirement",
    "removed",
    { state: "removed", clusterId: 8n },
    { retirement: { cause: "removed", clusterId: 8n } },
  ],
  [
    "retirement",
    "replaced",
    { state: "replaced", clusterId: 8n, extraWrites: {} },
    { retirement: { cause: "replaced", clusterId: 8n, kept: {} } },
  ],

  ["recovery", "none", NONE, {}],
  ["recovery", "applying", { state: "applying", order: ORDER, next: "none" }, { succession: ORDER }],
  [
    "recovery",
    "applying, and following next",
    { state: "applying", order: ORDER, next: "following" },
    { succession: ORDER, mayBeUnlisted: true },
  ],
  ["recovery", "following", { state: "following" }, { mayBeUnlisted: true }],

  ["cancellation", "none", NONE, {}],
  [
    "cancellation",
    "checking",
    { state: "checking", predecessorUrls: ["http://m3"] },
    { outlivedBy: ["http://m3"] },
  ],
  ["cancellation", "ruled-out", { state: "ruled-out" }, { isUsed: true }],
  ["cancellation", "cancelled", { state: "cancelled", recovery: RECOVERY_ID }, { cancelled: RECOVERY_ID }],

  ["splitBrain", "none", NONE, {}],
  [
    "splitBrain",
    "serving",
    { state: "serving", clusterId: 8n, otherSide: RECOVERY_ID },
    { split: { clusterId: 8n, rival: RECOVERY_ID, isHeld: false } },
  ],
  [
    "splitBrain",
    "fenced",
    { state: "fenced", clusterId: 8n, otherSide: RECOVERY_ID },
    { split: { clusterId: 8n, rival: RECOVERY_ID, isHeld: true } },
  ],
];

let dir: string;
beforeEach(() => void (dir = mkdtempSync(join(tmpdir(), "record-codec-"))));
afterEach(() => rmSync(dir, { recursive: true }));

describe("the stored form of a state", () => {
  describe.each(FORMS)("of %s: %s", (machine, _, state, fields) => {
    const [record, stored] = [
      { ...NO_RECORD, [machine]: state },
      { hasBegun: false, ...fields },
    ];

    it("is written", () => expect(encodeRecord(record)).toEqual(stored));
    it("is read", () => expect(decodeRecord(stored)).toEqual(record));
  });

  it.each(Object.entries(STATE_MACHINES))("is tested for each state of %s", (machine, transitions) => {
    const tested = FORMS.flatMap(([name, , { state }]) => (name === machine ? state : []));
    expect(new Set(tested)).toEqual(new Set(transitions.flatMap(([from, to]) => [...from, to])));
  });

  it("has no admitted id if the member has begun without the leader's grant", () => {
    const { membership } = decodeRecord({ hasBegun: true, admission: { memberId: 7n, isGranted: false } });
    expect(membership).toEqual({ state: "active" });
  });

  it.each<[string, Partial<StoredRecord>]>([
    ["checking", { outlivedBy: ["http://m3"] }],
    ["cancelled", { isUsed: true }],
  ])("is %s if `cancelled` is stored beside %j", (state, fields) => {
    expect(decodeRecord({ hasBegun: true, cancelled: RECOVERY_ID, ...fields }).cancellation.state).toBe(
      state,
    );
  });
});

describe("a stored record with every field", () => {
  const vacated = [{ memberId: 1n, url: "http://vacated" }];
  const forcedFrom = { clusterId: 3n, voters: [{ name: "m3", peerUrls: ["http://m3"] }] };
  const urls = {
    rejoin: ["http://rejoin"],
    formerPeers: ["http://former"],
    predecessorPeers: ["http://before"],
  };
  // The three fields of a cancellation exclude each other. `failoverOrder` is only read.
  const cancellations = [{ outlivedBy: ["http://m3"] }, { isUsed: true }, { cancelled: RECOVERY_ID }];
  const whole: Required<Omit<StoredRecord, "outlivedBy" | "isUsed" | "cancelled" | "failoverOrder">> = {
    ...{ directoryId: "d", hasBegun: true, admission: { memberId: 1n, isGranted: true } },
    identity: { ...IDENTITY, forced: { clusterId: 8n, token: "t" } },
    lineage: { ...LINEAGE, outlived: [RECOVERY_ID], restoredIndex: 4 },
    agreement: { clusterId: 8n, directories: new Map([[1n, "d"]]), hasInitialBackup: true },
    retirement: { cause: "diverged", clusterId: 8n, fromIndex: 9, kept: WRITES },
    ...{ peerUrls: ["http://m1"], ...urls, vacated, forcedFrom },
    ...{ rivalId: 6n, marksRestores: true, restoredAt: 4000, proposals: [0x21n], successor: SUCCESSOR },
    succession: {
      ...ORDER,
      sites: ["b"],
      peerUrls: ["http://a"],
      formerPeers: ["http://b"],
      mayBeUnlisted: true,
    },
    mayBeUnlisted: true,
    split: { clusterId: 8n, rival: { ...RECOVERY_ID, nextRevision: 1000 }, isHeld: true },
  };

  it("leaves out no field of the file", () => {
    const fields = [...[whole, ...cancellations].flatMap((one) => Object.keys(one)), "failoverOrder"];
    expect(fields.toSorted()).toEqual(Object.keys(RECORD.shape).toSorted());
  });

  it("keeps the order of keys that earlier builds have written, so an upgrade rewrites no file", () => {
    const keys = Object.keys(encodeRecord(decodeRecord(whole)));
    expect(keys).toEqual(Object.keys(RECORD.shape).filter((key) => key !== "failoverOrder"));
  });

  it("gives each fact its place in the record", () => {
    expect(decodeRecord(whole)).toMatchObject({
      ...{ directoryId: "d", identity: whole.identity, lineage: whole.lineage, agreement: whole.agreement },
      addresses: { own: ["http://m1"], ...urls, vacated, forcedFrom },
      ...{ notedSuccessor: SUCCESSOR, proposedFailovers: [0x21n] },
      etcdRestore: { revivedClusterId: 6n, isMarked: true, writtenAt: 4000 },
    });
  });

  it.each(cancellations)("comes back whole, also through its file: %#", (cancellation) => {
    const stored = { ...whole, ...cancellation };
    const record = decodeRecord(stored);
    expect(encodeRecord(record)).toEqual(stored);
    writeRecord(dir, record);
    expect(storedFile()).toEqual(JSON.parse(jsonWithIds({ format: 1, ...stored })));
    expect(readRecord(dir)).toEqual(record);
  });
});

describe("the failover order of an earlier build", () => {
  const failoverOrder = { clusterId: 0x19n, orderedAt: 5000, held: FORK };
  const stored = { hasBegun: true, identity: IDENTITY, lineage: LINEAGE, failoverOrder };
  const replaced = {
    clusterId: 8n,
    mark: 5,
    fork: FORK,
    replacedAt: 5000,
    isFailover: true,
    isInPlace: true,
  };
  const applying = (...ancestors: object[]) => ({
    state: "applying",
    order: { lineage: { clusterId: 0x19n, ancestors }, isSource: true },
    next: "none",
  });
  /** The file of a raft-node with its ids in its flags, which has no identity. */
  const file = {
    ...{ format: 1, hasBegun: true, lineage: { clusterId: "8", mark: 5, ancestors: [] } },
    failoverOrder: { clusterId: "19", orderedAt: 5000, held: FORK },
  };

  it("is read as the order for a source, and is written in the present form", () => {
    const record = decodeRecord(stored);
    expect(record.recovery).toEqual(applying(replaced));
    expect(encodeRecord(record)).toEqual({
      ...stored,
      failoverOrder: undefined,
      succession: applying(replaced).order,
    });
  });

  it("replaces the failovers that were proposed before it too", () => {
    expect(
      decodeRecord({ ...stored, failoverOrder: { ...failoverOrder, abandoned: [0x17n] } }).recovery,
    ).toEqual(applying(replaced, { clusterId: 0x17n, replacedAt: 5000, isFailover: true }));
  });

  it("doesn't count beside an order in the present form", () => {
    expect(decodeRecord({ ...stored, succession: ORDER }).recovery).toHaveProperty("order", ORDER);
  });

  it("is unfinished work in a directory, until the record is written without it", () => {
    writeFileSync(join(dir, "lifecycle.json"), JSON.stringify(file));
    expect(readRecord(dir).recovery).toEqual(applying(replaced));
    expect(readNodeFolder(dir).unfinished).toBe("recovery-in-place");
    writeRecord(dir, { ...readRecord(dir), recovery: NONE });
    expect(storedFile()).not.toHaveProperty("failoverOrder");
    expect(readNodeFolder(dir).unfinished).toBeUndefined();
  });

  it("replaces the cluster in the anchor file if the record names none", () => {
    const nodeDir = join(dir, "member");
    mkdirSync(nodeDir);
    writeFileSync(join(nodeDir, "lifecycle.json"), JSON.stringify({ ...file, lineage: undefined }));
    writeAnchor(nodeDir, 6n);
    const expected = applying({ ...replaced, clusterId: 6n, mark: undefined });
    expect(readRecord(nodeDir).recovery).toEqual(expected);
    expect(readMemberRecord(dir).recovery).toEqual(expected);
  });
});

function storedFile(): unknown {
  return JSON.parse(readFileSync(join(dir, "lifecycle.json"), "utf8"));
}

function writeAnchor(nodeDir: string, clusterId: bigint): void {
  const last = { term: 2 as Term, index: 10 as LogIndex };
  using anchor = SlottedAnchor.open(new AnchorFile(join(nodeDir, "anchor")));
  anchor.write({
    clusterId,
    memberId: 1n as MemberId,
    incarnation: 1,
    term: last.term,
    vote: undefined,
    last,
    chain: 1,
  });
}
