/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import { jsonWithIds } from "@quorate/storage";
import { resolveMemberDirectory } from "./member-directory";
import { readMemberIdentity, writeMemberIdentity } from "./record/member-file";
import { readRecord, writeRecord } from "./record/record-file";
import { withRecoveredFile, writeRecoveredFile } from "./record/recovered-file";

/**
 * Reads the lifecycle record (identity, membership and recovery state) of a `quorate member`. Some parts come
 * from `member.json` and `recovered.json`, which stay in place when the member's data are quarantined.
 *
 * @param directory The `--data-dir`. After a takeover from etcd, the member's own directory is a subdirectory
 *   of it.
 * @throws {StoredMemberError} A file is corrupt.
 */
export function readMemberRecord(directory: string): MemberRecord {
  const dataDir = resolveMemberDirectory(directory);
  const record = readRecord(join(dataDir, "member"));
  const identity =
    readMemberIdentity(dataDir) ?? (record.membership.state === "active" ? record.identity : undefined);
  return withRecoveredFile(directory, { ...record, identity });
}

/**
 * Writes the lifecycle record of a `quorate member`. Unchanged identity and record files are not rewritten.
 */
export async function writeMemberRecord(directory: string, record: MemberRecord): Promise<void> {
  const dataDir = resolveMemberDirectory(directory);
  const { identity } = record;
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  // `recovered.json` is written first, so that after a crash a member whose cluster is being replaced still
  // knows which cluster to join.
  writeRecoveredFile(directory, record);
  writeRecord(join(dataDir, "member"), record);
  if (identity !== undefined && jsonWithIds(identity) !== jsonWithIds(readMemberIdentity(dataDir) ?? {}))
    await writeMemberIdentity(dataDir, identity);
}
