import { Deque } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { DecodeError } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import { decodeCommand, decodeRawCommandBatch } from "@quorate/wire";

/**
 * The committed entries that are not applied yet. Few of these entries can change the response to a lease
 * renewal. The entries are decoded lazily, and only once.
 */
export class UnappliedEntries {
  readonly #undecodedBatches = new Deque<readonly Entry[]>();
  #lastAddedIndex = 0;
  #appliedIndex = 0;
  /** For each lease, the index of the last unapplied entry that revokes it. */
  readonly #revokeIndexByLease = new Map<LeaseId, number>();
  /**
   * The index of the last entry that may affect every renewal, because the entry changes the auth state or
   * can't be decoded.
   */
  #barrierIndex = 0;

  /** Must be called with all entries that are handed to the applier. */
  add(entries: readonly Entry[]): void {
    this.#undecodedBatches.push(entries);
    this.#lastAddedIndex = Math.max(this.#lastAddedIndex, entries.at(-1)!.index);
  }

  applied(index: number): void {
    this.#appliedIndex = index;
    while (this.#undecodedBatches.size > 0 && this.#undecodedBatches.peek()!.at(-1)!.index <= index)
      this.#undecodedBatches.shift();
    if (this.#revokeIndexByLease.size === 0) return;
    for (const [id, revokeIndex] of this.#revokeIndexByLease)
      if (revokeIndex <= index) this.#revokeIndexByLease.delete(id);
  }

  /**
   * True if no entry up to `index` can revoke the lease or forbid its renewal. Expiry entries are ignored,
   * because the lessor proposed them and already knows of them.
   */
  cannotAffect(id: LeaseId, index: number): boolean {
    if (index > this.#lastAddedIndex) return false;
    for (const entries of this.#undecodedBatches.drain()) for (const entry of entries) this.#decode(entry);
    return this.#barrierIndex <= this.#appliedIndex && !this.#revokeIndexByLease.has(id);
  }

  #decode({ index, type, data }: Entry): void {
    if (type !== "command" || index <= this.#appliedIndex) return;
    try {
      for (const rawCommand of decodeRawCommandBatch(data)) {
        if (rawCommand.kind === "auth") this.#barrierIndex = Math.max(this.#barrierIndex, index);
        const command = rawCommand.kind === "lease-revoke" ? decodeCommand(rawCommand) : undefined;
        if (command?.kind !== "lease-revoke") continue;
        const { id } = command.request;
        this.#revokeIndexByLease.set(id, Math.max(this.#revokeIndexByLease.get(id) ?? 0, index));
      }
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#barrierIndex = Math.max(this.#barrierIndex, index);
    }
  }
}
