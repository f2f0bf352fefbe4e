import type { Identity } from "@quorate/lifecycle";
import { bootstrapClusterId, initialMemberId } from "../ids/member-ids";

/**
 * Infers `forced` for the oldest `member.json`, which doesn't record a `--force-new-cluster`. The id of such
 * a cluster was derived in a way that can be recognized.
 */
export function inferForced({ cluster, memberId, clusterId }: Omit<Identity, "forced">): Identity["forced"] {
  const isForced = clusterId === bootstrapClusterId([memberId, initialMemberId([cluster], cluster)]);
  return isForced ? { clusterId, token: cluster } : undefined;
}
