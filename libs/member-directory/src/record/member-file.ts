import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { messageOf } from "@quorate/base";
import { replaceFileAsync } from "@quorate/files";
import type { Identity } from "@quorate/lifecycle";
import { CorruptJsonError, readJsonFile, StorageFormatError, formatStoredJson } from "@quorate/storage";
import { StoredMemberError } from "../errors";
import { inferForced } from "../migrations/infer-forced";
import { MEMBER_IDENTITY_SCHEMA } from "../record-schema";

/** The format of `member.json`. `forced` is `null` if the last start had no `--force-new-cluster`. */
const MEMBER_FILE_FORMAT = {
  format: 1,
  schema: MEMBER_IDENTITY_SCHEMA.extend({ forced: MEMBER_IDENTITY_SCHEMA.shape.forced.nullable() }),
};

/** The file that holds a member's identity. The file lies next to the subdirectory `member`. */
export const MEMBER_FILE = "member.json";

/**
 * Reads the member's identity from `member.json`. Returns `undefined` if the member has never started.
 *
 * @throws {StoredMemberError} The file can't be read or is corrupt.
 */
export function readMemberIdentity(dataDir: string): Identity | undefined {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- runs only at the start, or in a command
    const storedIdentity = readJsonFile(join(dataDir, MEMBER_FILE), MEMBER_FILE_FORMAT);
    if (storedIdentity === undefined) return undefined;
    const { forced = inferForced(storedIdentity) } = storedIdentity;
    return { ...storedIdentity, forced: forced ?? undefined };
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

/**
 * Writes the member's identity to `member.json`, durably and atomically: a crash leaves either the old or the
 * new content.
 */
export async function writeMemberIdentity(dataDir: string, member: Identity): Promise<void> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const storedIdentity = { ...member, forced: member.forced ?? null };
  await replaceFileAsync(join(dataDir, MEMBER_FILE), formatStoredJson(MEMBER_FILE_FORMAT, storedIdentity));
}
