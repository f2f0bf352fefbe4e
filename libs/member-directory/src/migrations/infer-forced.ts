import type { Identity } from "@quorate/lifecycle";
import { bootstrapClusterId, initialMemberId } from "../ids/member-ids";

/**
 * Infers whether the cluster was created by `--force-new-cluster`, for the oldest format of `member.json`,
 * which lacks the field `forced`. The releases that wrote this format derived a forced cluster's id from the
 * member id and the cluster name. So such an id can be recognized.
 */
export function inferForced({ cluster, memberId, clusterId }: Omit<Identity, "forced">): Identity["forced"] {
  const isForced = clusterId === bootstrapClusterId([memberId, initialMemberId([cluster], cluster)]);
  return isForced ? { clusterId, token: cluster } : undefined;
}
