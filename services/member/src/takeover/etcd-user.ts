import { join } from "node:path";
import { becomeUser, ownerOf } from "../data-directory/owner";
import type { MemberOptions } from "../options/member-options";
import { directoryToTakeOver } from "./prepare";

/**
 * If this process runs as root, switches it to the user who owns etcd's database. The member will run as that
 * user, and must own the prepared data.
 *
 * @throws {StoredMemberError} The directory has no data of etcd that wait for a takeover.
 */
export async function becomeUserOfEtcd(options: MemberOptions): Promise<void> {
  await becomeUser(ownerOf(join(directoryToTakeOver(options), "member", "snap", "db")));
}
