/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { NO_RECORD, type MemberRecord } from "@quorate/lifecycle";
import { jsonWithIds } from "@quorate/storage";
import { ownDirectoryIn } from "./member-directory";
import { exportSuccession, withMemberFiles } from "./record/earlier-builds";
import { readMember, writeMember } from "./record/member-file";
import { readRecord, writeRecord } from "./record/record-file";

/** Returns the record of a `quorate member`. @param folder `--data-dir`. @throws {StoredMemberError} A file is damaged. */
export function readMemberRecord(folder: string): MemberRecord {
  const dataDir = ownDirectoryIn(folder);
  return withMemberFiles(folder, dataDir, readRecord(join(dataDir, "member")));
}

/** Writes the files whose contents change. */
export async function writeMemberRecord(folder: string, record: MemberRecord): Promise<void> {
  const dataDir = ownDirectoryIn(folder);
  const { identity } = record;
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  // This file comes first, because a member that gives way must know where to go.
  exportSuccession(folder, record);
  writeRecord(join(dataDir, "member"), record);
  if (identity !== undefined && jsonWithIds(identity) !== jsonWithIds(readMember(dataDir) ?? NO_RECORD))
    await writeMember(dataDir, identity);
}
