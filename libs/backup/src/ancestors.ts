import { hexId, parseHexId } from "@quorate/base";
import * as z from "zod";
import type { BackupKey } from "./backup-key";
import { isSealed, sealed } from "./manifest";

/*
 * A backup of a cluster that `quorate recover` has made names the clusters that it replaces. A later recovery then knows that the backup
 * is newer than any disk of those clusters. Earlier builds refuse a manifest with an unknown field, so these names have a blob of their own.
 */

/** A cluster that the backed up one has replaced, and the end of the copy from which that was done. */
export interface BackupAncestor {
  readonly clusterId: bigint;
  readonly mark?: number | undefined;
  readonly fork?:
    | {
        readonly term: number;
        readonly index: number;
        readonly revision: number;
        readonly at?: number | undefined;
      }
    | undefined;
}

const FORMAT = 1;
const count = z.int().nonnegative();
const schema = z.object({
  format: z.literal(FORMAT),
  backup: z.string(),
  ancestors: z.array(
    z.object({
      clusterId: z.string().regex(/^[0-9a-f]{1,16}$/),
      mark: count.optional(),
      fork: z.object({ term: count, index: count, revision: count, at: count.optional() }).optional(),
    }),
  ),
});

export function encodeAncestors(
  backup: string,
  given: readonly BackupAncestor[],
  key: BackupKey | undefined,
): Uint8Array {
  const ancestors = given.map((one) => ({ ...one, clusterId: hexId(one.clusterId) }));
  return sealed(JSON.stringify({ format: FORMAT, backup, ancestors }), key);
}

/** @returns None if the blob is damaged, or of a newer build. The backup itself is whole without it. */
export function decodeAncestors(
  backup: string,
  bytes: Uint8Array,
  key: BackupKey | undefined,
): BackupAncestor[] {
  const [body = "", seal = ""] = Buffer.from(bytes).toString("utf8").split("\n");
  const found = isSealed(body, seal, key) ? schema.safeParse(JSON.parse(body)).data : undefined;
  if (found?.backup !== backup) return [];
  return found.ancestors.map((one) => ({ ...one, clusterId: parseHexId(one.clusterId) }));
}
