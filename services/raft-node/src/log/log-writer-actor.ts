import { type Actor, type ActorRef, assertNever, type Clock } from "@quorate/base";
import type { LogIndex } from "@quorate/raft";
import type { LogStorage, LogWrite } from "@quorate/storage";
import type { AnchorWriter } from "./anchor-writer";
import type { ThreadMeters } from "../meters/thread-meters";
import { LogScrubPass, Scrub } from "../disk/scrub";
import type {
  LogWriterBegin,
  LogWriterBegun,
  LogWriterMessage,
  LogWriterReport,
} from "../messages/log-writer-messages";

export interface LogWriterOptions {
  /** The maximum number of entries that one step of log compaction removes. */
  readonly compactionEntriesMax: number;
  /** The pause between two steps of log compaction. Writes go on meanwhile. */
  readonly compactionPauseMs: number;
  /**
   * The scrub (a background scan for corruption) reads every log entry once within this many milliseconds.
   * `undefined` turns the scrub off.
   */
  readonly scrubIntervalMs?: number | undefined;
}

/**
 * Writes the Raft log, in the order in which the writes arrive. All writes that arrive during an fsync share
 * the next fsync (group commit). A write is reported only after its fsync, and after the anchor file was
 * updated if that is required. A failed write is not caught here. The error ends the thread, and so the
 * process, because the contents of the disk are unknown until the store is opened again.
 */
export class LogWriterActor implements Actor<LogWriterMessage> {
  #pendingWrites: LogWrite[] = [];
  #lastWriteId = 0;
  #pendingCompaction: Extract<LogWriterMessage, { kind: "compact" }> | undefined;
  #isCompactionScheduled = false;

  constructor(
    private readonly options: LogWriterOptions,
    private readonly dependencies: {
      readonly storage: LogStorage;
      readonly anchor: AnchorWriter;
      readonly reports: ActorRef<LogWriterReport | LogWriterBegun>;
      readonly clock: Clock;
      /** Collects this thread's metrics. Default: none are collected. */
      readonly meters?: Pick<ThreadMeters, "synced">;
    },
  ) {
    const { scrubIntervalMs: intervalMs } = options;
    const { storage } = dependencies;
    if (intervalMs === undefined) return;
    new Scrub(
      { database: "log", intervalMs },
      {
        ...dependencies,
        createPass: () => new LogScrubPass(storage),
        estimateBytes: () => storage.sizeBytes(),
      },
    );
  }

  receive(message: LogWriterMessage): void {
    switch (message.kind) {
      case "begin":
        return this.#begin(message);
      case "promise":
        return this.dependencies.anchor.recordLoss(message.at);
      case "write":
        this.#pendingWrites.push(message.write);
        this.#lastWriteId = message.id;
        return;
      case "read":
        this.#flush(); // the entries to read may be among the writes that are not on disk yet
        return this.#read(message.from, message.to, message.bytesMax);
      case "compact":
        this.#pendingCompaction = message;
        return this.#scheduleCompaction();
      default:
        return assertNever(message);
    }
  }

  turnEnded(): void {
    this.#flush();
  }

  #begin({ hardState, ...anchorFields }: LogWriterBegin): void {
    const { storage, anchor, reports } = this.dependencies;
    const { term, vote } = hardState;
    const { hardState: storedHardState } = storage.start;
    if (term !== storedHardState.term || vote !== storedHardState.vote)
      storage.append([{ truncateFrom: undefined, entries: [], hardState }]);
    anchor.begin({ ...anchorFields, term, vote });
    reports.tell({ kind: "begun" });
  }

  #flush(): void {
    if (this.#pendingWrites.length === 0) return;
    const writes = this.#pendingWrites;
    this.#pendingWrites = [];
    const { storage, anchor, reports, clock, meters } = this.dependencies;
    const startedAt = clock.now();
    storage.append(writes);
    meters?.synced(totalEntryBytes(writes), clock.now() - startedAt);
    anchor.synced(writes);
    reports.tell({ kind: "persisted", id: this.#lastWriteId });
    anchor.acknowledged();
  }

  #read(from: LogIndex, to: LogIndex, bytesMax: number): void {
    const entries = this.dependencies.storage.read(from, to, bytesMax);
    this.dependencies.reports.tell({ kind: "fetched", from, entries });
  }

  #scheduleCompaction(): void {
    if (this.#isCompactionScheduled) return;
    this.#isCompactionScheduled = true;
    this.dependencies.clock.setTimer(this.options.compactionPauseMs, () => {
      this.#isCompactionScheduled = false;
      this.#compact();
    });
  }

  #compact(): void {
    if (this.#pendingCompaction === undefined) return;
    const { upTo, configuration } = this.#pendingCompaction;
    const { storage, reports } = this.dependencies;
    const compactionResult = storage.compact(upTo, configuration, this.options.compactionEntriesMax);
    reports.tell({ kind: "compacted", ...compactionResult });
    if (compactionResult.at.index < upTo) this.#scheduleCompaction();
    else this.#pendingCompaction = undefined;
  }
}

function totalEntryBytes(writes: readonly LogWrite[]): number {
  let bytes = 0;
  for (const { entries } of writes) for (const { data } of entries) bytes += data.length;
  return bytes;
}
