import { binaryString } from "@quorate/base";
import { keyOfText } from "@quorate/inspection";
import { isSelected, type AuditedKey, type AuditEntry } from "@quorate/kv-gateway";

const ENDS: ReadonlySet<string> = new Set(["LeaseRevoke", "LeaseExpired"]);

/** Returns the leases that the entries attach keys to. */
export function leasesIn(entries: readonly AuditEntry[]): readonly string[] {
  const leases = entries.flatMap(({ keys = [] }) => keys.flatMap(({ lease }) => lease ?? []));
  return [...new Set(leases)];
}

/**
 * Finds out which keys were deleted by the end of their lease. The entry of such an end names only the lease, so the keys are those that
 * the entries before it have attached and not changed since.
 *
 * @param entries All entries of the keys.
 * @param leaseEntries The beginnings and ends of their leases.
 * @returns The ends that deleted keys, with these keys.
 */
export function deletingEnds(
  entries: readonly AuditEntry[],
  leaseEntries: readonly AuditEntry[],
): readonly AuditEntry[] {
  const ends = firstOfEach(leaseEntries.filter(({ operation }) => ENDS.has(operation)));
  const attachments = new Attachments();
  // The clocks of gateways differ, but the revision is one for all.
  const changes = [...entries, ...ends]
    .filter(({ outcome, revision }) => outcome === "ok" && revision !== undefined)
    .sort((a, b) => a.revision! - b.revision!);
  return changes.flatMap((entry) => {
    if (!ENDS.has(entry.operation)) {
      for (const key of entry.keys ?? []) attachments.change(key);
      return [];
    }
    const keys = attachments.end(entry.lease ?? "").map((key): AuditedKey => ({ do: "delete", key }));
    return keys.length === 0 ? [] : [{ ...entry, keys }];
  });
}

/** Which keys each lease has. */
class Attachments {
  readonly #leaseOf = new Map<string, string>();
  readonly #keysOf = new Map<string, Set<string>>();
  /** The attached keys in the order of their bytes, so that the deletion of a range looks only at its own keys. */
  readonly #ordered: { readonly key: string; readonly start: string }[] = [];

  change(audited: AuditedKey): void {
    const { do: action, key, end, lease, keepsLease, deleted } = audited;
    if (action === "put" && keepsLease !== true) {
      this.#detach(key);
      if (lease !== undefined) this.#attach(key, lease);
    }
    if (action !== "delete" || deleted === 0) return;
    if (end === undefined) return this.#detach(key);
    const inRange: string[] = [];
    for (let at = this.#positionOf(key); at < this.#ordered.length; at += 1) {
      const { key: known, start } = this.#ordered[at]!;
      if (!isSelected(audited, { start, end: `${start}\0` })) break;
      inRange.push(known);
    }
    for (const known of inRange) this.#detach(known);
  }

  /** Detaches all keys of the lease, and returns them. */
  end(lease: string): readonly string[] {
    const keys = [...(this.#keysOf.get(lease) ?? [])];
    for (const key of keys) this.#detach(key);
    return keys;
  }

  #attach(key: string, lease: string): void {
    this.#leaseOf.set(key, lease);
    this.#keysOf.getOrInsertComputed(lease, () => new Set()).add(key);
    this.#ordered.splice(this.#positionOf(key), 0, { key, start: binaryString(keyOfText(key)) });
  }

  #detach(key: string): void {
    const lease = this.#leaseOf.get(key);
    if (lease === undefined) return;
    this.#leaseOf.delete(key);
    this.#keysOf.get(lease)?.delete(key);
    this.#ordered.splice(this.#positionOf(key), 1);
  }

  /** Returns the position of the first attached key that isn't before this one. */
  #positionOf(key: string): number {
    const start = binaryString(keyOfText(key));
    let low = 0;
    for (let high = this.#ordered.length; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#ordered[middle]!.start < start) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/** All gateways record the expiry of a lease. The first one is kept. */
function firstOfEach(ends: readonly AuditEntry[]): readonly AuditEntry[] {
  const first = new Map<string, AuditEntry>();
  for (const end of ends) {
    const id = `${end.operation} ${end.lease} ${end.revision}`;
    const known = first.get(id);
    if (known === undefined || end.time < known.time) first.set(id, end);
  }
  return [...first.values()];
}
