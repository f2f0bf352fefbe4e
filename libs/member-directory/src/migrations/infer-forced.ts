import type { Identity } from "@quorate/lifecycle";
import { bootstrapClusterId, initialMemberId } from "../ids/member-ids";

/**
 * Infers the field `forced` for the oldest format of `member.json`, which doesn't record whether
 * `--force-new-cluster` was used. The builds of that time derived a forced cluster's id from the member id
 * and the cluster name, so such an id can be recognized.
 */
export function inferForced({ cluster, memberId, clusterId }: Omit<Identity, "forced">): Identity["forced"] {
  const isForced = clusterId === bootstrapClusterId([memberId, initialMemberId([cluster], cluster)]);
  return isForced ? { clusterId, token: cluster } : undefined;
}
