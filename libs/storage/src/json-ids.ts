import { parseHexId } from "@quorate/base";
import * as z from "zod";

// Schemas that parse the hexadecimal ids in JSON files, as `jsonWithIds` writes them.

export const HEX_ID = z.string().regex(/^[0-9a-f]{1,16}$/, "not an id");
/** Parses a hexadecimal id to a bigint. */
export const ID = HEX_ID.transform((text) => parseHexId(text));
/** Parses an object whose keys are hexadecimal ids to a map from id to string. */
export const TEXTS_BY_ID = z
  .record(HEX_ID, z.string())
  .transform((byId) => new Map(Object.entries(byId).map(([id, text]) => [parseHexId(id), text])));
