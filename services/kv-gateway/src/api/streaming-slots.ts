import type { FlowKey } from "@quorate/protocol";
import { ResponseBudget, connectionKey, type MemoryReservation } from "./response-budget";

/**
 * The memory of one response whose parts are being fetched: the parts that are prefetched, here and at the
 * member.
 */
export const PREFETCH_BYTES = 4 * 1024 * 1024;

/**
 * Limits how many responses are streamed in parts at once. One connection gets at most half of the slots,
 * because it may read slowly.
 */
export class StreamingSlots {
  readonly #all: ResponseBudget;
  readonly #byConnection = new Map<string, ResponseBudget>();

  constructor(private readonly bytesMax: number) {
    this.#all = new ResponseBudget({ bytesMax });
  }

  /** True if a response waits for others. */
  get hasWaiting(): boolean {
    return this.#all.hasWaiting;
  }

  /**
   * Waits for a free slot.
   *
   * @param admitted Called once, possibly at once. The slot must be released.
   */
  acquire(flow: FlowKey, admitted: (slot: Pick<MemoryReservation, "release">) => void): void {
    const connection = connectionKey(flow);
    const connectionBudget = this.#byConnection.getOrInsertComputed(
      connection,
      () => new ResponseBudget({ bytesMax: this.bytesMax / 2 }),
    );
    const connectionSlot = connectionBudget.open(flow);
    const globalSlot = this.#all.open(flow);
    const release = (): void => {
      globalSlot.release();
      connectionSlot.release();
      if (connectionBudget.usedBytes === 0 && this.#byConnection.get(connection) === connectionBudget)
        this.#byConnection.delete(connection);
    };
    connectionSlot.takeAll(PREFETCH_BYTES, () =>
      globalSlot.takeAll(PREFETCH_BYTES, () => admitted({ release })),
    );
  }
}
