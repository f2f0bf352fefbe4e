import type { Clock, Instant } from "@quorate/base";
import type { AppendMessage, Envelope, LogIndex, MemberId } from "@quorate/raft";
import { DelayedMessages, type PeerSender } from "./delayed-messages";

export interface CommitNoticesOptions {
  /**
   * How long a commit notice (an append without entries) is delayed, in milliseconds. An append with entries
   * may replace the notice meanwhile.
   */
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
  readonly #delayedNotices: DelayedMessages;
  /**
   * For each follower, the index of the last configuration entry or empty entry that was sent to it. Commit
   * notices are usually delayed, but the follower learns of that entry's commit at once.
   */
  readonly #urgentIndexes = new Map<MemberId, LogIndex>();
  #entriesLastSentAt: Instant = -Infinity;
  /** The recent average of the time between two appends with entries. */
  #averageGapMs: number;

  constructor(
    private readonly options: CommitNoticesOptions,
    private readonly dependencies: { readonly clock: Clock; readonly peers: PeerSender },
  ) {
    this.#averageGapMs = options.delayMs;
    this.#delayedNotices = new DelayedMessages(options.delayMs, dependencies.clock, dependencies.peers);
  }

  send(envelopes: readonly Envelope[]): void {
    const { clock, peers } = this.dependencies;
    if (envelopes.some(({ message }) => message.kind !== "append" && message.kind !== "heartbeat")) {
      this.#delayedNotices.sendDue();
      return peers.send(envelopes);
    }
    if (envelopes.some(({ message }) => message.kind === "append" && message.entries.length > 0))
      this.#updateAverageGap(clock.now());
    const envelopesToSend = envelopes.filter((envelope) => {
      const { to, message } = envelope;
      if (message.kind !== "append") return true;
      const canWait = this.#canDelay(to, message);
      if (canWait) this.#delayedNotices.delay(envelope);
      else this.#delayedNotices.drop((notice) => notice.to === to);
      return !canWait;
    });
    if (envelopesToSend.length > 0) peers.send(envelopesToSend);
  }

  stop(): void {
    this.#delayedNotices.clear();
  }

  #updateAverageGap(now: Instant): void {
    // Commit notices are delayed only while the average gap between writes is short. One long pause raises
    // the average enough to end the delaying. Each gap is capped, so that about a dozen frequent writes lower
    // the average again.
    const gapMs = Math.min(now - this.#entriesLastSentAt, 4 * this.options.delayMs);
    this.#averageGapMs += (gapMs - this.#averageGapMs) / 8;
    this.#entriesLastSentAt = now;
  }

  #canDelay(to: MemberId, { entries, commit }: AppendMessage): boolean {
    const lastNonCommand = entries.findLast(({ type }) => type !== "command");
    if (lastNonCommand !== undefined) this.#urgentIndexes.set(to, lastNonCommand.index);
    if (entries.length > 0) return false;
    if (commit < (this.#urgentIndexes.get(to) ?? Infinity))
      return this.#averageGapMs < this.options.delayMs / 2;
    this.#urgentIndexes.delete(to);
    return false;
  }
}
