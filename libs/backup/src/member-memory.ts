/**
 * The data that a member stores for backup agents: the list of its process starts, and the backup targets
 * that it knows. The member reports this data as JSON with its status.
 */
import * as z from "zod";
import { LOGGED_START_SCHEMA } from "./continuity";
import { KNOWN_TARGET_SCHEMA } from "./known-targets";

const QUERY_SCHEMA = z.object({ remember: KNOWN_TARGET_SCHEMA.optional() });
const BACKUP_MEMORY_SCHEMA = z.object({
  starts: z.array(LOGGED_START_SCHEMA).readonly(),
  targets: z.array(KNOWN_TARGET_SCHEMA).readonly(),
});

export type BackupMemoryQuery = Readonly<z.infer<typeof QUERY_SCHEMA>>;
export type MemberBackupMemory = Readonly<z.infer<typeof BACKUP_MEMORY_SCHEMA>>;

/**
 * Parses a query that may ask a member to remember a backup target. A malformed query counts as empty, so the
 * member remembers nothing new.
 */
export function parseBackupMemoryQuery(json: string): BackupMemoryQuery {
  return tryParse(QUERY_SCHEMA, json) ?? {};
}

/**
 * Parses the process starts and backup targets that a member reports. Returns `undefined` if the response is
 * missing or malformed.
 */
export function parseMemberBackupMemory(json: string | undefined): MemberBackupMemory | undefined {
  return json === undefined ? undefined : tryParse(BACKUP_MEMORY_SCHEMA, json);
}

function tryParse<T>(schema: z.ZodType<T>, json: string): T | undefined {
  try {
    return schema.parse(JSON.parse(json));
  } catch {
    return undefined;
  }
}
