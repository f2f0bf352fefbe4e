import { createHash } from "node:crypto";
import { decodeEventRow, mainOfEventRowKey } from "@quorate/mvcc";

/**
 * Hashes the events of one revision. A member keeps them as long as it can continue a backup that ends there.
 * The hash is the same on all members, however each has divided its events into rows.
 */
export class RevisionDigest {
  readonly #hash = createHash("sha256");
  /** The last row that begins before the revision. It is decoded only once it is known to be the last. */
  #precedingRow: readonly [key: Uint8Array, row: Uint8Array] | undefined;
  #isComplete = false;

  constructor(private readonly revision: number) {}

  /** True once a row has begun after the revision. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Valid after the last row, or once `isComplete`. */
  get hex(): string {
    this.#addPrecedingRow();
    return this.#hash.copy().digest("hex").slice(0, 16);
  }

  /** Takes the rows of `event` in order. Their bytes must stay valid. */
  add(key: Uint8Array, row: Uint8Array): void {
    const main = mainOfEventRowKey(key);
    if (main < this.revision) return void (this.#precedingRow = [key, row]);
    this.#addPrecedingRow();
    if (main === this.revision) this.#addEvents(key, row);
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

/** Whether a row of `event` has an event after this revision. */
export function hasEventAfter(revision: number, key: Uint8Array, row: Uint8Array): boolean {
  return mainOfEventRowKey(key) > revision || decodeEventRow(key, row).some(({ main }) => main > revision);
}

/** The number of keys that the events of a row after this revision create, less those that they delete. */
export function keysAddedAfter(revision: number, key: Uint8Array, row: Uint8Array): number {
  return decodeEventRow(key, row)
    .filter(({ main }) => main > revision)
    .reduce((sum, { kind, kv }) => sum + (kind === "delete" ? -1 : Number(kv.version === 1)), 0);
}
