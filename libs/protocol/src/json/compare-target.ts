import type Long from "long";
import { JsonMappingError } from "../encoding/errors";
import { etcdserverpb } from "../encoding/messages";

const { CompareTarget } = etcdserverpb.Compare;

/** Maps each operand field of a transaction compare's `oneof` to the compare target that it belongs to. */
const TARGETS_BY_OPERAND_FIELD: Readonly<Record<string, keyof typeof CompareTarget>> = {
  version: "VERSION",
  create_revision: "CREATE",
  mod_revision: "MOD",
  value: "VALUE",
  lease: "LEASE",
};

/**
 * Infers the `target` of a transaction compare that has an operand but no target. Without this, the target
 * would default to VERSION, as in etcd. A compare with only `mod_revision: 5` would then check "the version
 * is 0", which is true for a missing key.
 *
 * @param compare The fields that are given, by their names in the proto.
 * @param path The JSON path of the compare in the request.
 * @throws {JsonMappingError} The operand belongs to another target than the one that is given.
 */
export function completeCompare(compare: Record<string, unknown>, path: string): void {
  const operandField = Object.keys(TARGETS_BY_OPERAND_FIELD).find((name) => Object.hasOwn(compare, name));
  if (operandField === undefined) return;
  const target = TARGETS_BY_OPERAND_FIELD[operandField]!;
  compare["target"] ??= CompareTarget[target];
  // If the operand field doesn't match the target, etcd compares the target with 0. That is harmless if the
  // given operand is 0 too.
  if (compare["target"] !== CompareTarget[target] && !isZero(compare[operandField]))
    throw new JsonMappingError(path, `${operandField} needs the target ${target}, or none`);
}

function isZero(value: unknown): boolean {
  return value instanceof Uint8Array ? value.length === 0 : (value as Long).isZero();
}
