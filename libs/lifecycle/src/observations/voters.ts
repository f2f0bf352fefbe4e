import { ancestorIn, isSameCluster } from "@quorate/lineage";
import type { FounderAnswer, FoundCopy, RunningFacts } from "../facts";

/** The other voters of a member without a leader, by what they have answered. */
export interface Voters {
  /** They have data of this cluster. */
  readonly copies: readonly FoundCopy[];
  /** They belong to a cluster of the same name that began without this member's data. */
  readonly inOtherCluster: readonly FoundCopy[];
  /** They have lost their disks, and wait. */
  readonly empty: readonly string[];
  readonly silent: readonly string[];
}

export function observeVoters(facts: RunningFacts): Voters {
  const { founders = [] } = facts.heard;
  const begun = founders.flatMap(({ id, name, answer }) =>
    answer?.kind === "begun"
      ? [{ name, copy: answer.copy, isOther: isOfOtherCluster(id, answer, facts) }]
      : [],
  );
  const named = (kind: "empty" | undefined): string[] =>
    founders.flatMap(({ name, answer }) => (answer?.kind === kind ? [name] : [])).sort();
  return {
    copies: begun.filter(({ isOther }) => !isOther),
    inOtherCluster: begun.filter(({ isOther }) => isOther),
    empty: named("empty"),
    silent: named(undefined),
  };
}

function isOfOtherCluster(
  id: bigint,
  { copy, agreement: theirs }: Extract<FounderAnswer, { kind: "begun" }>,
  { lineage, record: { agreement } }: RunningFacts,
): boolean {
  // An initial member that still restores the initial backup knows only the agreement, whose id is not that of the restored cluster.
  const clusterIdentity = copy ?? (theirs?.clusterId === agreement?.clusterId ? undefined : theirs);
  // A state from before a recovery still lists the former voters, and it is they who must give way.
  if (clusterIdentity !== undefined && ancestorIn(lineage, clusterIdentity) !== undefined) return false;
  if (clusterIdentity !== undefined && !isSameCluster(clusterIdentity, lineage)) return true;
  // Without marks, only the agreed directories tell two clusters apart.
  const [then, now] = [agreement, theirs].map((founding) => founding?.directories.get(id));
  return then !== undefined && now !== undefined && then !== now;
}
