import { maxOf } from "@quorate/base";
import type { Manifest } from "./manifest";

/** A restored cluster's revision must jump above this one. It may be far above the restored one, after a later recovery or restore. */
export function highestRevisionIn(manifests: readonly Pick<Manifest, "revision">[]): number {
  return maxOf([0, ...manifests.map(({ revision }) => revision)]);
}
