import { binaryString } from "@quorate/base";
import { parseKeyText } from "@quorate/inspection";
import { isSelected, type AuditedKey, type AuditEntry } from "@quorate/kv-gateway";

const LEASE_END_OPERATIONS: ReadonlySet<string> = new Set(["LeaseRevoke", "LeaseExpired"]);

/** Returns the leases that the entries attach keys to. */
export function attachedLeases(entries: readonly AuditEntry[]): readonly string[] {
  const leases = entries.flatMap(({ keys = [] }) => keys.flatMap(({ lease }) => lease ?? []));
  return [...new Set(leases)];
}

/**
 * Finds out which keys were deleted when their lease expired or was revoked. The audit entry for that names
 * only the lease, so this replays the earlier entries to learn which keys were attached to it.
 *
 * @param entries All entries of the keys.
 * @param leaseEntries The grants, revocations and expiries of their leases.
 * @returns The revocations and expiries that deleted keys, each with these keys.
 */
export function findLeaseDeletions(
  entries: readonly AuditEntry[],
  leaseEntries: readonly AuditEntry[],
): readonly AuditEntry[] {
  const ends = deduplicate(leaseEntries.filter(({ operation }) => LEASE_END_OPERATIONS.has(operation)));
  const attachments = new Attachments(
    entries.flatMap(({ keys = [] }) => keys.flatMap(({ key, lease }) => (lease === undefined ? [] : key))),
  );
  // Sort by revision, not by time: the clocks of gateways differ, but revisions are global.
  const changes = [...entries, ...ends]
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
class Attachments {
  readonly #leaseByKey = new Map<string, string>();
  readonly #keysByLease = new Map<string, Set<string>>();
  /** All keys in byte order, so that a range deletion visits only the keys in its range. */
  readonly #sortedKeys: readonly { readonly key: string; readonly start: string }[];
  /**
   * One flag for each of `#sortedKeys`: 1 if the key is attached now. A sorted list of only the attached keys
   * would have to move all later keys on each insert.
   */
  readonly #attached: Buffer;

  /** @param keys All keys that will ever be attached. */
  constructor(keys: readonly string[]) {
    this.#sortedKeys = Array.from(new Set(keys), (key) => ({
      key,
      start: binaryString(parseKeyText(key)),
    })).sort((a, b) => (a.start < b.start ? -1 : 1));
    this.#attached = Buffer.alloc(this.#sortedKeys.length);
  }

  apply(audited: AuditedKey): void {
    const { do: action, key, end, lease, keepsLease, deleted } = audited;
    if (action === "put" && keepsLease !== true) {
      this.#detach(key);
      if (lease !== undefined) this.#attach(key, lease);
    }
    if (action !== "delete" || deleted === 0) return;
    if (end === undefined) return this.#detach(key);
    const attached = this.#attached;
    for (
      let index = attached.indexOf(1, this.#positionOf(key));
      index >= 0;
      index = attached.indexOf(1, index + 1)
    ) {
      const { key: attachedKey, start } = this.#sortedKeys[index]!;
      if (!isSelected(audited, { start, end: `${start}\0` })) break;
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
    this.#attached[this.#positionOf(key)] = 1;
  }

  #detach(key: string): void {
    const lease = this.#leaseByKey.get(key);
    if (lease === undefined) return;
    this.#leaseByKey.delete(key);
    this.#keysByLease.get(lease)?.delete(key);
    this.#attached[this.#positionOf(key)] = 0;
  }

  /** Returns the position of the first key that isn't before this one. */
  #positionOf(key: string): number {
    const start = binaryString(parseKeyText(key));
    let low = 0;
    for (let high = this.#sortedKeys.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#sortedKeys[middle]!.start < start) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** Removes duplicates, and keeps the earliest entry. Every gateway records the expiry of a lease. */
function deduplicate(ends: readonly AuditEntry[]): readonly AuditEntry[] {
  const first = new Map<string, AuditEntry>();
  for (const end of ends) {
    const id = `${end.operation} ${end.lease} ${end.revision}`;
    const earlier = first.get(id);
    if (earlier === undefined || end.time < earlier.time) first.set(id, end);
  }
  return [...first.values()];
}
