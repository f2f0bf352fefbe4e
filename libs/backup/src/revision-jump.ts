import { maxOf } from "@quorate/base";
import type { Manifest } from "./manifest";

/**
 * Returns the revision above which a restored cluster must continue. After a later recovery or restore, it
 * may be far above the restored one.
 */
export function highestRevisionIn(manifests: readonly Pick<Manifest, "revision">[]): number {
  return maxOf([0, ...manifests.map(({ revision }) => revision)]);
}
