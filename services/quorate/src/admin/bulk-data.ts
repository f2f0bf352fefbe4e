import { keepMemoryLimit, MEMORY_SETTINGS, tuneV8 } from "@quorate/service";

/** Makes a command that moves a whole store treat its memory as a member does. By V8's defaults it would mostly collect garbage. */
export function expectBulkData(): void {
  const limit = MEMORY_SETTINGS.memoryLimit.schema.safeParse(process.env["QUORATE_MEMORY_LIMIT"]).data;
  keepMemoryLimit(limit);
  tuneV8(limit);
}
