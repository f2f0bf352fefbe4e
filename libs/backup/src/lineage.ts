import { hexId, parseHexId } from "@quorate/base";
import type { Lineage } from "@quorate/lifecycle";
import * as z from "zod";
import type { BackupKey } from "./backup-key";
import { isSealed, sealed, type BackupRecord } from "./manifest";

/*
 * A backup says which cluster it is of, as far as the cluster id doesn't. A recovery then knows that it is newer than any disk of a cluster
 * that `quorate recover` has replaced, and doesn't take it for the future of a cluster that a restore has made with the same id. Earlier
 * builds refuse a manifest with an unknown field, so this has a blob of its own. In this blob they ignore unknown fields.
 */

const FORMAT = 1;
const count = z.int().nonnegative();
const id = z
  .string()
  .regex(/^[0-9a-f]{1,16}$/)
  .transform((text) => parseHexId(text));
const schema = z.object({
  format: z.literal(FORMAT),
  backup: z.string(),
  mark: count.optional(),
  ancestors: z.array(
    z.object({
      clusterId: id,
      mark: count.optional(),
      fork: z.object({ term: count, index: count, revision: count }).optional(),
      replacedAt: count.optional(),
      isFailover: z.boolean().optional(),
      isInPlace: z.boolean().optional(),
      nextRevision: count.optional(),
    }),
  ),
  outlived: z.array(z.object({ clusterId: id, orderedAt: count })).optional(),
});

/** Returns the lineage of a cluster, or one that has only its id. */
export function lineageIn(lineages: readonly Lineage[], clusterId: bigint): Lineage {
  return lineages.find((lineage) => lineage.clusterId === clusterId) ?? { clusterId, ancestors: [] };
}

/** The manifest has the cluster id. */
export function encodeLineage(
  backup: string,
  { mark, ancestors, outlived }: Lineage,
  key: BackupKey | undefined,
): Uint8Array {
  const body = JSON.stringify({ format: FORMAT, backup, mark, ancestors, outlived }, (_, value: unknown) =>
    typeof value === "bigint" ? hexId(value) : value,
  );
  return sealed(body, key);
}

/**
 * A blob that is damaged, or of a newer build, tells nothing. The backup itself is whole without it.
 *
 * @param key Without it the blob of an encrypted backup is read but not authenticated, like its manifest. So a list has the same order with
 *   and without the key.
 */
export function decodeLineage(
  { id: backup, clusterId, encryption }: BackupRecord,
  bytes: Uint8Array,
  key: BackupKey | undefined,
): Lineage | undefined {
  const [body = "", seal = ""] = Buffer.from(bytes).toString("utf8").split("\n");
  if ((encryption === undefined || key !== undefined) && !isSealed(body, seal, key)) return undefined;
  const found = schema.safeParse(jsonIn(body)).data;
  if (found?.backup !== backup) return undefined;
  return { clusterId, mark: found.mark, ancestors: found.ancestors, outlived: found.outlived };
}

function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
