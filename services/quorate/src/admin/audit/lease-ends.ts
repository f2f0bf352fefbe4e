import { binaryString } from "@quorate/base";
import { parseKeyText } from "@quorate/inspection";
import { isSelected, type AuditedKey, type AuditEntry } from "@quorate/kv-gateway";

const LEASE_END_OPERATIONS: ReadonlySet<string> = new Set(["LeaseRevoke", "LeaseExpired"]);

/** Returns the ids of the leases to which these audit entries attach keys. */
export function attachedLeases(entries: readonly AuditEntry[]): readonly string[] {
  const leases = entries.flatMap(({ keys = [] }) => keys.flatMap(({ lease }) => lease ?? []));
  return [...new Set(leases)];
}

/**
 * Finds out which keys were deleted when their lease expired or was revoked. The audit entry of an expiry or
 * revocation names only the lease. So this function replays the earlier entries to learn which keys were
 * attached to that lease.
 *
 * @param entries All audit entries about the keys.
 * @param leaseEntries The grants, revocations and expiries of the keys' leases.
 * @returns The revocations and expiries that deleted keys, each with the deleted keys.
 */
export function findLeaseDeletions(
  entries: readonly AuditEntry[],
  leaseEntries: readonly AuditEntry[],
): readonly AuditEntry[] {
  const leaseEndEntries = deduplicate(
    leaseEntries.filter(({ operation }) => LEASE_END_OPERATIONS.has(operation)),
  );
  const attachments = new LeaseAttachments(
    entries.flatMap(({ keys = [] }) => keys.flatMap(({ key, lease }) => (lease === undefined ? [] : key))),
  );
  // Sort by revision, not by time: the clocks of gateways differ, but revisions are global.
  const changes = [...entries, ...leaseEndEntries]
    .filter(({ outcome, revision }) => outcome === "ok" && revision !== undefined)
    .sort((a, b) => a.revision! - b.revision!);
  return changes.flatMap((entry) => {
    if (!LEASE_END_OPERATIONS.has(entry.operation)) {
      for (const key of entry.keys ?? []) attachments.apply(key);
      return [];
    }
    const keys = attachments.endLease(entry.lease ?? "").map((key): AuditedKey => ({ do: "delete", key }));
    return keys.length === 0 ? [] : [{ ...entry, keys }];
  });
}

/** Tracks which keys are attached to which lease while audit entries are replayed. */
class LeaseAttachments {
  readonly #leaseByKey = new Map<string, string>();
  readonly #keysByLease = new Map<string, Set<string>>();
  /**
   * All keys in byte order, so that a range deletion visits only the keys in its range. `key` is the text
   * from the audit log, and `start` has the key's bytes as a binary string, for comparisons.
   */
  readonly #sortedKeys: readonly { readonly key: string; readonly start: string }[];
  /**
   * One flag for each of `#sortedKeys`: 1 if the key is attached to a lease now. Flags are cheaper than a
   * sorted list of the attached keys, which would shift all later keys on each insert.
   */
  readonly #attachedFlags: Buffer;

  /** @param keys All keys that will ever be attached. */
  constructor(keys: readonly string[]) {
    this.#sortedKeys = Array.from(new Set(keys), (key) => ({
      key,
      start: binaryString(parseKeyText(key)),
    })).sort((a, b) => (a.start < b.start ? -1 : 1));
    this.#attachedFlags = Buffer.alloc(this.#sortedKeys.length);
  }

  apply(auditedKey: AuditedKey): void {
    const { do: action, key, end, lease, keepsLease, deleted } = auditedKey;
    if (action === "put" && keepsLease !== true) {
      this.#detach(key);
      if (lease !== undefined) this.#attach(key, lease);
    }
    if (action !== "delete" || deleted === 0) return;
    if (end === undefined) return this.#detach(key);
    const attachedFlags = this.#attachedFlags;
    for (
      let index = attachedFlags.indexOf(1, this.#lowerBound(key));
      index >= 0;
      index = attachedFlags.indexOf(1, index + 1)
    ) {
      const { key: attachedKey, start } = this.#sortedKeys[index]!;
      if (!isSelected(auditedKey, { start, end: `${start}\0` })) break;
      this.#detach(attachedKey);
    }
  }

  /** Detaches all keys of the lease, and returns them. */
  endLease(lease: string): readonly string[] {
    const keys = [...(this.#keysByLease.get(lease) ?? [])];
    for (const key of keys) this.#detach(key);
    return keys;
  }

  #attach(key: string, lease: string): void {
    this.#leaseByKey.set(key, lease);
    this.#keysByLease.getOrInsertComputed(lease, () => new Set()).add(key);
    this.#attachedFlags[this.#lowerBound(key)] = 1;
  }

  #detach(key: string): void {
    const lease = this.#leaseByKey.get(key);
    if (lease === undefined) return;
    this.#leaseByKey.delete(key);
    this.#keysByLease.get(lease)?.delete(key);
    this.#attachedFlags[this.#lowerBound(key)] = 0;
  }

  /** Returns the index of the first entry in `#sortedKeys` that is greater than or equal to `key`. */
  #lowerBound(key: string): number {
    const binaryKey = binaryString(parseKeyText(key));
    let low = 0;
    for (let high = this.#sortedKeys.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#sortedKeys[middle]!.start < binaryKey) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Keeps only the earliest audit entry for each lease expiry or revocation. Duplicates exist because every
 * gateway records an expiry.
 */
function deduplicate(leaseEndEntries: readonly AuditEntry[]): readonly AuditEntry[] {
  const earliestById = new Map<string, AuditEntry>();
  for (const entry of leaseEndEntries) {
    const leaseEndId = `${entry.operation} ${entry.lease} ${entry.revision}`;
    const earlier = earliestById.get(leaseEndId);
    if (earlier === undefined || entry.time < earlier.time) earliestById.set(leaseEndId, entry);
  }
  return [...earliestById.values()];
}
