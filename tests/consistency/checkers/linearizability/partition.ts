import { spanContains, stepsOf, type KeySpan, type Operation } from "../history";

/**
 * Splits a history into parts without common keys and leases. Each part can be checked separately, because a
 * history is linearizable exactly if the history of each object is (Herlihy and Wing, theorem 1).
 */
export function partitions(operations: readonly Operation[]): readonly (readonly Operation[])[] {
  const keys = new Set(operations.flatMap(({ request }) => spansOf(request).map(({ key }) => key)));
  const groups = new UnionFind();
  const firstNames = new Map<Operation, string>();
  for (const operation of operations) {
    const names = touchedObjects(operation, keys);
    firstNames.set(operation, names[0]!);
    for (const name of names) groups.join(names[0]!, name);
  }
  return [...Map.groupBy(operations, (operation) => groups.find(firstNames.get(operation)!)).values()];
}

function spansOf(request: Operation["request"]): readonly KeySpan[] {
  return request.kind === "txn" ? [...request.compare, ...stepsOf(request)] : stepsOf(request);
}

function touchedObjects({ request }: Operation, keys: ReadonlySet<string>): string[] {
  if (request.kind === "grant" || request.kind === "revoke") return [`lease ${request.lease}`];
  const names = spansOf(request).flatMap((span) => [
    `key ${span.key}`,
    ...(span.rangeEnd === undefined
      ? []
      : [...keys].filter((key) => spanContains(span, key)).map((key) => `key ${key}`)),
  ]);
  const leases = stepsOf(request).flatMap((step) => (step.kind === "put" ? (step.lease ?? []) : []));
  return [...names, ...leases.map((lease) => `lease ${lease}`)];
}

/** Groups names that are connected directly or through others (union-find). */
class UnionFind {
  readonly #parents = new Map<string, string>();

  find(name: string): string {
    let root = name;
    for (let parent = this.#parents.get(root); parent !== undefined; parent = this.#parents.get(root))
      root = parent;
    // Path compression.
    for (let node = name; node !== root;) {
      const parent = this.#parents.get(node)!;
      this.#parents.set(node, root);
      node = parent;
    }
    return root;
  }

  join(a: string, b: string): void {
    const from = this.find(a);
    const to = this.find(b);
    if (from !== to) this.#parents.set(from, to);
  }
}
