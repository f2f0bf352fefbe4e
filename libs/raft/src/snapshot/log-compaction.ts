import { invariant } from "@quorate/base";
import type { RaftMember } from "../member/member";
import type { LogIndex } from "../types";

/** Log entries that other members still need, as the current role knows them. */
export interface LogRetention {
  /** Reachable members may still need the entries after this index. */
  readonly index: LogIndex;
  /**
   * True if a member is being sent a snapshot. If the entries after that snapshot were compacted, the member
   * would at once need another snapshot.
   */
  readonly isForSnapshot: boolean;
}

/** The retention of a role that knows nothing about the other members: it keeps no entries for them. */
export const NO_RETENTION: LogRetention = { index: Infinity as LogIndex, isForSnapshot: false };

/** While a snapshot is being sent, the log may grow to this many times its normal limit. */
const SNAPSHOT_BYTES_FACTOR = 4;
/**
 * The log keeps the entries that a reachable member needs, up to a total size of this fraction of the state's
 * size. The limit grows with the state, because sending a large snapshot takes minutes. With a fixed limit,
 * the entries written meanwhile would be compacted, and the member would need one snapshot after another.
 */
const RETAINED_FRACTION_OF_STATE = 0.5;

/**
 * Decides how far the log may be compacted. Only durably applied entries are removed. Some entries before the
 * match index of the slowest reachable member are kept too, so that a short outage needs no snapshot. The
 * total size of the kept entries is limited.
 */
export class LogCompaction {
  readonly #member: RaftMember;
  #durablyAppliedIndex = 0 as LogIndex;
  #compactionRequestedUpTo = 0 as LogIndex;

  constructor(dependencies: { readonly member: RaftMember }) {
    this.#member = dependencies.member;
  }

  appliedDurably(index: LogIndex, retention: LogRetention, stateBytes: number): void {
    const { log, options, configuration } = this.#member;
    invariant(index >= this.#durablyAppliedIndex, "the durably applied index never moves back", {
      index,
      before: this.#durablyAppliedIndex,
    });
    this.#durablyAppliedIndex = index;
    const compactUpToByEntryCount = Math.min(index, retention.index) - options.logKeepEntries;
    const bytesMax = options.logKeepBytesMax * (retention.isForSnapshot ? SNAPSHOT_BYTES_FACTOR : 1);
    const compactUpToByPeerNeeds = Math.max(
      retention.index,
      log.firstWithin(stateBytes * RETAINED_FRACTION_OF_STATE) - 1,
    );
    const compactUpToByBytes = Math.min(log.firstWithin(bytesMax) - 1, compactUpToByPeerNeeds);
    // In repair mode the applied index may be ahead of the log and of its durable part.
    const upTo = Math.min(
      index,
      log.commit,
      log.durable,
      Math.max(compactUpToByEntryCount, compactUpToByBytes),
    ) as LogIndex;
    if (upTo <= Math.max(this.#compactionRequestedUpTo, log.compacted.index)) return;
    this.#compactionRequestedUpTo = upTo;
    this.#member.emit({ kind: "compact", upTo, configuration });
  }
}
