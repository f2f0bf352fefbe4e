import type { Operation, Outcome, StoreRequest } from "./history";

/**
 * Records the calls of clients with one monotonic clock. A client has one call at a time. After an unknown
 * outcome the client may continue, although the store may still execute that call.
 */
export class HistoryRecorder {
  readonly operations: Operation[] = [];
  readonly #outstanding = new Set<number>();

  /** @param now Returns milliseconds and never goes back. */
  constructor(private readonly now: () => number) {}

  /**
   * Records a call.
   *
   * @returns A function that records its outcome. Must be called once.
   * @throws {TypeError} The client's last call has no response yet, or a response is recorded twice.
   */
  call(client: number, request: StoreRequest): (outcome: Outcome) => Operation {
    if (this.#outstanding.has(client))
      throw new TypeError(`Cannot record two calls of client ${client} at a time`);
    this.#outstanding.add(client);
    const operation: Operation = {
      client,
      calledAt: this.now(),
      returnedAt: Infinity,
      request,
      outcome: { kind: "unknown", code: "no answer" },
    };
    this.operations.push(operation);
    let hasOutcome = false;
    return (outcome) => {
      if (hasOutcome) throw new TypeError(`Cannot record two answers to one call of client ${client}`);
      hasOutcome = true;
      this.#outstanding.delete(client);
      operation.returnedAt = this.now();
      operation.outcome = outcome;
      return operation;
    };
  }
}
