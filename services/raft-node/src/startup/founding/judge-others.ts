import { hexId } from "@quorate/base";
import type { AskedFounder, FoundCopy } from "./decide-founding";
import type { CopyStatus } from "./founder-answer";
import type { Agreement } from "./founding-record";
import { describeCopies } from "./founding-texts";

/** The cluster to which a member with data belongs. */
export interface OwnCluster {
  readonly name: string;
  /** Name of the cluster. */
  readonly cluster: string;
  readonly clusterId: bigint;
  /** `undefined`: an earlier build founded the cluster, or this member joined it later. */
  readonly agreement: Agreement | undefined;
  readonly copy: CopyStatus;
}

/** The current situation of the other voters, as a member with data finds them. */
export interface OtherVoters {
  /** They belong to a cluster of the same name that began without this member's data. */
  readonly inOtherCluster: readonly FoundCopy[];
  /** They have lost their disks, and wait. */
  readonly empty: readonly string[];
  readonly silent: readonly string[];
  readonly copies: readonly FoundCopy[];
  /** Whether the remaining members of this cluster can ever be a majority again. */
  readonly canServe: boolean;
}

export function judgeOthers(own: OwnCluster, others: readonly AskedFounder[]): OtherVoters {
  const begun = others.flatMap(({ id, name, answer }) =>
    answer?.kind === "begun"
      ? [{ id, name, copy: answer.copy, isInOther: isOfAnother(own, id, answer) }]
      : [],
  );
  const inOtherCluster = begun.filter(({ isInOther }) => isInOther);
  const named = (kind: "empty" | undefined): string[] =>
    others
      .filter(({ answer }) => answer?.kind === kind)
      .map(({ name }) => name)
      .sort();
  return {
    inOtherCluster,
    empty: named("empty"),
    silent: named(undefined),
    copies: begun.filter(({ isInOther }) => !isInOther),
    canServe: others.length + 1 - inOtherCluster.length > (others.length + 1) / 2,
  };
}

/**
 * Explains why a member must not run. Most other voters have begun another cluster, so its own will never have a
 * majority again.
 *
 * @returns `undefined` if the member may run.
 */
export function supersededText(
  { name, cluster, copy }: OwnCluster,
  { canServe, inOtherCluster }: OtherVoters,
): string | undefined {
  if (canServe) return undefined;
  return (
    `${describeCopies(inOtherCluster)} began another cluster named ${cluster}, without the data of ${name} ` +
    `(revision ${copy.revision}, raft index ${copy.lastIndex}). These data are kept, and may be the only copy. To go on with them, ` +
    "start this member with --force-new-cluster (a raft-node also needs a new cluster name); writes that only the others had are missing there. " +
    "Delete them only if you want to give them up for good"
  );
}

function isOfAnother(
  { clusterId, agreement }: OwnCluster,
  id: bigint,
  answer: Extract<AskedFounder["answer"], { readonly kind: "begun" }>,
): boolean {
  const theirs = answer.copy?.clusterId ?? (answer.agreement && hexId(answer.agreement.clusterId));
  if (theirs !== undefined && theirs !== hexId(clusterId)) return true;
  const [then, now] = [agreement, answer.agreement].map((founding) => founding?.directories.get(id));
  return then !== undefined && now !== undefined && then !== now;
}
