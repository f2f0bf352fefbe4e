import type { Clock, Instant } from "@quorate/base";
import type { AppendMessage, Envelope, LogIndex, MemberId } from "@quorate/raft";
import { DelayedMessages, type PeerSender } from "./delayed-messages";

export interface CommitNoticesOptions {
  /** How long a notice waits for an append that replaces it, in milliseconds. */
  readonly delayMs: number;
}

/**
 * Sends fewer commit notices while writes are frequent. A notice is an append without entries, which Raft
 * sends after each commit. Notices and their responses would be half of all messages, although the next
 * append tells a follower of the commit as well. So a notice is delayed if that append is likely to come
 * soon. After a rare write it is sent at once, and serializable reads at followers soon see the write.
 *
 * To Raft, a delayed notice looks like a late or lost message. Two kinds of notices are never delayed:
 * - A notice before a message that may rely on the commit. For example, a leader that leaves the cluster
 *   names its successor.
 * - A notice about an entry that is not a command. A client that has just changed the membership may ask any
 *   member for it.
 */
export class CommitNotices {
  readonly #delayed: DelayedMessages;
  /**
   * For each follower: the last entry that is not a command, and whose commit the follower does not know yet.
   */
  readonly #urgentIndexes = new Map<MemberId, LogIndex>();
  #entriesSentAt: Instant = -Infinity;
  /** The recent average of the time between two appends with entries. */
  #averageGapMs: number;

  constructor(
    private readonly options: CommitNoticesOptions,
    private readonly dependencies: { readonly clock: Clock; readonly peers: PeerSender },
  ) {
    this.#averageGapMs = options.delayMs;
    this.#delayed = new DelayedMessages(options.delayMs, dependencies.clock, dependencies.peers);
  }

  send(envelopes: readonly Envelope[]): void {
    const { clock, peers } = this.dependencies;
    if (envelopes.some(({ message }) => message.kind !== "append" && message.kind !== "heartbeat")) {
      this.#delayed.release();
      return peers.send(envelopes);
    }
    if (envelopes.some(({ message }) => message.kind === "append" && message.entries.length > 0))
      this.#updateAverageGap(clock.now());
    const sent = envelopes.filter((envelope) => {
      const { to, message } = envelope;
      if (message.kind !== "append") return true;
      const canWait = this.#canWait(to, message);
      if (canWait) this.#delayed.delay(envelope);
      else this.#delayed.drop((notice) => notice.to === to);
      return !canWait;
    });
    if (sent.length > 0) peers.send(sent);
  }

  stop(): void {
    this.#delayed.clear();
  }

  #updateAverageGap(now: Instant): void {
    // Notices wait only while the average gap is short. A gap counts only up to a limit, so one long pause
    // ends the waiting, but about a dozen frequent writes bring it back.
    const gapMs = Math.min(now - this.#entriesSentAt, 4 * this.options.delayMs);
    this.#averageGapMs += (gapMs - this.#averageGapMs) / 8;
    this.#entriesSentAt = now;
  }

  #canWait(to: MemberId, { entries, commit }: AppendMessage): boolean {
    const last = entries.findLast(({ type }) => type !== "command");
    if (last !== undefined) this.#urgentIndexes.set(to, last.index);
    if (entries.length > 0) return false;
    if (commit < (this.#urgentIndexes.get(to) ?? Infinity))
      return this.#averageGapMs < this.options.delayMs / 2;
    this.#urgentIndexes.delete(to);
    return false;
  }
}
