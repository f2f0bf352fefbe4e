import type { ListTransaction, ListVersion } from "./list-transactions";

/** An anomaly that can be found without searching for cycles. */
export interface ListAnomaly {
  readonly kind: "G1a" | "G1b" | "incompatible order" | "duplicate element" | "unknown element";
  readonly what: string;
}

/** The order in which a key's elements were appended, each with its transaction. */
export interface VersionOrder {
  readonly elements: readonly string[];
  readonly writers: readonly ListTransaction[];
}

/**
 * Orders the versions of each key by their mod revisions, and checks that each list starts with all elements
 * of the one before.
 *
 * @returns The orders, as far as lists were read, and all anomalies: elements of refused transactions (G1a),
 *   lists with only a part of a transaction's elements (G1b), and lists that contradict each other.
 */
export function versionOrders(transactions: readonly ListTransaction[]): {
  readonly orders: ReadonlyMap<string, VersionOrder>;
  readonly anomalies: readonly ListAnomaly[];
} {
  const anomalies: ListAnomaly[] = [];
  const writers = writersOf(transactions);
  const orders = new Map<string, VersionOrder>();
  for (const [key, observations] of Map.groupBy(seenVersions(transactions), ({ version }) => version.key)) {
    for (const observation of observations) anomalies.push(...anomaliesOfVersion(observation, writers));
    anomalies.push(...incompatibleOrders(key, observations));
    const longest = observations.reduce((a, b) =>
      b.version.elements.length > a.version.elements.length ? b : a,
    );
    const { elements } = longest.version;
    if (anomalies.length === 0)
      orders.set(key, {
        elements,
        writers: elements.map((element) => writers.get(elementKey(key, element))!.writer),
      });
  }
  return { orders, anomalies };
}

interface SeenVersion {
  readonly version: ListVersion;
  readonly by: ListTransaction;
}

interface ElementWriter {
  readonly writer: ListTransaction;
  /** True for the last element that its writer appended to the key. */
  readonly isLast: boolean;
}

/** All versions that were read, or written by committed transactions. */
function seenVersions(transactions: readonly ListTransaction[]): SeenVersion[] {
  return transactions.flatMap((by) => {
    const versions = by.status === "committed" ? [...by.reads, ...by.writes] : by.reads;
    return versions.map((version) => ({ version, by }));
  });
}

function writersOf(transactions: readonly ListTransaction[]): Map<string, ElementWriter> {
  const writers = new Map<string, ElementWriter>();
  for (const writer of transactions) {
    for (const { key, appended } of writer.writes) {
      for (const [index, element] of appended.entries())
        writers.set(elementKey(key, element), { writer, isLast: index === appended.length - 1 });
    }
  }
  return writers;
}

function anomaliesOfVersion(
  { version, by }: SeenVersion,
  writers: ReadonlyMap<string, ElementWriter>,
): ListAnomaly[] {
  const { key, elements } = version;
  const where = `${by.name} (client ${by.operation.client}) has ${key} = [${elements.join(" ")}]`;
  const anomalies: ListAnomaly[] = [];
  const earlierElements = new Set<string>();
  for (const element of elements) {
    const written = writers.get(elementKey(key, element));
    if (earlierElements.has(element))
      anomalies.push({ kind: "duplicate element", what: `${where}: ${element} twice` });
    else if (written === undefined)
      anomalies.push({ kind: "unknown element", what: `${where}: nobody appended ${element}` });
    else if (written.writer.status === "aborted")
      anomalies.push({
        kind: "G1a",
        what: `${where}: ${element} is of ${written.writer.name}, which was refused`,
      });
    earlierElements.add(element);
  }
  const last = writers.get(elementKey(key, elements.at(-1) ?? ""));
  if (last !== undefined && !last.isLast)
    anomalies.push({
      kind: "G1b",
      what: `${where}: only a part of the elements that ${last.writer.name} appended`,
    });
  return anomalies;
}

/** A later version must contain all elements of earlier ones, and each revision has only one version. */
function incompatibleOrders(key: string, observations: readonly SeenVersion[]): ListAnomaly[] {
  const sorted = observations.toSorted((a, b) => a.version.modRevision - b.version.modRevision);
  return sorted.slice(1).flatMap((later, index): ListAnomaly[] => {
    const earlier = sorted[index]!;
    const isSame = earlier.version.modRevision === later.version.modRevision;
    const short = earlier.version.elements;
    const long = later.version.elements;
    const fits =
      short.every((element, position) => element === long[position]) &&
      (isSame ? short.length === long.length : short.length < long.length);
    if (fits) return [];
    const text = ({ version, by }: SeenVersion): string =>
      `[${version.elements.join(" ")}] at ${version.modRevision} (${by.name})`;
    return [{ kind: "incompatible order", what: `${key} was ${text(earlier)} and then ${text(later)}` }];
  });
}

function elementKey(key: string, element: string): string {
  return JSON.stringify([key, element]);
}
