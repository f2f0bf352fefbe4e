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
  record: MemberRecord,
): Promise<StoppedMemberSurvey> {
  await using copy = await openMemberCopy(nodeDir, join(directory, "recovery.look"));
  return surveyFromCopy(copy, record, {
    where: nodeDir,
    directory,
    writtenAt: readLastWriteTime(nodeDir, copy),
  });
}

/**
 * Reads the quarantined data in a data directory. They are all that is left if the data that replace them are
 * lost too early.
 */
export async function readQuarantined(dir: string): Promise<SurveyResponse[]> {
  const nodeDirs = [
    dataDirectoryHandle(dir).nodeDir,
    ...formerNodeDirectories(dir),
    ...replacedNodeDirectories(dir),
  ];
  const results: SurveyResponse[] = [];
  for (const directory of [...nodeDirs.slice(1), ...nodeDirs.filter(existsSync).flatMap(listQuarantined)]) {
    const relativePath = relative(dir, directory).replace(/\/member$/, "");
    try {
      if (!hasActiveLog(directory)) continue;
      const { copy, cluster, memberId, ...details } = await readStoppedCopy(
        directory,
        dir,
        readRecord(directory),
      );
      const name = `${copy.name}/${relativePath}`;
      const quarantined = { directory, name: copy.name, cluster, memberId };
      results.push({
        ...details,
        copy: { ...copy, name, where: `quarantined in ${directory}`, quarantined },
      });
    } catch (error) {
      results.push({
        gap: { name: `${basename(dir)}/${relativePath}`, why: `it can't be used: ${messageOf(error)}` },
      });
    }
  }
  return results;
}
