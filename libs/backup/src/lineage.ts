/** The fields with which a backup identifies its history, beyond the cluster id. See `histories.ts`. */
import { parseHexId } from "@quorate/base";
import type { Lineage } from "@quorate/lineage";
import * as z from "zod";
import { MEMBER_START_SCHEMA, type MemberStart } from "./continuity";

/**
 * The last state that a rolled-back cluster is known to share with its earlier branch. A branch is the life
 * of a cluster between two rollbacks.
 */
export interface ForkPoint {
  /** Identifies the earlier branch, by its number of rollbacks. */
  readonly rollbacks: number;
  readonly index: number;
  readonly revision: number;
}

/** The life of a cluster between two rollbacks. */
export interface Branch {
  /** The number of rollbacks of the cluster that backup agents had detected when this branch began. */
  readonly rollbacks: number;
  /**
   * The time of this branch's first backup, in milliseconds since 1970. The time stays known after that
   * backup is removed.
   */
  readonly since: number;
  /**
   * The fork points: the last state that each branch shares with the branch before it. The first point is for
   * this branch, and the others are for the earlier branches. Empty if no backup is proven to be shared with
   * an earlier branch.
   */
  readonly forks: readonly ForkPoint[];
}

/**
 * The manifest fields that say which cluster history a backup belongs to. A backup of a format before 4 may
 * lack any of these fields.
 */
export interface BackupLineage {
  readonly lineage?: Lineage | undefined;
  readonly branch?: Branch | undefined;
  /**
   * A hash of the events of the backup's last revision. A cluster with other events at that revision doesn't
   * continue this backup.
   */
  readonly endDigest?: string | undefined;
  /**
   * The number of keys at the end of the backup. It is shown to an operator who must choose a history. The
   * manifest's field `keys` can't serve for that, because only a full backup sets it.
   */
  readonly keyCount?: number | undefined;
  /**
   * True if no quorum has confirmed the state in this backup. The cluster may then have had later revisions
   * at the time of the backup.
   */
  readonly isLeaderless?: boolean | undefined;
  /**
   * The latest process start of each voter that was running when the backup was made. These starts reveal a
   * later rollback: see `continuity.ts`.
   */
  readonly starts?: readonly MemberStart[] | undefined;
}

const nonNegativeInt = z.int().nonnegative();
const hexIdSchema = z
  .string()
  .regex(/^[0-9a-f]{1,16}$/)
  .transform((text) => parseHexId(text));
const forkPointSchema = z.object({
  rollbacks: nonNegativeInt,
  index: nonNegativeInt,
  revision: nonNegativeInt,
});
const lineageSchema = z.object({
  mark: nonNegativeInt.optional(),
  ancestors: z.array(
    z.object({
      clusterId: hexIdSchema,
      mark: nonNegativeInt.optional(),
      fork: z.object({ term: nonNegativeInt, index: nonNegativeInt, revision: nonNegativeInt }).optional(),
      replacedAt: nonNegativeInt.optional(),
      isFailover: z.boolean().optional(),
      isInPlace: z.boolean().optional(),
      nextRevision: nonNegativeInt.optional(),
    }),
  ),
  outlived: z.array(z.object({ clusterId: hexIdSchema, orderedAt: nonNegativeInt })).optional(),
  origin: forkPointSchema
    .extend({
      clusterId: hexIdSchema,
      mark: nonNegativeInt.optional(),
      rollbacks: nonNegativeInt.optional(),
      hasJumped: z.boolean().optional(),
    })
    .optional(),
});

/**
 * The schemas of the manifest fields that identify a backup's history. The stored `lineage` has no cluster
 * id, because the manifest's own `clusterId` is used.
 */
export const HISTORY_FIELDS = {
  lineage: lineageSchema.optional(),
  branch: z
    .object({ rollbacks: nonNegativeInt, since: nonNegativeInt, forks: z.array(forkPointSchema) })
    .optional(),
  endDigest: z.string().optional(),
  keyCount: nonNegativeInt.optional(),
  isLeaderless: z.boolean().optional(),
  starts: z.array(MEMBER_START_SCHEMA).optional(),
};
