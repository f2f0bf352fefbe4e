import { hexId, parseHexId } from "@quorate/base";
import * as z from "zod";
import type { BackupKey } from "./backup-key";
import { isSealed, sealed } from "./manifest";

/*
 * A backup says which cluster it is of, as far as the cluster id doesn't. A recovery then knows that it is newer than any disk of a cluster
 * that `quorate recover` has replaced, and doesn't take it for the future of a cluster that a restore has made with the same id. Earlier
 * builds refuse a manifest with an unknown field, so this has a blob of its own.
 */

/** See `Lineage` in libs/lifecycle. The manifest has the cluster id. */
export interface BackupLineage {
  readonly mark?: number | undefined;
  readonly ancestors: readonly BackupAncestor[];
}

export const UNKNOWN_LINEAGE: BackupLineage = { ancestors: [] };

/** A cluster that the backed up one has replaced, and the end of the copy from which that was done. */
interface BackupAncestor {
  readonly clusterId: bigint;
  readonly mark?: number | undefined;
  readonly fork?:
    | {
        readonly term: number;
        readonly index: number;
        readonly revision: number;
      }
    | undefined;
  readonly replacedAt?: number | undefined;
}

const FORMAT = 1;
const count = z.int().nonnegative();
const schema = z.object({
  format: z.literal(FORMAT),
  backup: z.string(),
  mark: count.optional(),
  ancestors: z.array(
    z.object({
      clusterId: z.string().regex(/^[0-9a-f]{1,16}$/),
      mark: count.optional(),
      fork: z.object({ term: count, index: count, revision: count }).optional(),
      replacedAt: count.optional(),
    }),
  ),
});

export function encodeLineage(
  backup: string,
  lineage: BackupLineage,
  key: BackupKey | undefined,
): Uint8Array {
  const ancestors = lineage.ancestors.map((one) => ({ ...one, clusterId: hexId(one.clusterId) }));
  return sealed(JSON.stringify({ format: FORMAT, backup, mark: lineage.mark, ancestors }), key);
}

/** A blob that is damaged, or of a newer build, tells nothing. The backup itself is whole without it. */
export function decodeLineage(backup: string, bytes: Uint8Array, key: BackupKey | undefined): BackupLineage {
  const [body = "", seal = ""] = Buffer.from(bytes).toString("utf8").split("\n");
  const found = isSealed(body, seal, key) ? schema.safeParse(JSON.parse(body)).data : undefined;
  if (found?.backup !== backup) return UNKNOWN_LINEAGE;
  const ancestors = found.ancestors.map((one) => ({ ...one, clusterId: parseHexId(one.clusterId) }));
  return { mark: found.mark, ancestors };
}
