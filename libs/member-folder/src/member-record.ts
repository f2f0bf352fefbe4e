/* eslint-disable quorate/no-blocking-calls -- small files, which change only at the start or in a command */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { MemberRecord } from "@quorate/lifecycle";
import { jsonWithIds } from "@quorate/storage";
import { ownDirectoryIn } from "./member-directory";
import { anchorOf } from "./node/anchor-of";
import { exportRecoveredFile, withMemberFiles } from "./record/earlier-builds";
import { readMember, writeMember } from "./record/member-file";
import { decodeRecord, encodeRecord } from "./record/record-codec";
import { readStoredRecord, writeRecord } from "./record/record-file";

/** Returns the record of a `quorate member`. @param folder `--data-dir`. @throws {StoredMemberError} A file is damaged. */
export function readMemberRecord(folder: string): MemberRecord {
  const dataDir = ownDirectoryIn(folder);
  const nodeDir = join(dataDir, "member");
  return decodeRecord(
    withMemberFiles(folder, dataDir, readStoredRecord(nodeDir)),
    () => anchorOf(nodeDir)?.clusterId,
  );
}

/** Writes the files whose contents change. */
export async function writeMemberRecord(folder: string, record: MemberRecord): Promise<void> {
  const dataDir = ownDirectoryIn(folder);
  const { identity } = record;
  mkdirSync(dataDir, { recursive: true, mode: 0o700 });
  // This file comes first, because a member that gives way must know where to go.
  exportRecoveredFile(folder, encodeRecord(record));
  writeRecord(join(dataDir, "member"), record);
  if (identity !== undefined && jsonWithIds(identity) !== jsonWithIds(readMember(dataDir) ?? {}))
    await writeMember(dataDir, identity);
}
