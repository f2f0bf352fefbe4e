import { existsSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { messageOf } from "@quorate/base";
import type { MemberRecord, SurveyResponse } from "@quorate/lifecycle";
import {
  dataDirectoryHandle,
  formerNodeDirectories,
  hasActiveLog,
  readRecord,
  replacedNodeDirectories,
  listQuarantined,
} from "@quorate/member-directory";
import {
  surveyFromCopy,
  openMemberCopy,
  readLastWriteTime,
  type StoppedMemberSurvey,
} from "@quorate/raft-node";

/**
 * Reads the data of a stopped member, without changing them.
 *
 * @throws The data are corrupt, or were written by a newer build.
 */
export async function readStoppedCopy(
  nodeDir: string,
  directory: string,
  memberRecord: MemberRecord,
): Promise<StoppedMemberSurvey> {
  await using copy = await openMemberCopy(nodeDir, join(directory, "recovery.look"));
  return surveyFromCopy(copy, memberRecord, {
    where: nodeDir,
    directory,
    writtenAt: readLastWriteTime(nodeDir, copy),
  });
}

/**
 * Reads the quarantined data in a data directory, which are earlier data that the member has set aside. They
 * may be the only copy left, if the data that replaced them were lost soon afterwards.
 */
export async function readQuarantined(dataDir: string): Promise<SurveyResponse[]> {
  const nodeDirs = [
    dataDirectoryHandle(dataDir).nodeDir,
    ...formerNodeDirectories(dataDir),
    ...replacedNodeDirectories(dataDir),
  ];
  const results: SurveyResponse[] = [];
  for (const directory of [...nodeDirs.slice(1), ...nodeDirs.filter(existsSync).flatMap(listQuarantined)]) {
    const relativePath = relative(dataDir, directory).replace(/\/member$/, "");
    try {
      if (!hasActiveLog(directory)) continue;
      const { copy, cluster, memberId, ...otherResponseFields } = await readStoppedCopy(
        directory,
        dataDir,
        readRecord(directory),
      );
      const displayName = `${copy.name}/${relativePath}`;
      const quarantineDetails = { directory, name: copy.name, cluster, memberId };
      results.push({
        ...otherResponseFields,
        copy: {
          ...copy,
          name: displayName,
          where: `quarantined in ${directory}`,
          quarantined: quarantineDetails,
        },
      });
    } catch (error) {
      results.push({
        gap: { name: `${basename(dataDir)}/${relativePath}`, why: `it can't be used: ${messageOf(error)}` },
      });
    }
  }
  return results;
}
