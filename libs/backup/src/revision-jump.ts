import { maxOf } from "@quorate/base";
import type { Manifest } from "./manifest";

/**
 * Returns the highest revision in any of the backups. A restored cluster must continue above that revision.
 * It may be far above the restored revision, if another recovery or restore happened after the restored
 * backup was made.
 */
export function highestRevisionIn(manifests: readonly Pick<Manifest, "revision">[]): number {
  return maxOf([0, ...manifests.map(({ revision }) => revision)]);
}
