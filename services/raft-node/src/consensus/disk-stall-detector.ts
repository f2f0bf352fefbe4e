import type { LogIndex } from "@quorate/raft";

export interface DiskStallDetectorOptions {
  /** A sync that takes more ticks than this counts as stalled. */
  readonly stallTicks: number;
}

interface Write {
  readonly id: number;
  readonly lastIndex: LogIndex;
  readonly startTick: number;
}

/**
 * Detects that the disk of this member delays the cluster. While its disk hangs, a leader still sends
 * heartbeats, so no member campaigns against it. But it answers only for entries that it has synced itself. A
 * leader that has already synced these entries serves the cluster better.
 *
 * Time is counted in ticks, so that the same events always lead to the same decision.
 */
export class DiskStallDetector {
  /** Writes of entries that are not known to be synced, oldest first. */
  readonly #writes: Write[] = [];
  #currentTick = 0;
  #reportedAt = -Infinity;

  constructor(private readonly options: DiskStallDetectorOptions) {}

  /**
   * Records that a write has started.
   *
   * @param id Rises from write to write.
   */
  writeStarted(id: number, lastIndex: LogIndex): void {
    this.#writes.push({ id, lastIndex, startTick: this.#currentTick });
  }

  /** Records that this write and all before it are synced. */
  synced(id: number): void {
    const firstUnsynced = this.#writes.findIndex((write) => write.id > id);
    this.#writes.splice(0, firstUnsynced === -1 ? this.#writes.length : firstUnsynced);
  }

  /**
   * Counts a tick.
   *
   * @returns The last index of the oldest write, if its sync is stalled. A member that has synced this index
   *   has a disk that works. Returned once per `stallTicks`, so that one transfer ends before the next one is
   *   tried.
   */
  tick(): LogIndex | undefined {
    this.#currentTick += 1;
    const [oldest] = this.#writes;
    const { stallTicks } = this.options;
    if (oldest === undefined || this.#currentTick - oldest.startTick < stallTicks) return undefined;
    if (this.#currentTick - this.#reportedAt < stallTicks) return undefined;
    this.#reportedAt = this.#currentTick;
    return oldest.lastIndex;
  }
}
