import { hexId, parseHexId } from "@quorate/base";
import type { Lineage } from "@quorate/lifecycle";
import * as z from "zod";
import type { BackupKey } from "./backup-key";
import { MEMBER_START, type MemberStart } from "./continuity";
import { isSealed, sealed } from "./seal";

/*
 * A backup says which history it is of, as far as the cluster id doesn't: see `histories.ts`. 0.4.0 refuses a manifest with an unknown
 * field, so this has a blob of its own. In this blob, unknown fields are ignored.
 */

/** The last state that a branch is known to share with an earlier branch of its cluster. */
export interface ForkPoint {
  /** Names the earlier branch. */
  readonly rollbacks: number;
  readonly index: number;
  readonly revision: number;
}

/** The life of a cluster between two rollbacks. */
export interface Branch {
  /** How often agents have found the cluster rolled back before. */
  readonly rollbacks: number;
  /** The time of its first backup, in milliseconds since 1970. It stays known after that backup was removed. */
  readonly since: number;
  /** Its own fork, then those of the branches that it continues. Empty if no backup could be proven to be shared. */
  readonly forks: readonly ForkPoint[];
}

/** The contents of the blob. A backup may lack the blob, and a blob may lack any part but the lineage. */
export interface BackupLineage {
  readonly lineage?: Lineage | undefined;
  readonly branch?: Branch | undefined;
  /** A hash of the events of its last revision. A cluster with other events at that revision doesn't continue this backup. */
  readonly endDigest?: string | undefined;
  /** The number of keys at its end, for people who must choose a history. The manifest has it only in a full backup. */
  readonly keyCount?: number | undefined;
  /** No quorum has confirmed its state. So the cluster may have had later revisions at the time of the backup. */
  readonly isLeaderless?: boolean | undefined;
  /** The voters that were running when it was made: see `continuity.ts`. */
  readonly starts?: readonly MemberStart[] | undefined;
}

const FORMAT = 1;
const count = z.int().nonnegative();
const id = z
  .string()
  .regex(/^[0-9a-f]{1,16}$/)
  .transform((text) => parseHexId(text));
const fork = z.object({ rollbacks: count, index: count, revision: count });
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
  origin: fork
    .extend({
      clusterId: id,
      mark: count.optional(),
      rollbacks: count.optional(),
      hasJumped: z.boolean().optional(),
    })
    .optional(),
  branch: z.object({ rollbacks: count, since: count, forks: z.array(fork) }).optional(),
  endDigest: z.string().optional(),
  keyCount: count.optional(),
  isLeaderless: z.boolean().optional(),
  starts: z.array(MEMBER_START).optional(),
});

/** The manifest has the cluster id. @returns `undefined` if there is nothing else to say. */
export function encodeLineage(
  backup: string,
  { lineage, branch, endDigest, keyCount, isLeaderless, starts }: BackupLineage,
  key: BackupKey | undefined,
): Uint8Array | undefined {
  if (lineage === undefined) return undefined;
  const { mark, ancestors, outlived, origin } = lineage;
  const fields = {
    format: FORMAT,
    backup,
    mark,
    ancestors,
    outlived,
    origin,
    branch,
    endDigest,
    keyCount,
    isLeaderless,
    starts,
  };
  return sealed(
    JSON.stringify(fields, (_, value: unknown) => (typeof value === "bigint" ? hexId(value) : value)),
    key,
  );
}

/**
 * A blob that is damaged, or of a newer build, tells nothing. The backup itself is whole without it.
 *
 * @param key Without it the blob of an encrypted backup is read but not authenticated, like its manifest. So a list has the same order with
 *   and without the key.
 */
export function decodeLineage(
  of: { readonly id: string; readonly clusterId: bigint; readonly encryption: object | undefined },
  bytes: Uint8Array,
  key: BackupKey | undefined,
): BackupLineage {
  const [body = "", seal = ""] = Buffer.from(bytes).toString("utf8").split("\n");
  if ((of.encryption === undefined || key !== undefined) && !isSealed(body, seal, key)) return {};
  const found = schema.safeParse(jsonIn(body)).data;
  if (found?.backup !== of.id) return {};
  const { mark, ancestors, outlived, origin, branch, endDigest, keyCount, isLeaderless, starts } = found;
  const lineage = { clusterId: of.clusterId, mark, ancestors, outlived, origin };
  return { lineage, branch, endDigest, keyCount, isLeaderless, starts };
}

function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
