import { type Actor, type ActorRef, assertNever, type Clock } from "@quorate/base";
import type { LogIndex } from "@quorate/raft";
import type { LogStorage, LogWrite } from "@quorate/storage";
import type { AnchorKeeper } from "./anchor-keeper";
import type { ThreadMeters } from "../meters/thread-meters";
import { LogPass, Scrub } from "../disk/scrub";
import type {
  LogWriterBegin,
  LogWriterBegun,
  LogWriterMessage,
  LogWriterReport,
} from "../messages/log-writer-messages";

export interface LogWriterOptions {
  /**
   * Limit of entries that one step of compaction removes, and the pause between steps in milliseconds. Writes go on in
   * the pause.
   */
  readonly compactionEntriesMax: number;
  readonly compactionPauseMs: number;
  /** Every entry is read once within this many milliseconds. `undefined`: entries are read only when needed. */
  readonly scrubIntervalMs?: number | undefined;
}

/**
 * Writes the log. All messages that arrive during a sync share the next one (group commit). It writes in the order of
 * arrival. It reports a write only after the sync, and after the anchor if that must change first. A failed write is
 * not caught here. It ends the thread, and so the process, because the contents of the disk are unknown until the store
 * is opened again.
 */
export class LogWriterActor implements Actor<LogWriterMessage> {
  #writes: LogWrite[] = [];
  #lastId = 0;
  #compaction: Extract<LogWriterMessage, { kind: "compact" }> | undefined;
  #compacting = false;

  constructor(
    private readonly options: LogWriterOptions,
    private readonly dependencies: {
      readonly storage: LogStorage;
      readonly anchor: AnchorKeeper;
      readonly reports: ActorRef<LogWriterReport | LogWriterBegun>;
      readonly clock: Clock;
      /** Default: nobody reads the measurements. */
      readonly meters?: Pick<ThreadMeters, "synced">;
    },
  ) {
    const { scrubIntervalMs: intervalMs } = options;
    const { storage } = dependencies;
    if (intervalMs === undefined) return;
    new Scrub(
      { database: "log", intervalMs },
      { ...dependencies, begin: () => new LogPass(storage), bytes: () => storage.sizeBytes() },
    );
  }

  receive(message: LogWriterMessage): void {
    switch (message.kind) {
      case "begin":
        return this.#begin(message);
      case "promise":
        return this.dependencies.anchor.promise(message.at);
      case "write":
        this.#writes.push(message.write);
        this.#lastId = message.id;
        return;
      case "read":
        this.#flush(); // the entries to read may be among the writes that are not on disk yet
        return this.#read(message.from, message.to, message.bytesMax);
      case "compact":
        this.#compaction = message;
        return this.#compactLater();
      default:
        return assertNever(message);
    }
  }

  turnEnded(): void {
    this.#flush();
  }

  #begin({ hardState, ...beginning }: LogWriterBegin): void {
    const { storage, anchor, reports } = this.dependencies;
    const { term, vote } = hardState;
    const { hardState: held } = storage.start;
    if (term !== held.term || vote !== held.vote)
      storage.append([{ truncateFrom: undefined, entries: [], hardState }]);
    anchor.begin({ ...beginning, term, vote });
    reports.tell({ kind: "begun" });
  }

  #flush(): void {
    if (this.#writes.length === 0) return;
    const writes = this.#writes;
    this.#writes = [];
    const { storage, anchor, reports, clock, meters } = this.dependencies;
    const startedAt = clock.now();
    storage.append(writes);
    meters?.synced(bytesOf(writes), clock.now() - startedAt);
    anchor.synced(writes);
    reports.tell({ kind: "persisted", id: this.#lastId });
    anchor.acknowledged();
  }

  #read(from: LogIndex, to: LogIndex, bytesMax: number): void {
    const entries = this.dependencies.storage.read(from, to, bytesMax);
    this.dependencies.reports.tell({ kind: "fetched", from, entries });
  }

  #compactLater(): void {
    if (this.#compacting) return;
    this.#compacting = true;
    this.dependencies.clock.setTimer(this.options.compactionPauseMs, () => {
      this.#compacting = false;
      this.#compact();
    });
  }

  #compact(): void {
    if (this.#compaction === undefined) return;
    const { upTo, configuration } = this.#compaction;
    const { storage, reports } = this.dependencies;
    const compacted = storage.compact(upTo, configuration, this.options.compactionEntriesMax);
    reports.tell({ kind: "compacted", ...compacted });
    if (compacted.at.index < upTo) this.#compactLater();
    else this.#compaction = undefined;
  }
}

function bytesOf(writes: readonly LogWrite[]): number {
  let bytes = 0;
  for (const { entries } of writes) for (const { data } of entries) bytes += data.length;
  return bytes;
}
