/**
 * Lets an empty member start under the id that a restore on another machine has put into the member list for
 * it.
 *
 * The restored member has no majority alone. So no leader can admit the other members, and no majority can
 * confirm the member list. A listed member may therefore start under its listed id, if the running members
 * respond that it has never run (`runHistory` is "never-ran"). This check is the only guard against a member
 * that has voted and then lost its disk, because a cluster still counts as restored after its first election.
 */
import type { StartInput, ListedMember } from "../inputs";
import { isOfCluster } from "../observations";
import { ask, type Step } from "../step";
import { startFirstRun } from "./first-run";
import { hasSamePeerUrlsAsFlags, newestReport } from "./listed-member";

/**
 * Returns the next step of an empty member that a restored cluster lists.
 *
 * @param ownId The id that the flags give this member, if they do.
 * @returns `undefined` if no restored cluster lists this member, or the leader notices have not been
 *   requested yet.
 */
export function joinRestoredCluster(startInput: StartInput, ownId: bigint | undefined): Step | undefined {
  const { flags, responses } = startInput;
  const { notices = [], reports, runHistory } = responses;
  // If two clusters are visible, the member joins the one that has a leader.
  const { lineage } = notices.find(({ leader }) => leader !== undefined) ?? notices[0] ?? {};
  if (lineage?.origin === undefined) return undefined;
  const { clusterId } = lineage;
  if (clusterId !== (flags.explicitIds?.clusterId ?? clusterId)) return undefined;
  const peerIds = notices.filter((notice) => isOfCluster(notice, lineage)).map(({ sender }) => sender);
  if (reports === undefined)
    return ask({ about: "reports", requiredIds: notices.map(({ sender }) => sender) });
  const isSelf = (member: ListedMember): boolean =>
    ownId === undefined
      ? member.name === flags.name && (flags.isSeparateNode || hasSamePeerUrlsAsFlags(startInput, member))
      : member.id === ownId;
  const ownListEntry = newestReport(reports.filter((report) => report.clusterId === clusterId))?.members.find(
    isSelf,
  );
  if (ownListEntry === undefined || notices.some(({ sender }) => sender === ownListEntry.id))
    return undefined;
  if (runHistory === undefined)
    return ask({
      about: "runHistory",
      self: ownListEntry.id,
      peerIds,
      clusterIdentity: { clusterId, mark: lineage.mark },
    });
  return runHistory === "never-ran"
    ? startFirstRun(startInput, { memberId: ownListEntry.id, clusterId, origin: "joined" })
    : undefined;
}
