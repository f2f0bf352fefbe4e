import type { LogIndex } from "@quorate/raft";

export interface DiskStallDetectorOptions {
  /** A sync that takes more ticks than this counts as stalled. */
  readonly stallTicks: number;
}

interface UnsyncedWrite {
  readonly id: number;
  /** The index of the last entry in the write. */
  readonly lastIndex: LogIndex;
  readonly startTick: number;
}

/**
 * Detects that this member's disk is stalling the cluster. A leader whose disk hangs still sends heartbeats,
 * so no member campaigns against it. But that leader responds to a write only after it has synced the entry
 * itself. A member that has already synced the entries would be a better leader.
 *
 * Time is counted in ticks, so that the same events always lead to the same decision.
 */
export class DiskStallDetector {
  /** Writes of entries that are not known to be synced, oldest first. */
  readonly #unsyncedWrites: UnsyncedWrite[] = [];
  #currentTick = 0;
  #lastReportTick = -Infinity;

  constructor(private readonly options: DiskStallDetectorOptions) {}

  /**
   * Records that a write has started.
   *
   * @param id The id of the log write. Ids increase with each write.
   */
  writeStarted(id: number, lastIndex: LogIndex): void {
    this.#unsyncedWrites.push({ id, lastIndex, startTick: this.#currentTick });
  }

  /** Records that the log write `id` and all earlier writes are synced. */
  synced(id: number): void {
    const firstUnsynced = this.#unsyncedWrites.findIndex((write) => write.id > id);
    this.#unsyncedWrites.splice(0, firstUnsynced === -1 ? this.#unsyncedWrites.length : firstUnsynced);
  }

  /**
   * Counts a tick, and checks whether the oldest unsynced write is stalled. A stall is reported only once per
   * `stallTicks`, so that one leadership transfer ends before the next is tried.
   *
   * @returns The last log index of the stalled write, if any. Another member that has synced this index has a
   *   working disk, and may take over the leadership.
   */
  tick(): LogIndex | undefined {
    this.#currentTick += 1;
    const [oldestWrite] = this.#unsyncedWrites;
    const { stallTicks } = this.options;
    if (oldestWrite === undefined || this.#currentTick - oldestWrite.startTick < stallTicks) return undefined;
    if (this.#currentTick - this.#lastReportTick < stallTicks) return undefined;
    this.#lastReportTick = this.#currentTick;
    return oldestWrite.lastIndex;
  }
}
