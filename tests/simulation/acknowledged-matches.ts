import type { LogIndex, MemberId, Term } from "@quorate/raft";
import { decodePeerEnvelope } from "@quorate/wire";
import { HistoryViolation } from "../consistency/checkers/violation";

/** The last acknowledgement of a process to a leader. */
interface Acknowledgement {
  readonly incarnation: number;
  readonly term: Term;
  /** The member has acknowledged everything up to here. */
  readonly match: LogIndex;
  readonly at: number;
  /** The match index before `at`, because a received message isn't handled at once. */
  readonly before: LogIndex;
}

const NOTHING = 0 as LogIndex;
const NO_TERM = 0 as Term;

/**
 * Tracks the match index that each member has acknowledged to a leader. A leader must not forget it unless
 * the member restarts.
 */
export class AcknowledgedMatches {
  /** By cluster, leader and member. */
  readonly #acknowledgements = new Map<string, Acknowledgement>();

  constructor(private readonly now: () => number) {}

  /** The index up to which `member` has acknowledged its log to `leader` in `term`. */
  match(clusterId: bigint, leader: MemberId, member: MemberId, term: Term): LogIndex {
    const last = this.#acknowledgements.get(keyOf(clusterId, leader, member));
    return last?.term === term ? last.match : NOTHING;
  }

  /**
   * Records the acknowledgements in a message that is delivered to its receiver.
   *
   * @param removed Removed members, whose acknowledgements the receiver may ignore. Their restart counts all
   *   the same.
   * @param restarted Called before the acknowledgements of a restarted sender are forgotten. Its log may have
   *   lost these entries.
   */
  onReceive(payload: Uint8Array, removed: readonly MemberId[], restarted: () => void): void {
    const { clusterId, from, to, incarnation, messages } = decodePeerEnvelope(payload);
    const key = keyOf(clusterId, to, from);
    const at = this.now();
    if (incarnation > (this.#acknowledgements.get(key)?.incarnation ?? 0)) {
      restarted();
      this.#acknowledgements.set(key, { incarnation, term: NO_TERM, match: NOTHING, at, before: NOTHING });
    }
    if (removed.includes(from)) return;
    for (const message of messages)
      if (message.kind === "append-response" && message.outcome.kind === "accepted")
        this.#accepted(key, { incarnation, term: message.term, match: message.outcome.match, at });
  }

  /**
   * Checks a message that the member `name` publishes.
   *
   * @throws {HistoryViolation} It sends entries that the receiver has already acknowledged.
   */
  onPublish(name: string, payload: Uint8Array): void {
    const { clusterId, from, to, messages } = decodePeerEnvelope(payload);
    const last = this.#acknowledgements.get(keyOf(clusterId, from, to));
    if (last === undefined) return;
    const match = last.at < this.now() ? last.match : last.before;
    for (const message of messages) {
      if (message.kind !== "append" || message.term !== last.term) continue;
      const first = message.entries[0]?.index ?? Infinity;
      if (first <= match)
        throw new HistoryViolation(
          `${name} sends entry ${first} to a member that has acknowledged everything up to ${match}`,
        );
    }
  }

  #accepted(key: string, { incarnation, term, match, at }: Omit<Acknowledgement, "before">): void {
    const last = this.#acknowledgements.get(key)!;
    if (incarnation < last.incarnation || term < last.term) return;
    const previous = last.term === term ? last : { match: NOTHING, at, before: NOTHING };
    this.#acknowledgements.set(key, {
      incarnation,
      term,
      match: Math.max(previous.match, match) as LogIndex,
      at,
      before: previous.at < at ? previous.match : previous.before,
    });
  }
}

function keyOf(clusterId: bigint, leader: MemberId, member: MemberId): string {
  return `${clusterId} ${leader} ${member}`;
}
