import type { Revision } from "@quorate/mvcc";
import type { WatchCommand } from "@quorate/watch";

interface WaitingRequest {
  readonly requestNumber: number;
  /** The estimated memory that the request takes. */
  readonly bytes: number;
  /** Executes the request. `revision` is the store's revision, as read after the request arrived. */
  readonly execute: (revision: Revision) => void;
}

/**
 * The memory limit for watch requests that wait for the leader. Without a quorum no request completes, and
 * every subscriber resends its request each second.
 */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;

/**
 * A queue of applications' watch requests that wait until the leader has reported the current revision, users
 * and roles.
 */
export class WaitingRequests {
  #requests: WaitingRequest[] = [];
  #lastRequestNumber = 0;
  #totalBytes = 0;

  /** The sequence number of the newest waiting request, or `undefined` if the queue is empty. */
  get newestRequestNumber(): number | undefined {
    return this.#requests.at(-1)?.requestNumber;
  }

  get size(): number {
    return this.#requests.length;
  }

  /** True if no further request may wait. */
  get isFull(): boolean {
    return this.#totalBytes >= WAITING_BYTES_MAX;
  }

  /**
   * Queues a request.
   *
   * @param bytes The memory of the request.
   */
  add(bytes: number, execute: (revision: Revision) => void): void {
    this.#lastRequestNumber += 1;
    this.#totalBytes += bytes;
    this.#requests.push({ requestNumber: this.#lastRequestNumber, bytes, execute });
  }

  /** Executes and removes all waiting requests whose sequence number is at most `requestNumber`. */
  executeUpTo(requestNumber: number, revision: Revision): void {
    const dueRequests = this.#requests.filter((request) => request.requestNumber <= requestNumber);
    this.#requests = this.#requests.filter((request) => request.requestNumber > requestNumber);
    for (const { bytes } of dueRequests) this.#totalBytes -= bytes;
    for (const { execute } of dueRequests) execute(revision);
  }

  clear(): void {
    this.#requests = [];
    this.#totalBytes = 0;
  }
}

/**
 * Makes a command that creates a watcher for only new events start after `revision`. Other commands are
 * returned unchanged.
 */
export function startingAfter(command: WatchCommand, revision: Revision): WatchCommand {
  if (command.kind !== "create" || command.next !== 0) return command;
  return { ...command, seen: Math.max(command.seen, revision) as Revision };
}
