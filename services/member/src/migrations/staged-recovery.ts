import { parseHexId } from "@quorate/base";
import { ANY_MARK, type Lineage } from "@quorate/lineage";

/**
 * Builds the lineage for a recovery intent of the first builds with `quorate recover`. They staged the new
 * data without a record, and their intent names the replaced clusters only by id.
 */
export function lineageOfOldIntent(intent: {
  readonly clusterId: string;
  readonly formerIds: readonly string[];
}): Lineage {
  const ancestors = intent.formerIds.map((id) => ({ clusterId: parseHexId(id), mark: ANY_MARK }));
  return { clusterId: parseHexId(intent.clusterId), ancestors };
}
