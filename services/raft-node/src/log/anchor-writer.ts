import { invariant, type Clock, type Timer } from "@quorate/base";
import { isAtLeastAsUpToDate, type EntryId, type MemberId, type Term } from "@quorate/raft";
import type { Anchor, LogPosition, LogStorage, LogWrite } from "@quorate/storage";
import type { InitialAnchor } from "../messages/log-writer-messages";

export interface AnchorWriterOptions {
  /**
   * How long the anchor file may lag behind the log, in milliseconds. The file is written when this limit or
   * `lagEntriesMax` is reached.
   */
  readonly lagMsMax: number;
  /** By how many entries the anchor file may lag behind the log. */
  readonly lagEntriesMax: number;
  /**
   * If true, the anchor file never lags behind the log: it is written before any write is acknowledged. That
   * costs one more fsync per group commit.
   */
  readonly strict: boolean;
}

/**
 * Keeps the anchor file up to date. That small file records the term, the vote and the end of the Raft log,
 * so that a restart can detect lost entries. The file is written only after the log sync that it describes. A
 * new term or vote reaches the file before any other member learns of it. While the log is being repaired,
 * the file keeps naming the last lost entry, so that the repair continues after a restart.
 */
export class AnchorWriter {
  #initialAnchor: InitialAnchor | undefined;
  #term = 0 as Term;
  #vote: MemberId | undefined;
  /** While the log is being repaired: the last lost entry, which the log must regain. */
  #repairTarget: InitialAnchor["repairTarget"];
  /** The number of appended entries and truncations since the anchor file was last written. */
  #changesSinceWrite = 0;
  #writeTimer: Timer | undefined;

  constructor(
    private readonly options: AnchorWriterOptions,
    private readonly dependencies: {
      readonly anchor: Anchor;
      readonly storage: Pick<LogStorage, "start" | "last" | "markAnchored">;
      readonly clock: Clock;
    },
  ) {}

  /**
   * Writes the anchor file for this start. Must be called once, before the first log write and the first
   * response.
   */
  begin(initialAnchor: InitialAnchor): void {
    const { storage } = this.dependencies;
    this.#initialAnchor = initialAnchor;
    this.#term = initialAnchor.term;
    this.#vote = initialAnchor.vote;
    this.#repairTarget = initialAnchor.repairTarget;
    this.#write();
    // The log counts the member's starts (its incarnation number). If the log has lost the record of a start,
    // only the anchor file has the right count from then on. In that case write both slots (copies) of the
    // anchor file, so that the loss of one slot can't make a number repeat.
    if (initialAnchor.incarnation > storage.start.incarnation) this.#write();
    if (!storage.start.anchored) storage.markAnchored();
  }

  /**
   * Records that the log has lost entries up to `lastLostEntry`. The anchor file keeps naming that entry
   * until the log has regained it.
   */
  recordLoss(lastLostEntry: EntryId): void {
    this.#repairTarget = { at: lastLostEntry, chain: undefined };
    this.#write();
  }

  /**
   * Called when `writes` are durable in the log, but not acknowledged yet. Writes the anchor file at once if
   * these writes require it, as a new term or vote does.
   *
   * @throws {StorageWriteError}
   */
  synced(writes: readonly LogWrite[]): void {
    invariant(this.#initialAnchor !== undefined, "a start begins before it writes");
    let mustWriteNow = this.options.strict;
    for (const { hardState, restart, truncateFrom, entries } of writes) {
      this.#changesSinceWrite += entries.length + (truncateFrom === undefined ? 0 : 1);
      // A log that restarts from a snapshot may end before the old log did. An outdated anchor file would
      // make that look like lost entries.
      if (restart !== undefined) mustWriteNow = true;
      if (hardState === undefined) continue;
      if (hardState.term === this.#term && hardState.vote === this.#vote) continue;
      this.#term = hardState.term;
      this.#vote = hardState.vote;
      mustWriteNow = true;
    }
    if (mustWriteNow) this.#write();
  }

  /**
   * Called after the log writes were acknowledged. Writes the anchor file if it lags too far behind the log,
   * and otherwise schedules a write.
   */
  acknowledged(): void {
    if (this.#changesSinceWrite === 0) return;
    if (this.#changesSinceWrite >= this.options.lagEntriesMax) return this.#write();
    this.#writeTimer ??= this.dependencies.clock.setTimer(this.options.lagMsMax, () => this.#write());
  }

  /**
   * Writes the anchor file a last time, so that it matches the log after an orderly stop, and closes the
   * file. Also called if the member's start was refused.
   */
  [Symbol.dispose](): void {
    if (this.#changesSinceWrite > 0) this.#write();
    this.dependencies.anchor[Symbol.dispose]();
  }

  #write(): void {
    const { anchor, storage } = this.dependencies;
    this.#writeTimer?.cancel();
    this.#writeTimer = undefined;
    this.#changesSinceWrite = 0;
    const { clusterId, memberId } = storage.start.identity;
    const { incarnation } = this.#initialAnchor!;
    const { at, chain } = this.#positionToRecord(storage.last);
    anchor.write({ clusterId, memberId, incarnation, term: this.#term, vote: this.#vote, last: at, chain });
  }

  #positionToRecord(logEnd: LogPosition): NonNullable<InitialAnchor["repairTarget"]> {
    if (this.#repairTarget !== undefined && isAtLeastAsUpToDate(logEnd.at, this.#repairTarget.at))
      this.#repairTarget = undefined;
    return this.#repairTarget ?? logEnd;
  }
}
