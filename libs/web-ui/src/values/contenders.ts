/**
 * If `key` is the key of a contender for a lock or election (`NAME/LEASE`), returns the name. Otherwise
 * returns `undefined`.
 *
 * @param lease The id of the key's lease, in decimal. Contenders that share a lease append a dash and a
 *   number to their keys.
 */
export function contenderName(key: string, lease: string): string | undefined {
  const [, name, leaseIdInKey] = /^(.*)\/(-?[0-9a-f]+)(?:-\d+)?$/s.exec(key) ?? [];
  const leaseIdsInHex = [BigInt(lease), BigInt.asUintN(64, BigInt(lease))].map((leaseId) =>
    leaseId.toString(16),
  );
  return lease !== "0" && leaseIdsInHex.includes(leaseIdInKey ?? "") ? name : undefined;
}
