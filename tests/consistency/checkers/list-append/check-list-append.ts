import type { Operation } from "../history";
import { operationText } from "../operation-text";
import { HistoryViolation } from "../violation";
import { findCycle, type Cycle } from "./cycle-search";
import { buildDependencyGraph } from "./dependency-graph";
import { listTransactions } from "./list-transactions";
import { versionOrders } from "./version-orders";

export interface ListAppendStatistics {
  readonly transactions: number;
  readonly elements: number;
  readonly dependencies: number;
}

/**
 * Checks transactions that append to lists in several keys (as Jepsen's Elle does). Mod revisions order the
 * versions of each key. Dependencies between transactions result from their reads and appends, and from real
 * time. If they form a cycle, no serial order is possible.
 *
 * @param operations Only transactions and ranges are checked. All must be on lists.
 * @throws {HistoryViolation} The message has the worst anomaly and its cycle.
 */
export function checkListAppend(operations: readonly Operation[]): ListAppendStatistics {
  const transactions = listTransactions(operations);
  const { orders, anomalies } = versionOrders(transactions);
  if (anomalies.length > 0) {
    const lines = anomalies.slice(0, SHOWN_MAX).map(({ kind, what }) => `  ${kind}: ${what}`);
    throw new HistoryViolation([`${anomalies.length} lists are wrong:`, ...lines].join("\n"));
  }
  const graph = buildDependencyGraph(transactions, orders);
  const cycle = findCycle(graph);
  if (cycle !== undefined) throw new HistoryViolation(describeCycle(cycle));
  return {
    transactions: graph.size,
    elements: [...orders.values()].reduce((sum, { elements }) => sum + elements.length, 0),
    dependencies: [...graph.values()].reduce((sum, { length }) => sum + length, 0),
  };
}

const SHOWN_MAX = 10;

function describeCycle({ cycleClass: of, dependencies }: Cycle): string {
  const steps = dependencies.flatMap(({ from, kind, because }) => [
    `  ${from.name}: ${operationText(from.operation)}`,
    `    --${kind}--> ${because}`,
  ]);
  return [`${of.name} (${of.meaning}):`, ...steps, `  ${dependencies[0]!.from.name}, where this began`].join(
    "\n",
  );
}
