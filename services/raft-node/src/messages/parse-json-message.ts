import { decodeUtf8 } from "@quorate/base";
import type * as z from "zod";

/**
 * Parses and validates a JSON message.
 *
 * @returns `undefined` if the message is malformed.
 */
export function tryParseJsonMessage<T>(payload: Uint8Array, schema: z.ZodType<T>): T | undefined {
  try {
    return schema.parse(JSON.parse(decodeUtf8(payload)));
  } catch {
    return undefined;
  }
}
