import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { AnchorFile, ANCHOR_FILE, LOG_DIRECTORY, RestoreTargetError } from "@quorate/member-directory";
import type { LogIndex } from "@quorate/raft";
import type { Command } from "@quorate/state-machine";
import { SlottedAnchor } from "@quorate/storage";
import { RocksLogStorage } from "@quorate/storage-rocksdb";
import { encodeSnapshotRows } from "@quorate/wire";
import { putRequest } from "../../../../../libs/mvcc/testing/requests";
import { fullRows } from "../../../../../libs/state-machine/testing/backup-rows";
import { StateFixture } from "../../../../../libs/state-machine/testing/state-fixture";
import { lookUpAnchor } from "../../log/log-end";
import { openAppliedState } from "../../disk/open-applied-state";
import { decideStart } from "../start-up";
import { restoreMembers, type RestoredCluster } from "./restore-members";

const root = mkdtempSync(join(tmpdir(), "quorate-restored-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));

const source = new StateFixture();
for (const key of ["a", "b", "c"]) {
  const command: Command = { kind: "put", request: putRequest(key, "value") };
  source.apply([source.entry(command)]);
}
const { revision } = source.machine.position;
const cluster: RestoredCluster = {
  cluster: "again",
  clusterId: 0xdn,
  members: [1n, 2n, 3n].map((id) => ({ id, name: `n${id}`, peerUrls: [`http://n${id}:2380`] })),
  bumpRevision: 0,
  source: "backup",
  formerIds: [0xcn, 0x11n],
};

async function* chunks(): AsyncGenerator<Uint8Array> {
  yield encodeSnapshotRows(fullRows(source.view));
}

async function restore(place: string, ids: readonly bigint[], change: Partial<RestoredCluster> = {}) {
  const places = ids.map((memberId) => ({ memberId, directory: join(root, place, `n${memberId}`) }));
  const backups = [{ kind: "full" as const, chunks: chunks() }];
  await restoreMembers({ cluster: { ...cluster, ...change }, targets: places, backups, revision });
  return places.map(({ directory }) => directory);
}

/** Returns what `startNode` would find in the directory. */
async function start(directory: string) {
  await using log = await RocksLogStorage.open({ directory: join(directory, LOG_DIRECTORY) });
  using anchor = SlottedAnchor.open(new AnchorFile(join(directory, ANCHOR_FILE)));
  const state = await openAppliedState(directory, log.start.compacted.index);
  await using _storage = state.storage;
  const { position, membership, condition } = state.stateMachine;
  const findings = { start: log.start, anchor: lookUpAnchor(anchor, log), position, membership };
  return { log: log.start, decision: decideStart(directory, findings), position, membership, condition };
}

describe("members that are restored from a backup", () => {
  it("start with equal data, although they were created on different hosts", async () => {
    const [first, second] = await restore("together", [1n, 2n]);
    const [third] = await restore("apart", [3n]);
    const starts = [await start(first!), await start(second!), await start(third!)];
    for (const { log, decision, position, membership } of starts) {
      expect(decision.repairTarget).toBeUndefined();
      expect(decision.hardState).toMatchObject({ term: 1, vote: undefined });
      expect(log.compacted).toEqual({ term: 1, index: position.index as LogIndex });
      expect(log).toMatchObject({ anchored: true, identity: { clusterId: 0xdn, clusterName: "again" } });
      expect(log.configuration.incoming).toEqual([1n, 2n, 3n]);
      expect(membership).toMatchObject({ isBootstrapped: true, clusterId: 0xdn });
      expect(position.revision).toBe(revision);
    }
    expect(starts.map(({ log }) => log.identity.memberId)).toEqual([1n, 2n, 3n]);
    for (const what of ["position", "membership", "condition"] as const)
      expect(starts.map((one) => one[what])).toEqual(Array(3).fill(starts[0]![what]));
    expect(new Set(starts.map(({ log }) => log.compactedChain)).size).toBe(1);
  });

  it("are found to differ if they were restored in different ways", async () => {
    const [one] = await restore("this", [1n]);
    const [other] = await restore("that", [2n], { source: "another backup" });
    const [first, second] = [await start(one!), await start(other!)];
    expect(first.position.effectHash).not.toBe(second.position.effectHash);
    expect(first.log.compactedChain).not.toBe(second.log.compactedChain);
  });

  it("continue at a higher revision if requested, with everything before it compacted", async () => {
    const [directory] = await restore("bumped", [1n], { bumpRevision: 500 });
    const { position } = await start(directory!);
    expect(position).toMatchObject({ revision: revision + 500, compactRevision: revision + 500 });
  });

  it("owe a jump together, although they have seen different backups, and differ from one that owes none", async () => {
    const [early] = await restore("early", [1n], { jumpAbove: 10 });
    const [late] = await restore("late", [2n], { jumpAbove: 20 });
    const [kept] = await restore("kept-revisions", [3n]);
    const [first, second, third] = [await start(early!), await start(late!), await start(kept!)];
    expect([first, second, third].map(({ membership }) => membership.jumpAbove)).toEqual([10, 20, undefined]);
    expect(first.position).toEqual(second.position);
    expect(first.position.effectHash).not.toBe(third.position.effectHash);
  });

  it("are not raised so high that their cluster could run out of revisions", async () => {
    const most = 2 ** 52 - revision;
    const tooHigh = restore("too-high", [1n], { bumpRevision: most + 1 });
    await expect(tooHigh).rejects.toThrow(`the maximum is ${most}`);
    const [directory] = await restore("highest", [1n], { bumpRevision: most });
    expect((await start(directory!)).position.revision).toBe(2 ** 52);
  });

  it("may keep their own ids, but not that of the old cluster", async () => {
    await expect(restore("former", [1n], { clusterId: 0xcn })).rejects.toBeInstanceOf(RestoreTargetError);
    expect(existsSync(join(root, "former"))).toBe(false);
    await expect(restore("kept", [1n], { formerIds: [1n] })).resolves.toHaveLength(1);
  });
});
