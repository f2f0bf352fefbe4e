/** A backup says which history it is of, as far as the cluster id doesn't: see `histories.ts`. */
import { parseHexId } from "@quorate/base";
import type { Lineage } from "@quorate/lifecycle";
import * as z from "zod";
import { MEMBER_START, type MemberStart } from "./continuity";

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

/** A backup of a format before 4 may lack any of these. */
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

/** As a manifest stores them. Its field `clusterId` completes the lineage. */
export const HISTORY_FIELDS = {
  lineage: lineage.optional(),
  branch: z.object({ rollbacks: count, since: count, forks: z.array(fork) }).optional(),
  endDigest: z.string().optional(),
  keyCount: count.optional(),
  isLeaderless: z.boolean().optional(),
  starts: z.array(MEMBER_START).optional(),
};
