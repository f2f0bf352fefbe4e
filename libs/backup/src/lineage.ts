/** The fields with which a backup identifies its history, beyond the cluster id. See `histories.ts`. */
import { parseHexId } from "@quorate/base";
import type { Lineage } from "@quorate/lineage";
import * as z from "zod";
import { MEMBER_START, type MemberStart } from "./continuity";

/** The last state that a branch is known to share with an earlier branch of its cluster. */
export interface ForkPoint {
  /** Identifies the earlier branch, by its number of rollbacks. */
  readonly rollbacks: number;
  readonly index: number;
  readonly revision: number;
}

/** The life of a cluster between two rollbacks. */
export interface Branch {
  /** How often agents have found the cluster rolled back before. */
  readonly rollbacks: number;
  /**
   * The time of its first backup, in milliseconds since 1970. It stays known after that backup was removed.
   */
  readonly since: number;
  /**
   * Its own fork, then those of the branches that it continues. Empty if no backup could be proven to be
   * shared.
   */
  readonly forks: readonly ForkPoint[];
}

/** The fields that place a backup in a history. A backup of a format before 4 may lack any of them. */
export interface BackupLineage {
  readonly lineage?: Lineage | undefined;
  readonly branch?: Branch | undefined;
  /**
   * A hash of the events of its last revision. A cluster with other events at that revision doesn't continue
   * this backup.
   */
  readonly endDigest?: string | undefined;
  /**
   * The number of keys at the end of the backup, shown to an operator who must choose a history. The
   * manifest's `keys` is set only in a full backup.
   */
  readonly keyCount?: number | undefined;
  /**
   * No quorum has confirmed its state. So the cluster may have had later revisions at the time of the backup.
   */
  readonly isLeaderless?: boolean | undefined;
  /** The voters that were running when it was made: see `continuity.ts`. */
  readonly starts?: readonly MemberStart[] | undefined;
}

const count = z.int().nonnegative();
const id = z
  .string()
  .regex(/^[0-9a-f]{1,16}$/)
  .transform((text) => parseHexId(text));
const fork = z.object({ rollbacks: count, index: count, revision: count });
const lineage = z.object({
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
});

/**
 * The schemas of the history fields, as a manifest stores them. The lineage's cluster id is the manifest's
 * own `clusterId`.
 */
export const HISTORY_FIELDS = {
  lineage: lineage.optional(),
  branch: z.object({ rollbacks: count, since: count, forks: z.array(fork) }).optional(),
  endDigest: z.string().optional(),
  keyCount: count.optional(),
  isLeaderless: z.boolean().optional(),
  starts: z.array(MEMBER_START).optional(),
};
