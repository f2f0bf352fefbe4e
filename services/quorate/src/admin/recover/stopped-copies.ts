import { existsSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { messageOf } from "@quorate/base";
import { recordedFacts, type FoundData, type MemberRecord } from "@quorate/lifecycle";
import {
  dataPlaceAt,
  formerNodeDirectories,
  hasBegun,
  readRecord,
  replacedNodeDirectories,
  quarantinedIn,
} from "@quorate/member-folder";
import { isStandby, objectsOf, roleIn } from "@quorate/quorum";
import { openMemberCopy, writtenAtIn, type CopyContents } from "@quorate/raft-node";
import { named, type SurveyAnswer } from "./survey-answer";

type StoppedAnswer = SurveyAnswer & {
  readonly copy: FoundData;
  readonly cluster: string;
  readonly memberId: bigint;
};

/** Reads data that no process uses, without changing them. @throws They are damaged, or of a newer build. */
export async function readStopped(
  nodeDir: string,
  folder: string,
  record: MemberRecord,
): Promise<StoppedAnswer> {
  await using copy = await openMemberCopy(nodeDir, join(folder, "recovery.look"));
  return answerOfCopy(copy, record, { where: nodeDir, folder, writtenAt: writtenAtIn(nodeDir, copy) });
}

export function answerOfCopy(
  copy: CopyContents,
  record: MemberRecord,
  place: Pick<FoundData, "where" | "folder" | "writtenAt">,
): StoppedAnswer {
  const { identity, last, committed, position, membership } = copy;
  const { configuration } = membership;
  return {
    copy: {
      ...{ name: identity.memberName, ...place, last, committed, revision: position.revision },
      ...recordedFacts(record, identity.clusterId),
      ...{ changes: copy.recentChanges(), isLogShort: copy.isLogShort },
    },
    memberId: identity.memberId,
    cluster: identity.clusterName,
    members: membership.members.map((member) =>
      named({ ...member, role: roleIn(configuration, member.id), isStandby: isStandby(member) }),
    ),
    ...(configuration.outgoing.length > 0 && { joint: configuration }),
    witnessObjects: Object.values(objectsOf(configuration)),
  };
}

/** Reads the data that members have given up in this folder. They are all that is left if their replacement is lost too early. */
export async function readQuarantined(folder: string): Promise<SurveyAnswer[]> {
  const nodeDirs = [
    dataPlaceAt(folder).nodeDir,
    ...formerNodeDirectories(folder),
    ...replacedNodeDirectories(folder),
  ];
  const answers: SurveyAnswer[] = [];
  for (const directory of [...nodeDirs.slice(1), ...nodeDirs.filter(existsSync).flatMap(quarantinedIn)]) {
    const place = relative(folder, directory).replace(/\/member$/, "");
    try {
      if (!hasBegun(directory)) continue;
      const { copy, cluster, memberId, ...found } = await readStopped(
        directory,
        folder,
        readRecord(directory),
      );
      const [name, quarantined] = [
        `${copy.name}/${place}`,
        { directory, name: copy.name, cluster, memberId },
      ];
      answers.push({ ...found, copy: { ...copy, name, where: `quarantined in ${directory}`, quarantined } });
    } catch (error) {
      answers.push({
        gap: { name: `${basename(folder)}/${place}`, why: `it can't be used: ${messageOf(error)}` },
      });
    }
  }
  return answers;
}
