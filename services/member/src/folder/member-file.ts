import { readFileSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { hexId, parseHexId, messageOf } from "@quorate/base";
import { replaceFileAsync } from "@quorate/storage";

/** The identity of a member. It is determined at the first start and stored in `member.json` of the data directory. */
export interface MemberIdentity {
  readonly name: string;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** Name of the cluster: its founders' `--initial-cluster-token`. */
  readonly cluster: string;
  /** Decides how the first start creates the data. */
  readonly origin: "founder" | "joined";
  /** Whether the member has run. From then on, missing data are lost data. */
  readonly hasRun: boolean;
  /** Last known peer URLs of the other members. */
  readonly peers: readonly string[];
  /**
   * The last start had `--force-new-cluster`, with this token. `clusterId`, in hex, is the member's own once the flag has done its work.
   * `null`: it had no such flag. Earlier builds don't note it.
   */
  readonly forced?: { readonly clusterId: string; readonly token: string | undefined } | null;
}

export const MEMBER_FILE = "member.json";

/** Returns `undefined` before the first start. @throws {StoredMemberError} The file can't be read or is damaged. */
export function readMember(dataDir: string): MemberIdentity | undefined {
  let content: string;
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    content = readFileSync(join(dataDir, MEMBER_FILE), "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw new StoredMemberError(`Cannot read the identity of this member: ${messageOf(error)}`);
  }
  try {
    const stored = JSON.parse(content) as Record<"memberId" | "clusterId", string> & MemberIdentity;
    if (typeof stored.name !== "string" || !Array.isArray(stored.peers))
      throw new Error("fields are missing");
    return { ...stored, memberId: idOf(stored.memberId), clusterId: idOf(stored.clusterId) };
  } catch (error) {
    throw new StoredMemberError(
      `${join(dataDir, MEMBER_FILE)}, which has the identity of this member, is damaged (${messageOf(error)}). The data beside it may be whole. ` +
        "With --auto-heal it is made anew. Or restore the file from a copy. If there is none and the cluster serves without this member, remove the member, and add a new one with " +
        "another directory.",
    );
  }
}

/** Writes the file and syncs it. After a crash there is the old file or the new one, never half of it. */
export async function writeMember(dataDir: string, member: MemberIdentity): Promise<void> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const stored = { ...member, memberId: hexId(member.memberId), clusterId: hexId(member.clusterId) };
  await replaceFileAsync(join(dataDir, MEMBER_FILE), `${JSON.stringify(stored, null, 2)}\n`);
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
