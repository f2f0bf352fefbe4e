import type { Lineage } from "@quorate/lineage";
import { BackupCorruptError, BackupUnreadableError } from "../src/errors";
import { groupIntoHistories } from "../src/histories";
import type { Branch } from "../src/lineage";
import type { Manifest } from "../src/manifest";
import { sampleManifest, NOON } from "./sample-backups";

export const minutes = (count: number): number => NOON + count * 60_000;

/**
 * Makes the backups of one branch of a cluster. Each has only its own revision, and a log index that equals
 * it.
 */
export function sampleBranch(
  lineage: Partial<Lineage> & Pick<Lineage, "clusterId">,
  branch: Partial<Branch> = {},
) {
  let since = branch.since;
  return (revision: number, minute: number, on?: Manifest): Manifest => {
    const { clusterId, mark = 0 } = lineage;
    const createdAt = minutes(minute);
    const random = `${clusterId.toString(16)}${mark}${branch.rollbacks ?? 0}`.padStart(8, "0");
    const state = { revision, appliedIndex: revision, compactRevision: on?.revision ?? revision };
    return {
      ...sampleManifest({ ...state, createdAt, clusterId, random, ...(on && { on }) }),
      lineage: { ancestors: [], ...lineage },
      branch: { rollbacks: 0, forks: [], ...branch, since: (since ??= createdAt) },
    };
  };
}

/**
 * Builds the contents of a target.
 *
 * @param lost The backups whose data are missing.
 * @param unreadable The backups whose manifests can't be read.
 */
export function sampleTarget(
  all: readonly Manifest[],
  lost: readonly Manifest[] = [],
  unreadable: readonly Manifest[] = [],
) {
  return {
    histories: groupIntoHistories(all.filter((manifest) => !unreadable.includes(manifest))),
    problems: [
      ...lost.map((manifest) => ({
        id: manifest.id,
        error: new BackupCorruptError(manifest.id, "lost"),
        manifest,
      })),
      ...unreadable.map(({ id }) => ({ id, error: new BackupUnreadableError(id, "denied") })),
    ],
  };
}
