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
  const attachments = new Attachments(
    entries.flatMap(({ keys = [] }) => keys.flatMap(({ key, lease }) => (lease === undefined ? [] : key))),
  );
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
  /** In the order of their bytes, so that the deletion of a range looks only at its own keys. */
  readonly #ordered: readonly { readonly key: string; readonly start: string }[];
  /** 1 at the position of each key that is attached now. Inserting into a sorted list would move all later keys each time. */
  readonly #attached: Buffer;

  /** @param keys All that will be attached. */
  constructor(keys: readonly string[]) {
    this.#ordered = Array.from(new Set(keys), (key) => ({ key, start: binaryString(keyOfText(key)) })).sort(
      (a, b) => (a.start < b.start ? -1 : 1),
    );
    this.#attached = Buffer.alloc(this.#ordered.length);
  }

  change(audited: AuditedKey): void {
    const { do: action, key, end, lease, keepsLease, deleted } = audited;
    if (action === "put" && keepsLease !== true) {
      this.#detach(key);
      if (lease !== undefined) this.#attach(key, lease);
    }
    if (action !== "delete" || deleted === 0) return;
    if (end === undefined) return this.#detach(key);
    const attached = this.#attached;
    for (let at = attached.indexOf(1, this.#positionOf(key)); at >= 0; at = attached.indexOf(1, at + 1)) {
      const { key: known, start } = this.#ordered[at]!;
      if (!isSelected(audited, { start, end: `${start}\0` })) break;
      this.#detach(known);
    }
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
    this.#attached[this.#positionOf(key)] = 1;
  }

  #detach(key: string): void {
    const lease = this.#leaseOf.get(key);
    if (lease === undefined) return;
    this.#leaseOf.delete(key);
    this.#keysOf.get(lease)?.delete(key);
    this.#attached[this.#positionOf(key)] = 0;
  }

  /** Returns the position of the first key that isn't before this one. */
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
