import { textOf } from "@quorate/base";
import type * as z from "zod";

/** @returns `undefined` if the message is malformed or of another kind. Founding, healing and sites share one subject. */
export function parsedJson<T>(payload: Uint8Array, schema: z.ZodType<T>): T | undefined {
  try {
    return schema.parse(JSON.parse(textOf(payload)));
  } catch {
    return undefined;
  }
}
