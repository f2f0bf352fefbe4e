import type { Clock } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";
import type { WatchDelivery, WatchHub } from "@quorate/watch";

/**
 * How long to pause after one turn's maximum of large deliveries has been sent. `short` applies while memory
 * is low, and `full` while it is critical. During the pause the sockets drain and free memory, and clients
 * that don't read are disconnected.
 */
const MEMORY_PRESSURE_PAUSE_MS = { short: 30, full: 250 };

/**
 * Paces the sending of large deliveries (messages with events for a subscriber). In each turn it takes only a
 * limited number of bytes from the `WatchHub`, where deliveries wait. While memory is low, it pauses between
 * turns.
 */
export class DeliveryPacer {
  #isPaused = false;
  #hasReadHistoryInPause = false;

  constructor(
    private readonly bytesPerTurn: number,
    private readonly dependencies: {
      readonly clock: Clock;
      readonly memory: MemoryPressure;
      /** Schedules another turn of the actor. */
      readonly scheduleTurn: () => void;
    },
  ) {}

  /** Returns the deliveries that may be sent in this turn. */
  take(hub: WatchHub): readonly WatchDelivery[] {
    const { clock, memory, scheduleTurn } = this.dependencies;
    const { takenBytes: takenBytesBefore } = hub.deliveryScheduler;
    const deliveries = hub.takeDeliveries(this.#isPaused ? 0 : this.bytesPerTurn);
    const newlyTakenBytes = hub.deliveryScheduler.takenBytes - takenBytesBefore;
    if (newlyTakenBytes === 0) return deliveries;
    memory.recordAllocation(newlyTakenBytes);
    if (memory.isUnderPressure) {
      this.#isPaused = true;
      clock.setTimer(
        Math.ceil(
          ((memory.isCritical ? MEMORY_PRESSURE_PAUSE_MS.full : MEMORY_PRESSURE_PAUSE_MS.short) *
            newlyTakenBytes) /
            this.bytesPerTurn,
        ),
        () => {
          this.#isPaused = false;
          this.#hasReadHistoryInPause = false;
          scheduleTurn();
        },
      );
    } else if (hub.deliveryScheduler.hasLargeDeliveries) scheduleTurn();
    return deliveries;
  }

  /**
   * Returns whether more history may be read. While large deliveries are paused for lack of memory, only one
   * read is allowed per pause, because further events would only queue up behind those deliveries.
   */
  mayReadHistory(hub: WatchHub): boolean {
    return !(this.#isPaused && this.#hasReadHistoryInPause && hub.deliveryScheduler.hasLargeDeliveries);
  }

  onHistoryRead(): void {
    this.#hasReadHistoryInPause = true;
  }
}
