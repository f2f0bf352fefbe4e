import type { FlowKey } from "@quorate/protocol";
import { ResponseBudget, connectionKey, type MemoryReservation } from "./response-budget";

/**
 * The memory that is assumed for one multi-part response while it is being fetched. It covers the prefetched
 * parts, both in the gateway and at the member.
 */
export const PREFETCH_BYTES = 4 * 1024 * 1024;

/**
 * Limits how many responses are streamed in parts at once. One connection gets at most half of the slots,
 * because it may read slowly.
 */
export class StreamingSlots {
  readonly #globalBudget: ResponseBudget;
  readonly #budgetByConnection = new Map<string, ResponseBudget>();

  constructor(private readonly bytesMax: number) {
    this.#globalBudget = new ResponseBudget({ bytesMax });
  }

  /** True if any response is waiting for a free slot. */
  get hasWaiting(): boolean {
    return this.#globalBudget.hasWaiting;
  }

  /**
   * Waits for a free slot.
   *
   * @param onAcquired Called once, possibly at once. The slot must be released.
   */
  acquire(flow: FlowKey, onAcquired: (slot: Pick<MemoryReservation, "release">) => void): void {
    const connection = connectionKey(flow);
    const connectionBudget = this.#budgetByConnection.getOrInsertComputed(
      connection,
      () => new ResponseBudget({ bytesMax: this.bytesMax / 2 }),
    );
    const connectionSlot = connectionBudget.open(flow);
    const globalSlot = this.#globalBudget.open(flow);
    const release = (): void => {
      globalSlot.release();
      connectionSlot.release();
      if (connectionBudget.usedBytes === 0 && this.#budgetByConnection.get(connection) === connectionBudget)
        this.#budgetByConnection.delete(connection);
    };
    connectionSlot.takeAll(PREFETCH_BYTES, () =>
      globalSlot.takeAll(PREFETCH_BYTES, () => onAcquired({ release })),
    );
  }
}
