import { join } from "node:path";
import { becomeUser, ownerOf } from "../data-directory/owner";
import type { MemberOptions } from "../options/member-options";
import { directoryToTakeOver } from "./prepare";

/**
 * If this process runs as root, switches it to the user who owns etcd's database. The member will later run
 * as that user, so that user must own the files that `quorate takeover prepare` writes.
 *
 * @throws {StoredMemberError} The directory has no etcd data that can be taken over.
 */
export async function becomeUserOfEtcd(options: MemberOptions): Promise<void> {
  await becomeUser(ownerOf(join(directoryToTakeOver(options), "member", "snap", "db")));
}
