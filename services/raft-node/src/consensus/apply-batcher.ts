import { type ActorRef, type Clock, pushAll, type Timer } from "@quorate/base";
import type { Entry, Term } from "@quorate/raft";
import type { ApplierMessage, ApplyMessage } from "../messages/applier-messages";

/** How long entries that nobody waits for may stay unapplied, in milliseconds. */
export const APPLY_HOLD_MS = 20;
/** Entries that arrive less than `gapMs` apart may stay unapplied for `holdMs`. */
const BUSY = { gapMs: 10, holdMs: 80 };
/** A batch of this size gains nothing by growing further. */
const HELD_BYTES_MAX = 256 * 1024;

/**
 * Lets a follower apply in batches. One batch of many entries costs far less than a batch for each, and on a follower
 * nobody waits for them.
 *
 * Nothing is held while a watcher wants events, and the first entry after a pause isn't held either. Any other message
 * for the applier, such as a read, is sent after the held entries. So it sees the same state as without this class.
 * A read may also wait for entries that this member doesn't know as committed yet. Those aren't held when they come.
 */
export class ApplyBatcher implements ActorRef<ApplierMessage> {
  #entries: Entry[] = [];
  #bytes = 0;
  #raftTerm = 0 as Term;
  #isWatched = false;
  /** The last entry that the applier must have applied before it can answer all requests so far. */
  #awaitedIndex = 0;
  /** Runs while entries come one after the other. */
  #timer: Timer | undefined;

  constructor(
    private readonly dependencies: { readonly applier: ActorRef<ApplierMessage>; readonly clock: Clock },
  ) {}

  tell(message: ApplierMessage): void {
    if (message.kind === "apply" && this.#canWait(message)) {
      if (this.#timer !== undefined) return this.#hold(message);
      this.#startTimer(APPLY_HOLD_MS);
    }
    if (message.kind === "feed") this.#isWatched = message.mode === "full" || message.mode === "events";
    if ("minIndex" in message) this.#awaitedIndex = Math.max(this.#awaitedIndex, message.minIndex);
    this.#release();
    this.dependencies.applier.tell(message);
  }

  /** Sends what is held, and ends the timer. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#release();
  }

  /**
   * Only commands that no client waits for may be held. Other entries, such as a change of members, take effect in Raft only once they
   * are applied.
   */
  #canWait({ answered, entries }: ApplyMessage): boolean {
    const isAwaited = answered.length > 0 || this.#isWatched || entries[0]!.index <= this.#awaitedIndex;
    return !isAwaited && entries.every(({ type }) => type === "command");
  }

  #hold({ entries, raftTerm }: ApplyMessage): void {
    // After an entry that couldn't be applied, Raft hands over some entries again.
    if (this.#entries.at(-1)?.index !== entries[0]!.index - 1) this.#release();
    pushAll(this.#entries, entries);
    this.#raftTerm = raftTerm;
    for (const { data } of entries) this.#bytes += data.length;
    if (this.#bytes >= HELD_BYTES_MAX) this.#release();
  }

  #startTimer(holdMs: number): void {
    this.#timer = this.dependencies.clock.setTimer(holdMs, () => {
      this.#timer = undefined;
      const { length } = this.#entries;
      if (length > 0) this.#startTimer(length * BUSY.gapMs > holdMs ? BUSY.holdMs : APPLY_HOLD_MS);
      this.#release();
    });
  }

  #release(): void {
    const entries = this.#entries;
    if (entries.length === 0) return;
    this.#entries = [];
    this.#bytes = 0;
    this.dependencies.applier.tell({ kind: "apply", raftTerm: this.#raftTerm, entries, answered: [] });
  }
}
