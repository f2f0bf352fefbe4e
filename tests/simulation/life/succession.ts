import { ancestorIn, type Succession } from "@quorate/lifecycle";
import { appliedOf, changed, includes, lastOf } from "./data";
import type { Place } from "./node";
import { check } from "./violation";

/** Does to a disk what `continueLog` does. The jump of the revision has specs of its own. */
export function continueData({ disk, world, name }: Place, { lineage, isSource }: Succession): void {
  const data = disk.data!;
  const { clusterId } = lineage;
  if (data.clusterId === clusterId) return;
  const former = data.origin!;
  const last = lastOf(data);
  // An image of the source's disk may bring the order back.
  let [origin] = world.originsOf(lineage);
  if (origin === undefined) {
    origin = Object.assign(world.newOrigin("failed-over", [former, ...former.replaces]), {
      identity: lineage,
      failover: lineage,
    });
    origin.isSound &&= former.isSound;
    // A failover also replaces the clusters of abandoned orders, which may begin before or after it.
    for (const one of world.origins) {
      const abandoned = world.origins.filter(
        (other) =>
          other.failover &&
          [one, ...one.replaces].some(({ failover }) => failover && ancestorIn(failover, other.failover!)),
      );
      one.replaces = [...new Set([...one.replaces, ...abandoned])];
    }
    world.recoveries.push({ origin, writes: last.writes, lastWrite: world.nextWrite() });
  } else if (isSource) origin.isSound = false;
  disk.data = { ...data, clusterId, origin };
  if (!isSource) {
    const { writes } = world.recoveries.find((one) => one.origin === origin)!;
    return check(
      !former.isSound || includes(writes, appliedOf(data).writes | (last.writes & former.acknowledged)),
      () => `${name} follows a failover, and drops acknowledged writes in silence`,
    );
  }
  const membership = changed(last.membership, {
    kind: "failover",
    clusterId,
    id: data.memberId,
    at: world.now,
  });
  check(membership !== undefined, () => `${name} writes a failover that its state refuses`);
  const log = [...data.log, { ...last, membership, term: world.nextTerm() }];
  Object.assign(disk.data, { log, commit: log.length });
}
