/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import { jsonWithIds } from "@quorate/storage";
import { resolveMemberDirectory } from "./member-directory";
import { readMember, writeMember } from "./record/member-file";
import { readRecord, writeRecord } from "./record/record-file";
import { withRecoveredFile, writeRecoveredFile } from "./record/recovered-file";

/**
 * Returns the record of a `quorate member`. `member.json` and `recovered.json` have the parts that outlast a
 * quarantine.
 *
 * @param directory `--data-dir`. After a takeover, the member's own directory is inside it.
 * @throws {StoredMemberError} A file is corrupt.
 */
export function readMemberRecord(directory: string): MemberRecord {
  const dataDir = resolveMemberDirectory(directory);
  const record = readRecord(join(dataDir, "member"));
  const identity =
    readMember(dataDir) ?? (record.membership.state === "active" ? record.identity : undefined);
  return withRecoveredFile(directory, { ...record, identity });
}

/** Writes the files whose contents change. */
export async function writeMemberRecord(directory: string, record: MemberRecord): Promise<void> {
  const dataDir = resolveMemberDirectory(directory);
  const { identity } = record;
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  // This file is written first, because a member whose cluster is being replaced must know which cluster to
  // join.
  writeRecoveredFile(directory, record);
  writeRecord(join(dataDir, "member"), record);
  if (identity !== undefined && jsonWithIds(identity) !== jsonWithIds(readMember(dataDir) ?? {}))
    await writeMember(dataDir, identity);
}
