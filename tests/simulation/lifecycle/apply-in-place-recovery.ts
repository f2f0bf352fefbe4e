import { randomPick } from "@quorate/base";
import type { RecoveryIntent } from "@quorate/lifecycle";
import { findAncestor } from "@quorate/lineage";
import { decodeMembershipEntry } from "@quorate/wire";
import { planInPlaceRecovery } from "../../../services/raft-node/src/startup/force-new-cluster/plan-new-cluster";
import { lastAppliedEntry, tryChangeMembership, includesWrites, lastEntry } from "./data";
import type { NodeMachine } from "./node";
import { check } from "./violation";

/**
 * Does to a simulated disk what `recoverInPlace` does to a real log. The jump of the revision has specs of
 * its own.
 */
export function applyInPlaceRecovery({ disk, world, name }: NodeMachine, intent: RecoveryIntent): void {
  const data = disk.data!;
  const { lineage, isSource } = intent;
  const { clusterId } = lineage;
  if (data.clusterId === clusterId) return;
  const former = data.origin;
  // A member that has joined, and has no entry yet.
  if (former === undefined) return void (disk.data = { ...data, clusterId });
  const last = lastEntry(data);
  // The cluster may exist already, because an image of the source's disk may bring the recovery intent back.
  let [origin] = world.originsOf(lineage);
  if (origin === undefined) {
    const named = world.origins.filter(({ identity }) => identity && findAncestor(lineage, identity));
    origin = Object.assign(world.newOrigin("recovered-in-place", [former, ...former.replaces, ...named]), {
      ...{ identity: lineage, inPlace: lineage },
      // Often the former cluster is back before any client has moved.
      usedFrom: world.now + randomPick(world.prng, [0, 0, 15_000, 200_000]),
    });
    origin.hasRaftGuarantees &&= former.hasRaftGuarantees;
    // A failover also replaces the clusters of abandoned recovery intents, which may begin after it.
    for (const other of world.origins)
      if (other.inPlace && findAncestor(other.inPlace, lineage)) other.replaces = [...other.replaces, origin];
    world.recoveries.push({ origin, writes: last.writes });
  } else if (isSource) origin.hasRaftGuarantees = false;
  disk.data = { ...data, clusterId, origin };
  if (!isSource) {
    const { writes } = world.recoveries.find((recovery) => recovery.origin === origin)!;
    return check(
      !former.hasRaftGuarantees ||
        includesWrites(writes, lastAppliedEntry(data).writes | (last.writes & former.acknowledged)),
      () => `${name} follows a recovery, and drops acknowledged writes in silence`,
    );
  }
  const start = {
    ...{ identity: { clusterId: data.clusterId, memberId: data.memberId, memberName: name }, tail: [] },
    ...{ hardState: { term: 0 }, compacted: { term: 0, index: 0 }, compactedChain: 0 },
  } as unknown as Parameters<typeof planInPlaceRecovery>[0];
  const { change } = decodeMembershipEntry(planInPlaceRecovery(start, intent, "key")!.write.entries[0]!.data);
  const membership = tryChangeMembership(last.membership, change);
  check(membership !== undefined, () => `${name} writes a recovery that its state refuses`);
  const log = [...data.log, { ...last, membership, term: world.nextTerm() }];
  Object.assign(disk.data, { log, commit: log.length });
}
