import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "@quorate/base";
import { replaceFileAsync } from "@quorate/files";
import type { Identity } from "@quorate/lifecycle";
import { CorruptJsonError, readJsonFile, StorageFormatError, formatStoredJson } from "@quorate/storage";
import { StoredMemberError } from "../errors";
import { inferForced } from "../migrations/infer-forced";
import { IDENTITY } from "../record-schema";

/** `forced` is `null` if the last start had no `--force-new-cluster`. */
const MEMBER_JSON = { format: 1, schema: IDENTITY.extend({ forced: IDENTITY.shape.forced.nullable() }) };

/** The file with the identity of a member, beside its directory `member`. */
export const MEMBER_FILE = "member.json";

/**
 * Returns `undefined` before the first start.
 *
 * @throws {StoredMemberError} The file can't be read or is corrupt.
 */
export function readMember(dataDir: string): Identity | undefined {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    const stored = readJsonFile(join(dataDir, MEMBER_FILE), MEMBER_JSON);
    if (stored === undefined) return undefined;
    const { forced = inferForced(stored) } = stored;
    return { ...stored, forced: forced ?? undefined };
  } catch (error) {
    if (error instanceof StorageFormatError) throw error;
    if (!(error instanceof CorruptJsonError))
      throw new StoredMemberError(`Cannot read the identity of this member: ${messageOf(error)}`);
    throw new StoredMemberError(
      `${join(dataDir, MEMBER_FILE)}, which has the identity of this member, is corrupt (${messageOf(error)}). The data beside it may be whole. ` +
        "With --auto-heal it is made anew. Or restore the file from a copy. If there is none and the cluster serves without this member, remove the member, and add a new one with " +
        "another directory.",
    );
  }
}

/** Writes the file and syncs it. After a crash there is the old file or the new one, never half of it. */
export async function writeMember(dataDir: string, member: Identity): Promise<void> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const stored = { ...member, forced: member.forced ?? null };
  await replaceFileAsync(join(dataDir, MEMBER_FILE), formatStoredJson(MEMBER_JSON, stored));
}
