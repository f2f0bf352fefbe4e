import { enforceMemoryLimit, MEMORY_SETTINGS, tuneV8 } from "@quorate/memory";

/**
 * Sets the memory limit and tunes V8 as a member does, for a command that copies a whole store. With V8's
 * defaults, such a command would spend most of its time in garbage collection.
 */
export function tuneForBulkData(): void {
  const memoryLimit = MEMORY_SETTINGS.memoryLimit.schema.safeParse(process.env["QUORATE_MEMORY_LIMIT"]).data;
  enforceMemoryLimit(memoryLimit);
  tuneV8(memoryLimit);
}
