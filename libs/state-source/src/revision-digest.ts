import { createHash } from "node:crypto";
import { decodeEventRow, mainOfEventRowKey } from "@quorate/mvcc";

/**
 * Hashes the key-value events of one revision. A member stores these events for as long as it can continue a
 * backup that ends at that revision. The hash is the same on all members, no matter how each member has
 * grouped its events into database rows.
 */
export class RevisionDigest {
  readonly #hash = createHash("sha256");
  /**
   * The latest event row that begins before the revision. This row may contain the revision's first events.
   * It is decoded only when it is known to be the last row that begins before the revision.
   */
  #precedingRow: readonly [key: Uint8Array, row: Uint8Array] | undefined;
  #isComplete = false;

  constructor(private readonly revision: number) {}

  /**
   * True once a row that begins after the revision was added, so that no more of the revision's events can
   * follow.
   */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** The digest in hexadecimal. Valid only after the last row was added, or once `isComplete` is true. */
  get hex(): string {
    this.#addPrecedingRow();
    return this.#hash.copy().digest("hex").slice(0, 16);
  }

  /**
   * Adds the next row of the `event` column. Rows must come in key order, and the caller must not reuse their
   * buffers.
   */
  add(key: Uint8Array, row: Uint8Array): void {
    const firstRevisionOfRow = mainOfEventRowKey(key);
    if (firstRevisionOfRow < this.revision) return void (this.#precedingRow = [key, row]);
    this.#addPrecedingRow();
    if (firstRevisionOfRow === this.revision) this.#addEvents(key, row);
    else this.#isComplete = true;
  }

  #addPrecedingRow(): void {
    if (this.#precedingRow !== undefined) this.#addEvents(...this.#precedingRow);
    this.#precedingRow = undefined;
  }

  #addEvents(key: Uint8Array, row: Uint8Array): void {
    for (const { main, kind, kv } of decodeEventRow(key, row)) {
      if (main !== this.revision) continue;
      const fields = [kind, kv.key.length, kv.value.length, kv.createRevision, kv.version, kv.lease];
      this.#hash
        .update(`${fields.join(" ")} `)
        .update(kv.key)
        .update(kv.value);
    }
  }
}

/** Whether a row of the `event` column contains an event after this revision. */
export function hasEventAfter(revision: number, key: Uint8Array, row: Uint8Array): boolean {
  return mainOfEventRowKey(key) > revision || decodeEventRow(key, row).some(({ main }) => main > revision);
}

/**
 * Returns by how much the number of keys changes (creations minus deletions) through this row's events. Only
 * events after `revision` count.
 */
export function keysAddedAfter(revision: number, key: Uint8Array, row: Uint8Array): number {
  return decodeEventRow(key, row)
    .filter(({ main }) => main > revision)
    .reduce((sum, { kind, kv }) => sum + (kind === "delete" ? -1 : Number(kv.version === 1)), 0);
}
