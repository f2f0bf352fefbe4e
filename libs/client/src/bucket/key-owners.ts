import { binaryString, utf8 } from "@quorate/base";
import { invalidArgument } from "../errors";
import type { KeyHome } from "../transact/transaction-scope";

type PrefixOwnerKind = "bucket" | "queue";

/**
 * The maximum number of buckets, and of queues, whose key prefixes are remembered per connection. An
 * application may create a bucket for each of its users, so the oldest entries are evicted.
 */
const REMEMBERED_PREFIX_OWNERS_MAX = 1000;

/**
 * For each connection, maps the full name of each bucket and queue to the key prefixes that it uses. A full
 * name includes the namespace. Names and prefixes are binary strings, with one character per byte.
 */
const PREFIX_OWNERS_BY_CONNECTION = new WeakMap<
  object,
  Record<PrefixOwnerKind, Map<string, readonly string[]>>
>();

/**
 * Registers the key prefixes that a bucket or a queue uses, to detect overlaps.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: a bucket and a queue of this connection would share keys, so the
 *   bucket would list and change jobs.
 */
export function registerKeyPrefixes(
  { root, keys }: KeyHome,
  kind: PrefixOwnerKind,
  name: string,
  prefixes: readonly string[],
): void {
  const owners = PREFIX_OWNERS_BY_CONNECTION.getOrInsertComputed(root, () => ({
    bucket: new Map(),
    queue: new Map(),
  }));
  const toAbsolute = (text: string): string => binaryString(keys.prefix) + binaryString(utf8(text));
  const ownersOfSameKind = owners[kind];
  const fullName = toAbsolute(name);
  if (ownersOfSameKind.has(fullName)) return;
  const newPrefixes = prefixes.map(toAbsolute);
  const otherKind = kind === "bucket" ? "queue" : "bucket";
  for (const [otherFullName, otherPrefixes] of owners[otherKind]) {
    if (!otherFullName.startsWith(fullName) && !fullName.startsWith(otherFullName)) continue;
    const overlaps = otherPrefixes.some((existingPrefix) =>
      newPrefixes.some(
        (newPrefix) => existingPrefix.startsWith(newPrefix) || newPrefix.startsWith(existingPrefix),
      ),
    );
    if (!overlaps) continue;
    const otherName = Buffer.from(otherFullName, "latin1").toString();
    throw invalidArgument(
      `The ${kind} "${name}" would share keys with the ${otherKind} "${otherName}", so jobs would count as entries. Give one of them another name`,
    );
  }
  ownersOfSameKind.set(fullName, newPrefixes);
  if (ownersOfSameKind.size > REMEMBERED_PREFIX_OWNERS_MAX)
    ownersOfSameKind.delete(ownersOfSameKind.keys().next().value!);
}
