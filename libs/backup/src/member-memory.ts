/** What a member remembers for backups. It tells that with its status, in JSON. */
import * as z from "zod";
import { LOGGED_START } from "./continuity";
import { KNOWN_TARGET } from "./known-targets";

const QUERY = z.object({ remember: KNOWN_TARGET.optional() });
const MEMORY = z.object({
  starts: z.array(LOGGED_START).readonly(),
  targets: z.array(KNOWN_TARGET).readonly(),
});

export type MemoryQuery = Readonly<z.infer<typeof QUERY>>;
export type MemberMemory = Readonly<z.infer<typeof MEMORY>>;

/** A malformed query asks for nothing to be remembered. */
export function parseMemoryQuery(json: string): MemoryQuery {
  return parsed(QUERY, json) ?? {};
}

/** @returns `undefined` if the response is missing or malformed. */
export function parseMemberMemory(json: string | undefined): MemberMemory | undefined {
  return json === undefined ? undefined : parsed(MEMORY, json);
}

function parsed<T>(schema: z.ZodType<T>, json: string): T | undefined {
  try {
    return schema.parse(JSON.parse(json));
  } catch {
    return undefined;
  }
}
