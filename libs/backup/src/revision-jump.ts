/**
 * Chooses how far a restored cluster's revision jumps.
 *
 * Clients remember revisions, so none may stand for two changes. The target may have revisions far above the restored one, from a later
 * recovery or restore. Each member is restored on its own, and all must arrive at the same number, so no clock takes part.
 */
import { maxOf } from "@quorate/base";
import type { Manifest } from "./manifest";

/** More than a cluster can have written after its last backup. */
export const REVISION_JUMP = 1_000_000_000;

export function highestRevisionIn(manifests: readonly Pick<Manifest, "revision">[]): number {
  return maxOf([0, ...manifests.map(({ revision }) => revision)]);
}

/**
 * Returns `bump` if it takes `revision` above all revisions in the target, and otherwise a larger number that does.
 *
 * @param highest It is rounded up, because an agent may add backups between the restores of two members.
 */
export function bumpAbove(revision: number, bump: number, highest: number): number {
  // A cluster that has jumped before may have gone on after its last backup, just where the same jump would lead.
  const margin = highest - revision >= REVISION_JUMP / 2 ? REVISION_JUMP / 2 : 0;
  if (revision + bump > highest + margin) return bump;
  return Math.ceil(highest / REVISION_JUMP) * REVISION_JUMP + Math.max(bump, 2 * margin) - revision;
}
