/**
 * What a member remembers on behalf of backups: its starts and the known targets. It reports that as JSON
 * with its status.
 */
import * as z from "zod";
import { LOGGED_START } from "./continuity";
import { KNOWN_TARGET } from "./known-targets";

const QUERY = z.object({ remember: KNOWN_TARGET.optional() });
const MEMORY = z.object({
  starts: z.array(LOGGED_START).readonly(),
  targets: z.array(KNOWN_TARGET).readonly(),
});

export type BackupMemoryQuery = Readonly<z.infer<typeof QUERY>>;
export type MemberBackupMemory = Readonly<z.infer<typeof MEMORY>>;

/** Parses a query. A malformed one counts as empty, so the member remembers nothing new. */
export function parseBackupMemoryQuery(json: string): BackupMemoryQuery {
  return tryParse(QUERY, json) ?? {};
}

/** @returns `undefined` if the response is missing or malformed. */
export function parseMemberBackupMemory(json: string | undefined): MemberBackupMemory | undefined {
  return json === undefined ? undefined : tryParse(MEMORY, json);
}

function tryParse<T>(schema: z.ZodType<T>, json: string): T | undefined {
  try {
    return schema.parse(JSON.parse(json));
  } catch {
    return undefined;
  }
}
