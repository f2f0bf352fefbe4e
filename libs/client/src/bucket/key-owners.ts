import { binaryString, utf8 } from "@quorate/base";
import { invalidArgument } from "../errors";
import type { KeyHome } from "../transact/transaction-scope";

type OwnerKind = "bucket" | "queue";

/**
 * How many buckets, and how many queues, are remembered per connection. An application may create one for
 * each of its users, so the oldest are evicted.
 */
const OWNERS_MAX = 1000;

/**
 * For each connection, its buckets and queues by their full names, with the prefixes of their keys. All are
 * binary strings.
 */
const OWNERS = new WeakMap<object, Record<OwnerKind, Map<string, readonly string[]>>>();

/**
 * Registers the key prefixes that a bucket or a queue uses, to detect overlaps.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: a bucket and a queue of this connection would share keys, so the
 *   bucket would list and change jobs.
 */
export function registerKeyPrefixes(
  { root, keys }: KeyHome,
  kind: OwnerKind,
  name: string,
  prefixes: readonly string[],
): void {
  const owners = OWNERS.getOrInsertComputed(root, () => ({ bucket: new Map(), queue: new Map() }));
  const toAbsolute = (text: string): string => binaryString(keys.prefix) + binaryString(utf8(text));
  const sameKind = owners[kind];
  const fullName = toAbsolute(name);
  if (sameKind.has(fullName)) return;
  const newPrefixes = prefixes.map(toAbsolute);
  const otherKind = kind === "bucket" ? "queue" : "bucket";
  for (const [other, otherPrefixes] of owners[otherKind]) {
    if (!other.startsWith(fullName) && !fullName.startsWith(other)) continue;
    const overlaps = otherPrefixes.some((old) =>
      newPrefixes.some((added) => old.startsWith(added) || added.startsWith(old)),
    );
    if (!overlaps) continue;
    const otherName = Buffer.from(other, "latin1").toString();
    throw invalidArgument(
      `The ${kind} "${name}" would share keys with the ${otherKind} "${otherName}", so jobs would count as entries. Give one of them another name`,
    );
  }
  sameKind.set(fullName, newPrefixes);
  if (sameKind.size > OWNERS_MAX) sameKind.delete(sameKind.keys().next().value!);
}
