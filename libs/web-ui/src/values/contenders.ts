/**
 * Returns the name of the lock or election that a key contends for, if it does.
 *
 * @param lease The key's lease, in decimal. Contenders that share a lease append a dash and a number to their
 *   keys.
 */
export function contenderName(key: string, lease: string): string | undefined {
  const [, name, id] = /^(.*)\/(-?[0-9a-f]+)(?:-\d+)?$/s.exec(key) ?? [];
  const leaseIdsInHex = [BigInt(lease), BigInt.asUintN(64, BigInt(lease))].map((leaseId) =>
    leaseId.toString(16),
  );
  return lease !== "0" && leaseIdsInHex.includes(id ?? "") ? name : undefined;
}
