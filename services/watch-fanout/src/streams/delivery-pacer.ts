import type { Clock } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";
import type { WatchDelivery, WatchHub } from "@quorate/watch";

/**
 * The pause after a full turn of large deliveries while memory is short or full. In it the sockets free
 * memory, and clients that don't read are disconnected.
 */
const PAUSE_MS = { short: 30, full: 250 };

/** Takes a hub's large deliveries a few at a time, and slowly while memory is short. */
export class DeliveryPacer {
  #isPaused = false;
  #hasReadHistory = false;

  constructor(
    private readonly turnBytes: number,
    private readonly dependencies: {
      readonly clock: Clock;
      readonly memory: MemoryPressure;
      /** Schedules another turn of the actor. */
      readonly scheduleTurn: () => void;
    },
  ) {}

  take(hub: WatchHub): readonly WatchDelivery[] {
    const { clock, memory, scheduleTurn } = this.dependencies;
    const { takenBytes: before } = hub.deliveryScheduler;
    const deliveries = hub.takeDeliveries(this.#isPaused ? 0 : this.turnBytes);
    const bytes = hub.deliveryScheduler.takenBytes - before;
    if (bytes === 0) return deliveries;
    memory.recordAllocation(bytes);
    if (memory.isUnderPressure) {
      this.#isPaused = true;
      clock.setTimer(
        Math.ceil(((memory.isCritical ? PAUSE_MS.full : PAUSE_MS.short) * bytes) / this.turnBytes),
        () => {
          this.#isPaused = false;
          this.#hasReadHistory = false;
          scheduleTurn();
        },
      );
    } else if (hub.deliveryScheduler.hasLarge) scheduleTurn();
    return deliveries;
  }

  /** While deliveries wait for memory, history is read once in each pause. More would only wait with them. */
  mayReadHistory(hub: WatchHub): boolean {
    return !(this.#isPaused && this.#hasReadHistory && hub.deliveryScheduler.hasLarge);
  }

  historyRead(): void {
    this.#hasReadHistory = true;
  }
}
