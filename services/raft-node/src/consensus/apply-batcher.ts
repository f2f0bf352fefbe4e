import { type ActorRef, type Clock, pushAll, type Timer } from "@quorate/base";
import type { Entry, Term } from "@quorate/raft";
import type { ApplierMessage, ApplyMessage } from "../messages/applier-messages";

/** How long entries that nobody waits for may stay unapplied, in milliseconds. */
export const APPLY_DELAY_MS = 20;
/**
 * Under load, when entries arrive less than `gapMs` apart, they may stay unapplied for the longer `delayMs`.
 */
const UNDER_LOAD = { gapMs: 10, delayMs: 80 };
/** The buffered entries are flushed at this size, because a larger batch would be no more efficient. */
const BUFFERED_BYTES_MAX = 256 * 1024;

/**
 * Buffers committed entries, so that a follower applies them in batches. One batch of many entries costs far
 * less than a batch for each, and on a follower nobody waits for the entries.
 *
 * Entries are not buffered in these cases:
 * - A watcher wants events.
 * - The entry is the first after a pause.
 * - A read already waits for the entry, which this member didn't yet know as committed when the read arrived.
 *
 * Any other message for the applier, such as a read, is sent after the buffered entries. So the read sees the
 * same state as without this class.
 */
export class ApplyBatcher implements ActorRef<ApplierMessage> {
  #bufferedEntries: Entry[] = [];
  #bufferedBytes = 0;
  #raftTerm = 0 as Term;
  #hasWatchers = false;
  /**
   * The highest log index that any request has waited for so far. Entries up to this index aren't buffered.
   */
  #awaitedIndex = 0;
  /** The flush timer. It runs as long as entries keep arriving. */
  #flushTimer: Timer | undefined;

  constructor(
    private readonly dependencies: { readonly applier: ActorRef<ApplierMessage>; readonly clock: Clock },
  ) {}

  tell(message: ApplierMessage): void {
    if (message.kind === "apply" && this.#canBuffer(message)) {
      if (this.#flushTimer !== undefined) return this.#buffer(message);
      this.#startTimer(APPLY_DELAY_MS);
    }
    if (message.kind === "feed") this.#hasWatchers = message.mode === "full" || message.mode === "events";
    if ("minIndex" in message) this.#awaitedIndex = Math.max(this.#awaitedIndex, message.minIndex);
    this.#flush();
    this.dependencies.applier.tell(message);
  }

  /** Flushes the buffered entries, and cancels the timer. */
  stop(): void {
    this.#flushTimer?.cancel();
    this.#flushTimer = undefined;
    this.#flush();
  }

  /**
   * Whether the entries may be buffered: only commands that no client waits for. Other entries, such as a
   * membership change, take effect in Raft only once they are applied.
   */
  #canBuffer({ awaited, entries }: ApplyMessage): boolean {
    const isAwaited = awaited.length > 0 || this.#hasWatchers || entries[0]!.index <= this.#awaitedIndex;
    return !isAwaited && entries.every(({ type }) => type === "command");
  }

  #buffer({ entries, raftTerm }: ApplyMessage): void {
    // After an entry has failed to apply, Raft delivers some entries again, so the indexes may not be
    // consecutive.
    if (this.#bufferedEntries.at(-1)?.index !== entries[0]!.index - 1) this.#flush();
    pushAll(this.#bufferedEntries, entries);
    this.#raftTerm = raftTerm;
    for (const { data } of entries) this.#bufferedBytes += data.length;
    if (this.#bufferedBytes >= BUFFERED_BYTES_MAX) this.#flush();
  }

  #startTimer(delayMs: number): void {
    this.#flushTimer = this.dependencies.clock.setTimer(delayMs, () => {
      this.#flushTimer = undefined;
      const { length: bufferedCount } = this.#bufferedEntries;
      if (bufferedCount > 0)
        this.#startTimer(bufferedCount * UNDER_LOAD.gapMs > delayMs ? UNDER_LOAD.delayMs : APPLY_DELAY_MS);
      this.#flush();
    });
  }

  #flush(): void {
    const entries = this.#bufferedEntries;
    if (entries.length === 0) return;
    this.#bufferedEntries = [];
    this.#bufferedBytes = 0;
    this.dependencies.applier.tell({ kind: "apply", raftTerm: this.#raftTerm, entries, awaited: [] });
  }
}
