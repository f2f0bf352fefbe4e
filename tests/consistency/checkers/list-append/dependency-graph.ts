import type { ListTransaction } from "./list-transactions";
import type { VersionOrder } from "./version-orders";

/**
 * The reason why a transaction comes before another (Adya's dependencies). "ww": the other one overwrote its
 * version. "wr": the other one read its version. "rw": the other one overwrote a version that it had read.
 * "real time": it returned before the other one was called.
 */
export type DependencyKind = "ww" | "wr" | "rw" | "real time";

export interface Dependency {
  readonly kind: DependencyKind;
  readonly from: ListTransaction;
  readonly to: ListTransaction;
  /** An explanation for people. */
  readonly because: string;
}

/** All dependencies between transactions that took effect, by the transaction where they start. */
export type DependencyGraph = ReadonlyMap<ListTransaction, readonly Dependency[]>;

/**
 * Builds the graph of all dependencies between transactions.
 *
 * @param orders The version order of each key that was read, or written with effect.
 */
export function buildDependencyGraph(
  transactions: readonly ListTransaction[],
  orders: ReadonlyMap<string, VersionOrder>,
): DependencyGraph {
  const writers = new Set([...orders.values()].flatMap((order) => order.writers));
  // Includes transactions with an unknown outcome only if someone has read their elements.
  const effective = transactions.filter(
    (transaction) => transaction.status === "committed" || writers.has(transaction),
  );
  const graph = new Map<ListTransaction, Dependency[]>(effective.map((transaction) => [transaction, []]));
  const dependencies = [
    ...[...orders].flatMap(([key, order]) => writeDependencies(key, order)),
    ...effective.flatMap((transaction) => readDependencies(transaction, orders)),
    ...realTimeDependencies(effective),
  ];
  for (const dependency of dependencies) {
    if (dependency.from !== dependency.to) graph.get(dependency.from)!.push(dependency);
  }
  return graph;
}

function writeDependencies(key: string, { elements, writers }: VersionOrder): Dependency[] {
  return writers.slice(1).map((to, index) => {
    const from = writers[index]!;
    const because = `${from.name} appended ${elements[index]} to ${key}, and ${to.name} ${elements[index + 1]} after it`;
    return { kind: "ww", from, to, because };
  });
}

function readDependencies(reader: ListTransaction, orders: ReadonlyMap<string, VersionOrder>): Dependency[] {
  return reader.reads.flatMap(({ key, elements }) => {
    const order = orders.get(key);
    const dependencies: Dependency[] = [];
    const writer = order?.writers[elements.length - 1];
    if (writer !== undefined) {
      const because = `${reader.name} read ${key} up to ${elements.at(-1)} of ${writer.name}`;
      dependencies.push({ kind: "wr", from: writer, to: reader, because });
    }
    const next = order?.writers[elements.length];
    if (next !== undefined) {
      const because = `${reader.name} read ${key} without ${order!.elements[elements.length]} of ${next.name}`;
      dependencies.push({ kind: "rw", from: reader, to: next, because });
    }
    return dependencies;
  });
}

/**
 * Returns the transitive reduction of the real-time order: a transaction depends only on the latest
 * transactions that had returned before its call. All other real-time dependencies follow from these.
 */
function realTimeDependencies(transactions: readonly ListTransaction[]): Dependency[] {
  const moments = transactions.flatMap((transaction) => {
    const { calledAt, returnedAt } = transaction.operation;
    const call = { transaction, time: calledAt, isCall: true };
    // A transaction without an acknowledgement may have taken effect after any other.
    if (transaction.status !== "committed") return [call];
    return [call, { transaction, time: returnedAt, isCall: false }];
  });
  moments.sort((a, b) => a.time - b.time || Number(b.isCall) - Number(a.isCall));
  const frontier = new Set<ListTransaction>();
  const predecessors = new Map<ListTransaction, readonly ListTransaction[]>();
  const dependencies: Dependency[] = [];
  for (const { transaction: to, isCall } of moments) {
    if (!isCall) {
      for (const from of predecessors.get(to)!) frontier.delete(from);
      frontier.add(to);
      continue;
    }
    predecessors.set(to, [...frontier]);
    for (const from of frontier) {
      const because = `${from.name} had returned at ${from.operation.returnedAt.toFixed(1)}, before ${to.name} was called`;
      dependencies.push({ kind: "real time", from, to, because });
    }
  }
  return dependencies;
}
