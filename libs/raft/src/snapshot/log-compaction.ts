import { invariant } from "@quorate/base";
import type { RaftMember } from "../member/member";
import type { LogIndex } from "../types";

/** Log entries that other members still need, as the current role knows them. */
export interface LogRetention {
  /** The lowest index after which a reachable member still needs entries. */
  readonly index: LogIndex;
  /**
   * True if a member is being sent a snapshot. Without these entries it would need another one right after
   * it.
   */
  readonly isForSnapshot: boolean;
}

/** The retention of a role that knows nothing about the other members: it keeps no entries for them. */
export const NO_RETENTION: LogRetention = { index: Infinity as LogIndex, isForSnapshot: false };

/** While a snapshot is being sent, the log may grow to this many times its normal limit. */
const SNAPSHOT_BYTES_FACTOR = 4;
/**
 * Entries that a reachable member needs are kept up to this fraction of the state's size. A large snapshot
 * takes minutes, so with a fixed limit the writes of that time would be gone, and the member would need one
 * snapshot after another.
 */
const RETAINED_FRACTION_OF_STATE = 0.5;

/**
 * Decides how much of the log may be removed. All removed entries are applied durably. A number of entries is
 * kept behind the slowest reachable member, so that it needs no snapshot after a short outage. The size of
 * these entries is limited.
 */
export class LogCompaction {
  readonly #member: RaftMember;
  #durablyApplied = 0 as LogIndex;
  #requested = 0 as LogIndex;

  constructor(dependencies: { readonly member: RaftMember }) {
    this.#member = dependencies.member;
  }

  appliedDurably(index: LogIndex, retention: LogRetention, stateBytes: number): void {
    const { log, options, configuration } = this.#member;
    invariant(index >= this.#durablyApplied, "the durably applied index never moves back", {
      index,
      before: this.#durablyApplied,
    });
    this.#durablyApplied = index;
    const limitByEntries = Math.min(index, retention.index) - options.logKeepEntries;
    const bytesMax = options.logKeepBytesMax * (retention.isForSnapshot ? SNAPSHOT_BYTES_FACTOR : 1);
    const limitByPeers = Math.max(
      retention.index,
      log.firstWithin(stateBytes * RETAINED_FRACTION_OF_STATE) - 1,
    );
    const limitByBytes = Math.min(log.firstWithin(bytesMax) - 1, limitByPeers);
    // In repair mode the applied index may be ahead of the log and of its durable part.
    const upTo = Math.min(index, log.commit, log.durable, Math.max(limitByEntries, limitByBytes)) as LogIndex;
    if (upTo <= Math.max(this.#requested, log.compacted.index)) return;
    this.#requested = upTo;
    this.#member.emit({ kind: "compact", upTo, configuration });
  }
}
