import type { Revision } from "@quorate/mvcc";
import type { WatchCommand } from "@quorate/watch";

interface WaitingRequest {
  readonly requestNumber: number;
  readonly bytes: number;
  /** Executes the request, given the revision that the store had reached after it arrived. */
  readonly execute: (revision: Revision) => void;
}

/**
 * The memory limit for waiting requests. Without a quorum none completes, and every subscriber repeats its
 * request each second.
 */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Requests of applications that wait for the leader, which reports the current revision and who may watch.
 */
export class WaitingRequests {
  #waiting: WaitingRequest[] = [];
  #lastRequestNumber = 0;
  #bytes = 0;

  /** The number of the newest request that waits. */
  get newest(): number | undefined {
    return this.#waiting.at(-1)?.requestNumber;
  }

  get size(): number {
    return this.#waiting.length;
  }

  /** True if no further request may wait. */
  get isFull(): boolean {
    return this.#bytes >= WAITING_BYTES_MAX;
  }

  /**
   * Queues a request.
   *
   * @param bytes The memory of the request.
   */
  add(bytes: number, execute: (revision: Revision) => void): void {
    this.#lastRequestNumber += 1;
    this.#bytes += bytes;
    this.#waiting.push({ requestNumber: this.#lastRequestNumber, bytes, execute });
  }

  /** Executes all requests up to this number. */
  executeUpTo(requestNumber: number, revision: Revision): void {
    const due = this.#waiting.filter((waiting) => waiting.requestNumber <= requestNumber);
    this.#waiting = this.#waiting.filter((waiting) => waiting.requestNumber > requestNumber);
    for (const { bytes } of due) this.#bytes -= bytes;
    for (const { execute } of due) execute(revision);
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
