import type Long from "long";
import { JsonMappingError } from "../encoding/errors";
import { etcdserverpb } from "../encoding/messages";

const { CompareTarget } = etcdserverpb.Compare;

/** The target that belongs to each member of the oneof. */
const TARGETS: Readonly<Record<string, keyof typeof CompareTarget>> = {
  version: "VERSION",
  create_revision: "CREATE",
  mod_revision: "MOD",
  value: "VALUE",
  lease: "LEASE",
};

/**
 * Sets the target of a compare that only has a value. Without it, etcd takes `mod_revision: 5` for "the
 * version is 0", which is true for a key that doesn't exist.
 *
 * @param compare The fields that are given, by their names in the proto.
 * @param path The compare in the request.
 * @throws {JsonMappingError} The value is one for another target.
 */
export function completeCompare(compare: Record<string, unknown>, path: string): void {
  const member = Object.keys(TARGETS).find((name) => Object.hasOwn(compare, name));
  if (member === undefined) return;
  const target = TARGETS[member]!;
  compare["target"] ??= CompareTarget[target];
  // etcd compares another target with 0. If that is what the caller gave, the result is right.
  if (compare["target"] !== CompareTarget[target] && !isZero(compare[member]))
    throw new JsonMappingError(path, `${member} needs the target ${target}, or none`);
}

function isZero(value: unknown): boolean {
  return value instanceof Uint8Array ? value.length === 0 : (value as Long).isZero();
}
