import { parseHexId } from "@quorate/base";
import { ANY_MARK, type Lineage } from "@quorate/lineage";

/** The first builds with `quorate recover` staged the new data without a record. Their order names the replaced clusters by their ids alone. */
export function lineageOfOldOrder(order: {
  readonly clusterId: string;
  readonly formerIds: readonly string[];
}): Lineage {
  const ancestors = order.formerIds.map((id) => ({ clusterId: parseHexId(id), mark: ANY_MARK }));
  return { clusterId: parseHexId(order.clusterId), ancestors };
}
