/**
 * Returns the name of the lock or election that a key contends for, if it does.
 *
 * @param lease The key's lease, in decimal. Contenders that share one add a dash and a number to it.
 */
export function contenderName(key: string, lease: string): string | undefined {
  const [, name, id] = /^(.*)\/(-?[0-9a-f]+)(?:-\d+)?$/s.exec(key) ?? [];
  const hexes = [BigInt(lease), BigInt.asUintN(64, BigInt(lease))].map((each) => each.toString(16));
  return lease !== "0" && hexes.includes(id ?? "") ? name : undefined;
}
