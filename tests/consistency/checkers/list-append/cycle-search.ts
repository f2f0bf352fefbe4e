import type { Dependency, DependencyGraph, DependencyKind } from "./dependency-graph";
import type { ListTransaction } from "./list-transactions";

/**
 * A class of dependency cycles, such as G0 or G2. The list of classes begins with the worst. Each is searched
 * without and with real-time dependencies.
 */
export interface CycleClass {
  readonly name: string;
  readonly meaning: string;
  /** The kinds of dependencies that may occur in the cycle. */
  readonly kinds: readonly DependencyKind[];
  /** The cycle must also have exactly one dependency of this kind. */
  readonly oneOf?: DependencyKind;
}

const WITHOUT_REAL_TIME: readonly CycleClass[] = [
  { name: "G0", meaning: "writes in a circle", kinds: ["ww"] },
  { name: "G1c", meaning: "each has read or overwritten the result of a later one", kinds: ["ww", "wr"] },
  { name: "G-single", meaning: "one read lacks an earlier write", kinds: ["ww", "wr"], oneOf: "rw" },
  { name: "G2", meaning: "reads that miss each other's writes", kinds: ["ww", "wr", "rw"] },
];

export const CYCLE_CLASSES: readonly CycleClass[] = [
  ...WITHOUT_REAL_TIME,
  ...WITHOUT_REAL_TIME.map((cycleClass) => ({
    ...cycleClass,
    name: `${cycleClass.name}-realtime`,
    meaning: `${cycleClass.meaning}, by the clock`,
    kinds: [...cycleClass.kinds, "real time"] as const,
  })),
];

const ALL_KINDS = [...new Set(CYCLE_CLASSES.flatMap(({ kinds }) => kinds))];

export interface Cycle {
  readonly cycleClass: CycleClass;
  /** Each starts at the end of the one before; the last one ends at the start of the first. */
  readonly dependencies: readonly Dependency[];
}

/** Returns the worst cycle of a graph, as short as possible. O(nodes + dependencies) if there is none. */
export function findCycle(graph: DependencyGraph): Cycle | undefined {
  // Usually there is no cycle. One search shows that, instead of one for each class.
  if (components(graph, ALL_KINDS).every(({ size }) => size === 1)) return undefined;
  for (const cycleClass of CYCLE_CLASSES) {
    const dependencies =
      cycleClass.oneOf === undefined
        ? shortestCycle(graph, cycleClass.kinds)
        : shortestCycleWithOne(graph, cycleClass.kinds, cycleClass.oneOf);
    if (dependencies !== undefined) return { cycleClass, dependencies };
  }
  return undefined;
}

function shortestCycle(
  graph: DependencyGraph,
  kinds: readonly DependencyKind[],
): readonly Dependency[] | undefined {
  for (const component of components(graph, kinds)) {
    if (component.size === 1) continue;
    const cycles = [...component].flatMap((transaction) => {
      const path = shortestPath(graph, kinds, transaction, transaction, component);
      return path === undefined ? [] : [path];
    });
    return cycles.reduce((a, b) => (b.length < a.length ? b : a));
  }
  return undefined;
}

function shortestCycleWithOne(
  graph: DependencyGraph,
  kinds: readonly DependencyKind[],
  requiredKind: DependencyKind,
): readonly Dependency[] | undefined {
  let best: readonly Dependency[] | undefined;
  for (const component of components(graph, [...kinds, requiredKind])) {
    if (component.size === 1) continue;
    for (const transaction of component) {
      for (const dependency of graph.get(transaction)!) {
        if (dependency.kind !== requiredKind || !component.has(dependency.to)) continue;
        const path = shortestPath(graph, kinds, dependency.to, transaction, component);
        if (path !== undefined && (best === undefined || path.length + 1 < best.length))
          best = [dependency, ...path];
      }
    }
  }
  return best;
}

/** The shortest path with at least one dependency that stays within `within`. */
function shortestPath(
  graph: DependencyGraph,
  kinds: readonly DependencyKind[],
  from: ListTransaction,
  to: ListTransaction,
  within: ReadonlySet<ListTransaction>,
): Dependency[] | undefined {
  const reachedBy = new Map<ListTransaction, Dependency>();
  let frontier: ListTransaction[] = [from];
  while (frontier.length > 0 && !reachedBy.has(to)) {
    const next: ListTransaction[] = [];
    for (const transaction of frontier) {
      for (const dependency of graph.get(transaction)!) {
        if (!kinds.includes(dependency.kind) || !within.has(dependency.to) || reachedBy.has(dependency.to))
          continue;
        reachedBy.set(dependency.to, dependency);
        next.push(dependency.to);
      }
    }
    frontier = next;
  }
  const path: Dependency[] = [];
  for (
    let step = reachedBy.get(to);
    step !== undefined;
    step = step.from === from ? undefined : reachedBy.get(step.from)
  )
    path.unshift(step);
  return path.length === 0 ? undefined : path;
}

/** Strongly connected components (Tarjan), without recursion, because histories are long. */
function components(graph: DependencyGraph, kinds: readonly DependencyKind[]): Set<ListTransaction>[] {
  const index = new Map<ListTransaction, number>();
  const low = new Map<ListTransaction, number>();
  const open: ListTransaction[] = [];
  const isOpen = new Set<ListTransaction>();
  const result: Set<ListTransaction>[] = [];
  const enter = (node: ListTransaction): { node: ListTransaction; nextEdge: number } => {
    index.set(node, index.size);
    low.set(node, index.get(node)!);
    open.push(node);
    isOpen.add(node);
    return { node, nextEdge: 0 };
  };
  for (const root of graph.keys()) {
    if (index.has(root)) continue;
    const path = [enter(root)];
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const { node: one } = top;
      const dependency = graph.get(one)![top.nextEdge];
      if (dependency !== undefined) {
        top.nextEdge += 1;
        if (!kinds.includes(dependency.kind)) continue;
        if (!index.has(dependency.to)) path.push(enter(dependency.to));
        else if (isOpen.has(dependency.to)) low.set(one, Math.min(low.get(one)!, index.get(dependency.to)!));
        continue;
      }
      path.pop();
      const parent = path.at(-1)?.node;
      if (parent !== undefined) low.set(parent, Math.min(low.get(parent)!, low.get(one)!));
      if (low.get(one) !== index.get(one)) continue;
      const component = new Set(open.splice(open.lastIndexOf(one)));
      for (const member of component) isOpen.delete(member);
      result.push(component);
    }
  }
  return result;
}
