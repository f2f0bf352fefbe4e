import { existsSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { messageOf } from "@quorate/base";
import type { MemberRecord, SurveyAnswer } from "@quorate/lifecycle";
import {
  dataPlaceAt,
  formerNodeDirectories,
  hasBegun,
  readRecord,
  replacedNodeDirectories,
  quarantinedIn,
} from "@quorate/member-folder";
import { answerOfCopy, openMemberCopy, writtenAtIn, type StoppedAnswer } from "@quorate/raft-node";

/** Reads data that no process uses, without changing them. @throws They are corrupt, or of a newer build. */
export async function readStopped(
  nodeDir: string,
  folder: string,
  record: MemberRecord,
): Promise<StoppedAnswer> {
  await using copy = await openMemberCopy(nodeDir, join(folder, "recovery.look"));
  return answerOfCopy(copy, record, { where: nodeDir, folder, writtenAt: writtenAtIn(nodeDir, copy) });
}

/** Reads the data that members have given up in this directory. They are all that is left if their replacement is lost too early. */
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
      const name = `${copy.name}/${place}`;
      const quarantined = { directory, name: copy.name, cluster, memberId };
      answers.push({ ...found, copy: { ...copy, name, where: `quarantined in ${directory}`, quarantined } });
    } catch (error) {
      answers.push({
        gap: { name: `${basename(folder)}/${place}`, why: `it can't be used: ${messageOf(error)}` },
      });
    }
  }
  return answers;
}
