import { binaryString, utf8 } from "@quorate/base";
import { invalidArgument } from "../errors";
import type { KeyHome } from "../transact/transaction-scope";

type Kind = "bucket" | "queue";

/** An application may make a bucket or a queue for each of its users. The oldest are forgotten first. */
const OWNERS_MAX = 1000;

/** For each connection, its buckets and queues by their full names, with the prefixes of their keys. All are binary strings. */
const OWNERS = new WeakMap<object, Record<Kind, Map<string, readonly string[]>>>();

/**
 * Notes the keys of a bucket or a queue.
 *
 * @throws {QuorateError} INVALID_ARGUMENT: a bucket and a queue of this connection would share keys, so the bucket would list and change jobs.
 */
export function claimKeys(
  { root, keys }: KeyHome,
  kind: Kind,
  name: string,
  prefixes: readonly string[],
): void {
  const owners = OWNERS.getOrInsertComputed(root, () => ({ bucket: new Map(), queue: new Map() }));
  const full = (text: string): string => binaryString(keys.prefix) + binaryString(utf8(text));
  const own = owners[kind];
  const fullName = full(name);
  if (own.has(fullName)) return;
  const claimed = prefixes.map(full);
  const otherKind = kind === "bucket" ? "queue" : "bucket";
  for (const [other, taken] of owners[otherKind]) {
    if (!other.startsWith(fullName) && !fullName.startsWith(other)) continue;
    if (!taken.some((one) => claimed.some((two) => one.startsWith(two) || two.startsWith(one)))) continue;
    const otherName = Buffer.from(other, "latin1").toString();
    throw invalidArgument(
      `The ${kind} "${name}" would share keys with the ${otherKind} "${otherName}", so jobs would count as entries. Give one of them another name`,
    );
  }
  own.set(fullName, claimed);
  if (own.size > OWNERS_MAX) own.delete(own.keys().next().value!);
}
