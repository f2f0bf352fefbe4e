import type { Clock } from "@quorate/base";
import type { MemoryPressure } from "@quorate/memory";
import type { WatchDelivery, WatchHub } from "@quorate/watch";

/**
 * How long to pause after a full byte budget of large deliveries has been sent, while memory is low (`short`)
 * or critical (`full`). During the pause the sockets drain and free memory, and clients that don't read are
 * disconnected.
 */
const MEMORY_PRESSURE_PAUSE_MS = { short: 30, full: 250 };

/**
 * Paces the sending of large watch deliveries: takes only a limited number of bytes from the `WatchHub` at a
 * time, and pauses in between while memory is low.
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
