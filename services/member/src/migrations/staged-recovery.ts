import { parseHexId } from "@quorate/base";
import { ANY_MARK, type Lineage } from "@quorate/lineage";

/**
 * Builds the lineage (cluster ancestry) for a recovery that an early build has left unfinished in
 * `recovery.json`. Those builds staged the new data without a member record, and named the replaced clusters
 * only by id.
 */
export function lineageOfOldIntent(recoveryIntent: {
  readonly clusterId: string;
  readonly formerIds: readonly string[];
}): Lineage {
  const ancestors = recoveryIntent.formerIds.map((id) => ({ clusterId: parseHexId(id), mark: ANY_MARK }));
  return { clusterId: parseHexId(recoveryIntent.clusterId), ancestors };
}
