/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { statSync } from "node:fs";
import { join } from "node:path";
import { loadEngine } from "@quorate/raft-node";
import { loadFileLocks } from "../folder/file-lock";
import type { MemberOptions } from "../options/member-options";
import { folderToTakeOver } from "./prepare";

/**
 * If root runs this, it goes on as the user who owns etcd's database. The member will run as that user, and must own the prepared data.
 *
 * @throws {StoredMemberError} The folder has no data of etcd that wait for a takeover.
 */
export async function becomeUserOfEtcd(options: MemberOptions): Promise<void> {
  const { uid, gid } = statSync(join(folderToTakeOver(options), "member", "snap", "db"));
  if (process.getuid?.() !== 0 || uid === 0) return;
  // That user may be unable to read the program's files.
  loadEngine();
  await loadFileLocks();
  process.setgroups!([gid]);
  process.setgid!(gid);
  process.setuid!(uid);
}
