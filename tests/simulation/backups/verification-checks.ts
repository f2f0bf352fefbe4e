/** An agent's verification passes only backups that can be restored, and fails only for a reason. */
import type { hashInScratchDirectory } from "@quorate/restore";
import { blobName } from "./ledger";
import type { AgentView } from "./participants";
import { replay } from "./rows";
import { SETTLE_MS } from "./times";
import { Violation } from "./violation";
import type { World } from "./world";

/** Stands in for `hashInScratchDirectory`. The hash of a state is the id of its last write. */
export async function scratchRestore(
  world: World,
  request: Parameters<typeof hashInScratchDirectory>[0],
): Promise<number> {
  const { last } = await replay(request, world.writes).catch((error: unknown) => {
    if (error instanceof Violation) world.report(`in a verification, ${error.message}`);
    throw error;
  });
  const { expected } = request;
  if (expected?.revision === last.revision && expected.hash !== last.id)
    throw Object.assign(new Error("the hash differs"), { code: "hash-mismatch" });
  return last.id;
}

/** @param ids The chain that has passed. */
export function checkVerified(world: World, { name }: AgentView, ids: readonly string[]): void {
  world.count("a verification passes");
  const corruptId = ids.find((id) => {
    const rottedAt = world.target.blobs.get(blobName(world.ledger.backups.get(id)!, "data"))?.rottedAt;
    // More recent bit rot may have happened after the agent read the blob.
    return world.time.now() - (rottedAt ?? Infinity) > SETTLE_MS / 2;
  });
  if (corruptId !== undefined) world.report(`${name} passes the rotten backup ${corruptId}`);
}

export function checkFailedVerification(world: World, { name, site }: AgentView): void {
  world.count("a verification fails");
  const isTargetHealthy =
    world.ledger.isAllIntact && world.corruptAt === -Infinity && world.target.outage === undefined;
  if (isTargetHealthy && site.partition === undefined && world.msSinceAccident > SETTLE_MS / 2)
    world.report(`${name} fails to verify sound backups`);
}
