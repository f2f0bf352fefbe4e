import { crcChainHash, Raft, RAFT_DEFAULTS, type LogIndex, type MemberId, type Term } from "@quorate/raft";
import type { AppliedPosition } from "@quorate/state-machine";
import { MemoryLogDisk, MemoryLogStorage } from "../../../../../libs/storage/testing/memory-log-storage";
import type { LogIdentity } from "@quorate/storage";
import { decodeMembershipEntry } from "@quorate/wire";
import { seededPrng } from "@quorate/base";
import { survivorEntries } from "../../../testing/survivor-entries";
import { planNewCluster, type NewClusterRequest } from "./plan-new-cluster";

const idOf = (id: number): MemberId => BigInt(id) as MemberId;
const survivor = { id: idOf(2), name: "n2", peerUrls: [], clientUrls: [] };
const identity: LogIdentity = {
  clusterId: 0xcn,
  clusterName: "north",
  memberId: survivor.id,
  memberName: "n2",
  directoryId: "d",
};
const request: NewClusterRequest = { clusterId: 0xdn, clusterName: "north-2", member: survivor };

/**
 * The log of a surviving member: entries 1 to `last` of term 4. It knows that those up to `commit` are
 * committed.
 */
function survivorDisk(last: number, commit: number): MemoryLogDisk {
  const disk = new MemoryLogDisk();
  const configuration = { incoming: [1, 2, 3].map(idOf), outgoing: [], learners: [] };
  const log = MemoryLogStorage.create(disk, { identity, configuration });
  const entries = survivorEntries(last);
  const hardState = { term: 6 as Term, vote: idOf(3), commit: commit as LogIndex };
  log.append([{ truncateFrom: undefined, entries, hardState }]);
  void log[Symbol.asyncDispose]();
  return disk;
}

function planOn(disk: MemoryLogDisk, applied: number, wanted = request) {
  const log = MemoryLogStorage.open(disk);
  const position = { index: applied } as AppliedPosition;
  const plan = planNewCluster({ start: log.start, position }, wanted);
  return { log, plan };
}

describe("a new cluster from a surviving member", () => {
  it("keeps the whole log as committed, and appends the configuration of one member", () => {
    const { plan } = planOn(survivorDisk(9, 5), 5);
    if (plan.kind !== "due") throw new Error(plan.kind);
    expect(plan.keptEntries).toBe(4);
    expect(plan.write.truncateFrom).toBeUndefined();
    expect(plan.write.hardState).toEqual({ term: 7, vote: 2n, commit: 10 });
    const [entry] = plan.write.entries;
    expect(entry).toMatchObject({ index: 10, term: 7, type: "configuration" });
    expect(decodeMembershipEntry(entry!.data).change).toEqual({
      kind: "refound",
      clusterId: 0xdn,
      member: survivor,
      jumps: true,
    });
    expect(plan.identity).toEqual({
      ...identity,
      clusterId: 0xdn,
      clusterName: "north-2",
      refoundedFrom: 0xcn,
    });
  });

  it("owes no jump with --keep-revisions", () => {
    const { plan } = planOn(survivorDisk(9, 5), 5, { ...request, keepRevisions: true });
    if (plan.kind !== "due") throw new Error(plan.kind);
    expect(decodeMembershipEntry(plan.write.entries[0]!.data).change).not.toHaveProperty("jumps");
  });

  it("can list the member at its new address", () => {
    const member = { ...survivor, peerUrls: ["http://b"] };
    const { plan } = planOn(survivorDisk(9, 5), 5, { ...request, member, updatesPeerUrls: true });
    if (plan.kind !== "due") throw new Error(plan.kind);
    expect(decodeMembershipEntry(plan.write.entries[1]!.data).change).toEqual({
      kind: "update",
      id: 2n,
      peerUrls: ["http://b"],
    });
    expect(plan.write.hardState?.commit).toBe(11);
  });

  it("leaves a log with which the member elects itself once it has applied the change", () => {
    const disk = survivorDisk(3, 1);
    const { log, plan } = planOn(disk, 1);
    if (plan.kind !== "due") throw new Error(plan.kind);
    log.changeCluster(plan.identity, plan.write);
    void log[Symbol.asyncDispose]();

    const { start } = MemoryLogStorage.open(disk, { clusterId: 0xdn, memberId: survivor.id });
    const raft = new Raft(
      { ...RAFT_DEFAULTS, memberId: survivor.id },
      { ...start, applied: 1 as LogIndex },
      { prng: seededPrng(1), chainHash: crcChainHash },
    );
    const ticks = (count: number): void => {
      for (let tick = 0; tick < count; tick += 1) raft.step({ kind: "tick" });
    };
    ticks(100); // before that it does not campaign, and could not win
    const applied = raft.takeEffects().flatMap((effect) => (effect.kind === "apply" ? effect.entries : []));
    expect(applied.map(({ index }) => index)).toEqual([2, 3, 4]);
    expect(raft.status().role).toBe("follower");
    const configuration = { incoming: [survivor.id], outgoing: [], learners: [] };
    raft.step({ kind: "applied", index: 4 as LogIndex, configuration });
    for (let tick = 0; tick < 100; tick += 1) {
      ticks(1);
      for (const effect of raft.takeEffects())
        if (effect.kind === "persist") raft.step({ kind: "persisted", id: effect.id });
    }
    expect(raft.status()).toMatchObject({ role: "leader", leader: survivor.id });
  });

  it("is made once, and later starts with the option change nothing", () => {
    const disk = survivorDisk(3, 3);
    const { log, plan } = planOn(disk, 3);
    if (plan.kind !== "due") throw new Error(plan.kind);
    log.changeCluster(plan.identity, plan.write);
    void log[Symbol.asyncDispose]();
    expect(planOn(disk, 3).plan).toEqual({ kind: "done", from: 0xcn });
  });

  it("may keep the cluster's name", () => {
    const { plan } = planOn(survivorDisk(3, 3), 3, { ...request, clusterName: "north" });
    expect(plan).toMatchObject({ kind: "due", identity: { clusterName: "north", clusterId: 0xdn } });
  });

  it.each([
    ["keeps the cluster's id", { ...request, clusterId: 0xcn }, 3, /new --cluster-id/],
    ["has a log that ends before its state", request, 4, /log of this member is corrupt/],
  ])("is refused to one that %s", (_, wanted, applied, why) => {
    const { plan } = planOn(survivorDisk(3, 3), applied, wanted);
    expect(plan).toEqual({ kind: "refused", why: expect.stringMatching(why) });
  });

  it("is refused to one whose state ends before its log begins", () => {
    const disk = survivorDisk(5, 5);
    const log = MemoryLogStorage.open(disk);
    log.compact(3 as LogIndex, log.start.configuration, 10);
    void log[Symbol.asyncDispose]();
    const { plan } = planOn(disk, 2);
    expect(plan).toEqual({ kind: "refused", why: expect.stringMatching(/state of this member is corrupt/) });
  });
});
