import type { Revision } from "@quorate/mvcc";
import type { WatchCommand } from "@quorate/watch";

interface Waiting {
  readonly requested: number;
  readonly bytes: number;
  /** @param revision The revision that the store had reached after the request. */
  readonly carryOut: (revision: Revision) => void;
}

/** Without a majority nothing is answered, and every subscriber repeats its request each second. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;

/** Requests of applications that wait for the leader, which tells what "now" is, and who may watch. */
export class WaitingRequests {
  #waiting: Waiting[] = [];
  #requested = 0;
  #bytes = 0;

  /** The number of the newest request that waits. */
  get newest(): number | undefined {
    return this.#waiting.at(-1)?.requested;
  }

  get size(): number {
    return this.#waiting.length;
  }

  /** True if no further request may wait. */
  get isFull(): boolean {
    return this.#bytes >= WAITING_BYTES_MAX;
  }

  /** @param bytes The memory of the request. */
  add(bytes: number, carryOut: Waiting["carryOut"]): void {
    this.#requested += 1;
    this.#bytes += bytes;
    this.#waiting.push({ requested: this.#requested, bytes, carryOut });
  }

  /** Carries out all requests up to the number `requested`. */
  answered(requested: number, revision: Revision): void {
    const due = this.#waiting.filter((waiting) => waiting.requested <= requested);
    this.#waiting = this.#waiting.filter((waiting) => waiting.requested > requested);
    for (const { bytes } of due) this.#bytes -= bytes;
    for (const { carryOut } of due) carryOut(revision);
  }

  clear(): void {
    this.#waiting = [];
    this.#bytes = 0;
  }
}

export function startingAfter(command: WatchCommand, revision: Revision): WatchCommand {
  if (command.kind !== "create" || command.next !== 0) return command;
  return { ...command, seen: Math.max(command.seen, revision) as Revision };
}
