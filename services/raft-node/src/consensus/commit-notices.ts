import type { Clock, Timer } from "@quorate/base";
import type { AppendMessage, Envelope, LogIndex, MemberId } from "@quorate/raft";

export interface CommitNoticesOptions {
  /** How long an append without entries waits for an append that replaces it, in milliseconds. */
  readonly holdMs: number;
}

interface Held {
  readonly envelope: Envelope;
  readonly since: number;
}

/**
 * Delays appends without entries. Raft sends one after each commit to tell its followers, unless there are entries to
 * send. If a client makes one write after the other, these are half of all messages, and on a small machine they slow
 * down the write that the client waits for. The next append to the same follower tells it of the commit as well.
 *
 * To Raft a delayed append looks like a late or lost message. Other kinds of messages may rely on a known commit: a
 * leader that leaves the cluster names its successor, for example. So held appends are sent before them. An append that
 * commits something other than commands is not held, because a client that has just changed the membership may ask any
 * member for it.
 */
export class CommitNotices {
  readonly #held = new Map<MemberId, Held>();
  /** For each follower: the last entry that is not a command, and whose commit the follower does not know yet. */
  readonly #urgent = new Map<MemberId, LogIndex>();
  #timer: Timer | undefined;

  constructor(
    private readonly options: CommitNoticesOptions,
    private readonly dependencies: {
      readonly clock: Clock;
      readonly peers: { send(envelopes: readonly Envelope[]): void };
    },
  ) {}

  send(envelopes: readonly Envelope[]): void {
    const { clock, peers } = this.dependencies;
    if (envelopes.some(({ message }) => message.kind !== "append" && message.kind !== "heartbeat")) {
      this.#release(Infinity);
      return peers.send(envelopes);
    }
    const since = clock.now();
    const now: Envelope[] = [];
    for (const envelope of envelopes) {
      const { to, message } = envelope;
      if (message.kind === "append") this.#held.delete(to);
      if (message.kind === "append" && this.#canWait(to, message)) this.#held.set(to, { envelope, since });
      else now.push(envelope);
    }
    if (now.length > 0) peers.send(now);
    if (this.#held.size > 0) this.#timer ??= clock.setTimer(this.options.holdMs, this.#expired);
  }

  stop(): void {
    this.#timer?.cancel();
    this.#held.clear();
  }

  #canWait(to: MemberId, { entries, commit }: AppendMessage): boolean {
    const last = entries.findLast(({ type }) => type !== "command");
    if (last !== undefined) this.#urgent.set(to, last.index);
    if (entries.length > 0) return false;
    const urgent = this.#urgent.get(to);
    if (urgent === undefined || commit < urgent) return true;
    this.#urgent.delete(to);
    return false;
  }

  /** The first held append starts the timer, so a later one may have time left. */
  readonly #expired = (): void => {
    const { clock } = this.dependencies;
    const { holdMs } = this.options;
    const now = clock.now();
    this.#release(now - holdMs);
    const [next] = [...this.#held.values()].sort((a, b) => a.since - b.since);
    this.#timer = next && clock.setTimer(Math.max(1, next.since + holdMs - now), this.#expired);
  };

  /** Sends the appends that have been held since `until` or longer. */
  #release(until: number): void {
    const due = [...this.#held.values()].filter(({ since }) => since <= until);
    for (const { envelope } of due) this.#held.delete(envelope.to);
    if (due.length > 0) this.dependencies.peers.send(due.map(({ envelope }) => envelope));
  }
}
