import { parseHexId } from "@quorate/base";
import { ANY_MARK, type Lineage } from "@quorate/lineage";

/**
 * Builds the lineage for an unfinished recovery whose `recovery.json` has the old format. That format names
 * the replaced clusters only by id, and its staged data have no member record from which to read the lineage.
 */
export function lineageOfOldIntent(recoveryIntent: {
  readonly clusterId: string;
  readonly formerIds: readonly string[];
}): Lineage {
  const ancestors = recoveryIntent.formerIds.map((id) => ({ clusterId: parseHexId(id), mark: ANY_MARK }));
  return { clusterId: parseHexId(recoveryIntent.clusterId), ancestors };
}
