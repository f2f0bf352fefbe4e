import { readFileSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { parseHexId, messageOf } from "@quorate/base";
import type { Identity } from "@quorate/lifecycle";
import { jsonWithIds } from "@quorate/raft-node";
import { replaceFileAsync } from "@quorate/storage";
import { foundedClusterId, founderId } from "./member-ids";

interface StoredIdentity extends Omit<Identity, "memberId" | "clusterId" | "forced"> {
  readonly memberId: string;
  readonly clusterId: string;
  /** `null`: the last start had no `--force-new-cluster`. The oldest builds don't note it. */
  readonly forced?: { readonly clusterId: string; readonly token?: string } | null;
}

/** The file with the identity of a member, beside its directory `member`. */
export const MEMBER_FILE = "member.json";

/** Returns `undefined` before the first start. @throws {StoredMemberError} The file can't be read or is damaged. */
export function readMember(dataDir: string): Identity | undefined {
  let content: string;
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    content = readFileSync(join(dataDir, MEMBER_FILE), "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw new StoredMemberError(`Cannot read the identity of this member: ${messageOf(error)}`);
  }
  try {
    const stored = JSON.parse(content) as StoredIdentity;
    if (typeof stored.name !== "string" || !Array.isArray(stored.peers))
      throw new Error("fields are missing");
    const identity = { ...stored, memberId: idOf(stored.memberId), clusterId: idOf(stored.clusterId) };
    return { ...identity, forced: forcedIn(stored, identity) };
  } catch (error) {
    throw new StoredMemberError(
      `${join(dataDir, MEMBER_FILE)}, which has the identity of this member, is damaged (${messageOf(error)}). The data beside it may be whole. ` +
        "With --auto-heal it is made anew. Or restore the file from a copy. If there is none and the cluster serves without this member, remove the member, and add a new one with " +
        "another directory.",
    );
  }
}

/** Writes the file and syncs it. After a crash there is the old file or the new one, never half of it. */
export async function writeMember(dataDir: string, member: Identity): Promise<void> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const stored = { ...member, forced: member.forced ?? null };
  await replaceFileAsync(join(dataDir, MEMBER_FILE), `${jsonWithIds(stored, 2)}\n`);
}

function forcedIn(
  { forced, cluster }: StoredIdentity,
  { memberId, clusterId }: Pick<Identity, "memberId" | "clusterId">,
): Identity["forced"] {
  if (forced !== undefined)
    return forced === null ? undefined : { clusterId: idOf(forced.clusterId), token: forced.token };
  // The oldest builds made the id of a forced cluster like this.
  return clusterId === foundedClusterId([memberId, founderId([cluster], cluster)])
    ? { clusterId, token: cluster }
    : undefined;
}

function idOf(text: unknown): bigint {
  if (typeof text !== "string" || !/^[0-9a-f]{1,16}$/.test(text)) throw new Error("an id is invalid");
  return parseHexId(text);
}

/** A member can't start, because its identity doesn't fit its data or the cluster. The text is for the operator. */
export class StoredMemberError extends Error {
  override readonly name = "StoredMemberError";
  readonly code = "member-identity";
}
