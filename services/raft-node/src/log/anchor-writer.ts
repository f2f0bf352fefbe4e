import { invariant, type Clock, type Timer } from "@quorate/base";
import { isAtLeastAsUpToDate, type EntryId, type MemberId, type Term } from "@quorate/raft";
import type { Anchor, LogPosition, LogStorage, LogWrite } from "@quorate/storage";
import type { InitialAnchor } from "../messages/log-writer-messages";

export interface AnchorWriterOptions {
  /**
   * How far the anchor may lag behind the log, in milliseconds and in entries. It is written when either
   * limit is reached.
   */
  readonly lagMsMax: number;
  readonly lagEntriesMax: number;
  /**
   * The anchor never lags: it is written before anything is acknowledged. Costs one more sync per turn of the
   * log writer.
   */
  readonly strict: boolean;
}

/**
 * Keeps the anchor of a log up to date. It is written only after the sync that it describes. A new term or
 * vote is in it before any other member is told. In repair mode it keeps naming the lost entries, so that
 * this mode survives a restart.
 */
export class AnchorWriter {
  #initial: InitialAnchor | undefined;
  #term = 0 as Term;
  #vote: MemberId | undefined;
  #repairTarget: InitialAnchor["repairTarget"];
  /** Entries and truncations since the last write of the anchor. */
  #lag = 0;
  #timer: Timer | undefined;

  constructor(
    private readonly options: AnchorWriterOptions,
    private readonly dependencies: {
      readonly anchor: Anchor;
      readonly storage: Pick<LogStorage, "start" | "last" | "markAnchored">;
      readonly clock: Clock;
    },
  ) {}

  /** Must be called once, before the first write and the first response. */
  begin(beginning: InitialAnchor): void {
    const { storage } = this.dependencies;
    this.#initial = beginning;
    this.#term = beginning.term;
    this.#vote = beginning.vote;
    this.#repairTarget = beginning.repairTarget;
    this.#write();
    // A log that has lost a start has too low an incarnation from then on. Then both slots get the right
    // number, so that the loss of one slot repeats no incarnation.
    if (beginning.incarnation > storage.start.incarnation) this.#write();
    if (!storage.start.anchored) storage.markAnchored();
  }

  /**
   * Records that the log has lost entries up to `at`. The anchor keeps naming that entry until it is back.
   */
  recordLoss(at: EntryId): void {
    this.#repairTarget = { at, chain: undefined };
    this.#write();
  }

  /**
   * Called when `writes` are durable, but not acknowledged yet. Writes the anchor if it must not lag behind
   * them.
   *
   * @throws {StorageWriteError}
   */
  synced(writes: readonly LogWrite[]): void {
    invariant(this.#initial !== undefined, "a start begins before it writes");
    let isDue = this.options.strict;
    for (const { hardState, restart, truncateFrom, entries } of writes) {
      this.#lag += entries.length + (truncateFrom === undefined ? 0 : 1);
      // The new log may end before the old one. An old anchor would make that look like a loss.
      if (restart !== undefined) isDue = true;
      if (hardState === undefined) continue;
      if (hardState.term === this.#term && hardState.vote === this.#vote) continue;
      this.#term = hardState.term;
      this.#vote = hardState.vote;
      isDue = true;
    }
    if (isDue) this.#write();
  }

  /**
   * Called after the writes were acknowledged. Writes the anchor if it lags too far, and else schedules that.
   */
  acknowledged(): void {
    if (this.#lag === 0) return;
    if (this.#lag >= this.options.lagEntriesMax) return this.#write();
    this.#timer ??= this.dependencies.clock.setTimer(this.options.lagMsMax, () => this.#write());
  }

  /**
   * Writes the anchor a last time, so that it does not lag after an orderly stop. Also called if this start
   * was refused.
   */
  [Symbol.dispose](): void {
    if (this.#lag > 0) this.#write();
    this.dependencies.anchor[Symbol.dispose]();
  }

  #write(): void {
    const { anchor, storage } = this.dependencies;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#lag = 0;
    const { clusterId, memberId } = storage.start.identity;
    const { incarnation } = this.#initial!;
    const { at, chain } = this.#position(storage.last);
    anchor.write({ clusterId, memberId, incarnation, term: this.#term, vote: this.#vote, last: at, chain });
  }

  #position(last: LogPosition): NonNullable<InitialAnchor["repairTarget"]> {
    if (this.#repairTarget !== undefined && isAtLeastAsUpToDate(last.at, this.#repairTarget.at))
      this.#repairTarget = undefined;
    return this.#repairTarget ?? last;
  }
}
