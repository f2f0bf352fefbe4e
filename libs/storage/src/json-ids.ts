import { parseHexId } from "@quorate/base";
import * as z from "zod";

// Schemas that read what `jsonWithIds` writes.

export const HEX_ID = z.string().regex(/^[0-9a-f]{1,16}$/, "not an id");
export const ID = HEX_ID.transform((text) => parseHexId(text));
export const TEXTS_BY_ID = z
  .record(HEX_ID, z.string())
  .transform((byId) => new Map(Object.entries(byId).map(([id, text]) => [parseHexId(id), text])));
