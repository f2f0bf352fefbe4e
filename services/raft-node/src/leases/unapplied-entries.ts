import { Deque } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { DecodeError } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import { decodeCommand, decodeRawCommandBatch } from "@quorate/wire";

/**
 * The committed entries that the applier is working on. Few of them can change the response to a renewal.
 * They are decoded only when somebody asks, and only once.
 */
export class UnappliedEntries {
  readonly #undecoded = new Deque<readonly Entry[]>();
  #lastIndex = 0;
  #appliedIndex = 0;
  /** The last entry that revokes each lease. */
  readonly #revokedAt = new Map<LeaseId, number>();
  /** The last entry that concerns all renewals: it changes users, or can't be decoded. */
  #barrierAt = 0;

  /** Must be called with all entries that are handed to the applier. */
  add(entries: readonly Entry[]): void {
    this.#undecoded.push(entries);
    this.#lastIndex = Math.max(this.#lastIndex, entries.at(-1)!.index);
  }

  applied(index: number): void {
    this.#appliedIndex = index;
    while (this.#undecoded.size > 0 && this.#undecoded.peek()!.at(-1)!.index <= index)
      this.#undecoded.shift();
    if (this.#revokedAt.size === 0) return;
    for (const [id, revokedAt] of this.#revokedAt) if (revokedAt <= index) this.#revokedAt.delete(id);
  }

  /**
   * True if no entry up to `index` can revoke the lease or forbid its renewal. Expiries don't count: the
   * lessor knows its own.
   */
  cannotAffect(id: LeaseId, index: number): boolean {
    if (index > this.#lastIndex) return false;
    for (const entries of this.#undecoded.drain()) for (const entry of entries) this.#decode(entry);
    return this.#barrierAt <= this.#appliedIndex && !this.#revokedAt.has(id);
  }

  #decode({ index, type, data }: Entry): void {
    if (type !== "command" || index <= this.#appliedIndex) return;
    try {
      for (const raw of decodeRawCommandBatch(data)) {
        if (raw.kind === "auth") this.#barrierAt = Math.max(this.#barrierAt, index);
        const command = raw.kind === "lease-revoke" ? decodeCommand(raw) : undefined;
        if (command?.kind !== "lease-revoke") continue;
        const { id } = command.request;
        this.#revokedAt.set(id, Math.max(this.#revokedAt.get(id) ?? 0, index));
      }
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.#barrierAt = Math.max(this.#barrierAt, index);
    }
  }
}
