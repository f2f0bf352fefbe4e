import { hexId } from "@quorate/base";
import type { FoundCopy } from "./decide-founding";

/** The advice for an operator when members have lost their disks. */
export const LOST_DISKS_REMEDY =
  "Start every member that still has its disk: the cluster serves again once they are a majority. Only then can --auto-heal replace this one, so it never can in a cluster of one or two. " +
  "If a majority of the disks is lost for " +
  "good, take the member with the greatest revision and raft index, and make a new cluster of its data with --force-new-cluster; newer " +
  "writes may be missing there. Delete no other copy before that. See docs/operating/disasters.md";

/** Lists the members that have data of the cluster, and how much. */
export function describeCopies(copies: readonly FoundCopy[]): string {
  return copies
    .map(({ name, copy }) =>
      copy === undefined ? name : `${name} (revision ${copy.revision}, raft index ${copy.lastIndex})`,
    )
    .join(", ");
}

/** Explains why a founder with an empty disk can't start while its cluster serves. */
export function refusalText(
  { name, memberId }: { readonly name: string; readonly memberId: bigint },
  { hasLost, copies }: { readonly hasLost: boolean; readonly copies: readonly FoundCopy[] },
): string {
  const why = hasLost
    ? "it has run before, and has voted and acknowledged what is now lost"
    : "nobody can tell whether it has run before, and has voted";
  return (
    `Cannot start ${name} without data: ${why}. The cluster serves, with data on ${describeCopies(copies)}. ` +
    `Remove this member (\`quorate member remove ${hexId(memberId)}\`) and add a new one (\`quorate member add ${name} --learner\`) with an empty directory. ` +
    "With --auto-heal it does that by itself"
  );
}
