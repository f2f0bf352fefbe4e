// The stored names in this file are a released format. Don't rename them.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NO_RECORD, NONE, STATE_MACHINES, type MemberRecord } from "@quorate/lifecycle";
import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { jsonWithIds, SlottedAnchor } from "@quorate/storage";
import { readMemberRecord } from "../member-record";
import { AnchorFile } from "../node/anchor-file";
import { readNodeDirectory } from "../node-directory";
import { migrateRecord, readRecord, writeRecord } from "../record/record-file";
import { FLAT_RECORD_SCHEMA, upgradeOldFiles, type FlatRecord } from "./flat-record";

type Machine = keyof typeof STATE_MACHINES;
type Row = { [Name in Machine]: [Name, string, MemberRecord[Name], Partial<FlatRecord>] }[Machine];

const IDENTITY: NonNullable<FlatRecord["identity"]> = {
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
beforeEach(() => void (dir = mkdtempSync(join(tmpdir(), "flat-record-"))));
afterEach(() => rmSync(dir, { recursive: true }));

describe("the stored form of a state", () => {
  describe.each(FORMS)("of %s: %s", (machine, _, state, fields) => {
    const [record, stored] = [
      { ...NO_RECORD, [machine]: state },
      { hasBegun: false, ...fields },
    ];

    it("is read", () => expect(recordOf(stored)).toEqual(record));

    it("comes back from the present format", () => {
      writeRecord(dir, record);
      expect(readRecord(dir)).toEqual(record);
    });
  });

  it.each(Object.entries(STATE_MACHINES))("is tested for each state of %s", (machine, transitions) => {
    const tested = FORMS.flatMap(([name, , { state }]) => (name === machine ? state : []));
    expect(new Set(tested)).toEqual(new Set(transitions.flatMap(([from, to]) => [...from, to])));
  });

  it("has no admitted id if the member has begun without the leader's grant", () => {
    const { membership } = recordOf({ hasBegun: true, admission: { memberId: 7n, isGranted: false } });
    expect(membership).toEqual({ state: "active" });
  });

  it.each<[string, Partial<FlatRecord>]>([
    ["checking", { outlivedBy: ["http://m3"] }],
    ["cancelled", { isUsed: true }],
  ])("is %s if `cancelled` is stored beside %j", (state, fields) => {
    expect(recordOf({ hasBegun: true, cancelled: RECOVERY_ID, ...fields }).cancellation.state).toBe(state);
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
  // The three fields of a cancellation exclude each other.
  const cancellations = [{ outlivedBy: ["http://m3"] }, { isUsed: true }, { cancelled: RECOVERY_ID }];
  const whole: Required<Omit<FlatRecord, "outlivedBy" | "isUsed" | "cancelled" | "failoverOrder">> = {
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
    expect(fields.toSorted()).toEqual(Object.keys(FLAT_RECORD_SCHEMA.shape).toSorted());
  });

  it("gives each fact its place in the record", () => {
    expect(recordOf(whole)).toMatchObject({
      ...{ directoryId: "d", identity: whole.identity, lineage: whole.lineage, agreement: whole.agreement },
      addresses: { own: ["http://m1"], ...urls, vacated, forcedFrom },
      ...{ notedSuccessor: SUCCESSOR, proposedFailovers: [0x21n] },
      etcdRestore: { revivedClusterId: 6n, isMarked: true, writtenAt: 4000 },
    });
  });

  it.each(cancellations)("is the same after its migration: %#", (cancellation) => {
    put("lifecycle.json", { ...whole, ...cancellation });
    migrateRecord(dir);
    expect(storedFile()).toMatchObject({ format: 2, membership: { state: "active", admittedId: "1" } });
    expect(readRecord(dir)).toEqual(recordOf({ ...whole, ...cancellation }));
  });
});

describe("the three files of format 1", () => {
  const agreement = { clusterId: 0xc1n, directories: new Map([[0xa1n, "d1"]]) };
  const admission = { memberId: 0xa1n, isGranted: true };
  const bootstrap = { directoryId: "d1", hasBegun: true, ...agreement };
  const flat = { directoryId: "d1", hasBegun: true, agreement, admission, lineage: LINEAGE };
  const expected: MemberRecord = {
    ...NO_RECORD,
    membership: { state: "active", admittedId: 0xa1n },
    ...{ directoryId: "d1", agreement, lineage: LINEAGE },
  };

  beforeEach(() => {
    put("lifecycle.json", flat);
    put("founding.json", bootstrap);
    put("admission.json", admission);
  });

  it.each(["none", "founding.json", "admission.json"])("are enough if the corrupt one is %s", (name) => {
    writeFileSync(join(dir, name), "{");
    expect(readRecord(dir)).toEqual(expected);
  });

  it("are enough without `lifecycle.json`", () => {
    rmSync(join(dir, "lifecycle.json"));
    expect(readRecord(dir)).toEqual({ ...expected, lineage: undefined });
  });

  it("follow `founding.json` where they differ", () => {
    put("lifecycle.json", { ...flat, hasBegun: false, agreement: undefined });
    expect(readRecord(dir)).toEqual(expected);
    put("founding.json", { ...bootstrap, directoryId: "d2" });
    expect(readRecord(dir)).toEqual({ ...expected, directoryId: "d2", lineage: undefined });
  });

  it("stay as they are while the record is read, or is written without a change", () => {
    writeRecord(dir, readRecord(dir));
    expect([storedFile(), existsSync(join(dir, "founding.json"))]).toMatchObject([{ format: 1 }, true]);
  });

  it("are merged once, also if a kill has left the small ones", () => {
    const changed = { ...expected, membership: { state: "active" }, agreement: undefined } as const;
    writeRecord(dir, changed);
    put("founding.json", bootstrap);
    put("admission.json", admission);
    expect(readRecord(dir)).toEqual(changed);
    migrateRecord(dir);
    expect(["founding.json", "admission.json"].filter((name) => existsSync(join(dir, name)))).toEqual([]);
    expect(readRecord(dir)).toEqual(changed);
  });
});

describe("a failover order", () => {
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

  it("is read as the order for a source", () => {
    expect(recordOf(stored).recovery).toEqual(applying(replaced));
  });

  it("replaces the failovers that were proposed before it too", () => {
    expect(recordOf({ ...stored, failoverOrder: { ...failoverOrder, abandoned: [0x17n] } }).recovery).toEqual(
      applying(replaced, { clusterId: 0x17n, replacedAt: 5000, isFailover: true }),
    );
  });

  it("doesn't count beside an order in the present form", () => {
    expect(recordOf({ ...stored, succession: ORDER }).recovery).toHaveProperty("order", ORDER);
  });

  it("is unfinished work in a directory, until the record is written without it", () => {
    writeFileSync(join(dir, "lifecycle.json"), JSON.stringify(file));
    expect(readRecord(dir).recovery).toEqual(applying(replaced));
    expect(readNodeDirectory(dir).unfinished).toBe("recovery-in-place");
    writeRecord(dir, { ...readRecord(dir), recovery: NONE });
    expect(storedFile()).not.toHaveProperty("failoverOrder");
    expect(readNodeDirectory(dir).unfinished).toBeUndefined();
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

/** An admission counts only with its own file. */
function recordOf(record: FlatRecord): MemberRecord {
  return upgradeOldFiles({ record, admission: record.admission });
}

function put(name: string, content: object): void {
  writeFileSync(join(dir, name), jsonWithIds({ format: 1, ...content }));
}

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
