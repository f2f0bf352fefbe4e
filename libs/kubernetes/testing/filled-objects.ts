import { readFileSync } from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import type { JsonObject } from "../src/json/json";

export interface FilledObject {
  /** Such as `apps.v1.Deployment`. */
  readonly name: string;
  readonly protobuf: Uint8Array;
  readonly json: JsonObject;
}

/**
 * Kubernetes' own test data: each version of each kind, with every field filled, as its Go code encodes it.
 */
export function filledObjects(): FilledObject[] {
  const text = brotliDecompressSync(readFileSync(join(__dirname, "filled-objects.json.br"))).toString();
  const objects = JSON.parse(text) as { name: string; protobuf: string; json: JsonObject }[];
  return objects.map((object) => ({ ...object, protobuf: Buffer.from(object.protobuf, "latin1") }));
}
