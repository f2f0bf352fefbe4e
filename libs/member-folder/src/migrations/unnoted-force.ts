import type { Identity } from "@quorate/lifecycle";
import { foundedClusterId, founderId } from "../ids/member-ids";

/** The oldest `member.json` doesn't note a `--force-new-cluster`. But the id of such a cluster was made like this, and gives it away. */
export function unnotedForceOf({
  cluster,
  memberId,
  clusterId,
}: Omit<Identity, "forced">): Identity["forced"] {
  const isForced = clusterId === foundedClusterId([memberId, founderId([cluster], cluster)]);
  return isForced ? { clusterId, token: cluster } : undefined;
}
