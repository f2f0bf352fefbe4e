// What `quorate recover` learns from the status of a running member, and from the data of a stopped one.
import { hexId } from "@quorate/base";
import {
  lineageOf,
  copyFieldsFromRecord,
  withDisplayName,
  type SurveyedCopy,
  type MemberRecord,
  type SurveyResponse,
} from "@quorate/lifecycle";
import { isStandby, pickWitnessKeys, roleIn } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";
import type { CopyContents } from "../startup/restore/member-copy";

export type StoppedMemberSurvey = SurveyResponse & {
  readonly copy: SurveyedCopy;
  readonly cluster: string;
  readonly memberId: bigint;
};

/**
 * Converts the status of a running member into the description that `quorate recover` needs.
 *
 * @param record The member record of the local raft-node, which has collected the statuses. The record's
 *   lineage is valid for the other members too, because the local broker reaches only members of its own
 *   cluster.
 */
export function surveyFromStatus(
  status: NodeStatus,
  record: MemberRecord,
  directory: string | undefined,
): SurveyResponse & { readonly copy: SurveyedCopy } {
  const { memberId, clusterId, revision, lastTerm: term = status.term, lastIndex: index } = status;
  const members = status.members.map(withDisplayName);
  const name = members.find(({ id }) => id === memberId)?.name ?? hexId(memberId);
  const locationText =
    directory === undefined ? "running on another machine or directory" : `running in ${directory}`;
  const copy = {
    name,
    memberId,
    where: locationText,
    lineage: lineageOf(record, clusterId),
    revision,
    unappliedEntries: index - status.appliedIndex,
    isLogShort: index < status.appliedIndex,
    last: { term, index },
    committed: { index: status.commitIndex, revision },
    ...(directory !== undefined && { directory }),
  };
  // A member whose log has lost its last entries can't help to elect a leader, so it doesn't count as
  // running.
  return {
    copy,
    members,
    joint: status.joint,
    witnessObjects: status.witnessObjects,
    isRunning: !status.repairing,
    hasLeader: status.leader !== undefined,
  };
}

/** Converts the data of a stopped member into the description that `quorate recover` needs. */
export function surveyFromCopy(
  copy: CopyContents,
  record: MemberRecord,
  location: Pick<SurveyedCopy, "where" | "directory" | "writtenAt">,
): StoppedMemberSurvey {
  const { identity, last, committed, position, membership } = copy;
  const { configuration } = membership;
  return {
    copy: {
      name: identity.memberName,
      ...location,
      last,
      committed,
      revision: position.revision,
      ...copyFieldsFromRecord(record, identity.clusterId),
      changes: copy.recentChanges(),
      isLogShort: copy.isLogShort,
    },
    memberId: identity.memberId,
    cluster: identity.clusterName,
    members: membership.members.map((member) =>
      withDisplayName({ ...member, role: roleIn(configuration, member.id), isStandby: isStandby(member) }),
    ),
    ...(configuration.outgoing.length > 0 && { joint: configuration }),
    witnessObjects: Object.values(pickWitnessKeys(configuration)),
  };
}
