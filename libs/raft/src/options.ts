import { invariant } from "@quorate/base";
import type { MemberId } from "./types";

/**
 * Limits and times of one member. All times are in ticks; the shell (the I/O layer) decides how long a tick
 * is.
 */
export interface RaftOptions {
  readonly memberId: MemberId;
  /**
   * Minimum time without a leader before a member campaigns. Each timeout is random, from n to 2n-1 ticks. At
   * least 2.
   */
  readonly electionTimeoutTicks: number;
  /**
   * For how many ticks this member has certainly heard from no leader when it starts. Default: 0, since it
   * may have heard from a leader just before the start.
   */
  readonly initialLeaderlessTicks?: number;
  /**
   * Interval of a leader's heartbeats. Well below `electionTimeoutTicks`, so that one lost heartbeat causes
   * no election.
   */
  readonly heartbeatTicks: number;
  /** Maximum bytes of entries in one append message. A single larger entry is sent alone. */
  readonly appendBytesMax: number;
  /**
   * Maximum unanswered appends with entries per follower. At the limit, only commit indexes and heartbeats
   * are sent.
   */
  readonly inflightMessagesMax: number;
  /** Maximum bytes of unacknowledged appends per follower. One message may exceed this limit. */
  readonly inflightBytesMax: number;
  /**
   * The initial and minimum congestion window, in bytes, for a learner or a lagging voter. The window grows
   * with the measured speed of the link.
   */
  readonly pacedBytesMin: number;
  /**
   * Maximum bytes of uncommitted entries in a leader's log, including entries of former leaders. Beyond this
   * limit, proposals are refused as "overloaded". The same limit applies to the unapplied entries that are
   * cached in memory.
   */
  readonly uncommittedBytesMax: number;
  /**
   * Bytes of entries kept in memory after they are applied and durable, so that slow followers need no
   * `fetch`.
   */
  readonly cacheBytesMax: number;
  /**
   * Maximum number of reads that wait for a heartbeat round, counting both local and forwarded reads. Beyond
   * this limit, reads fail as "overloaded".
   */
  readonly pendingReadsMax: number;
  /** Maximum bytes of entries in one `apply` effect. A single larger entry is applied alone. */
  readonly applyBytesMax: number;
  /**
   * How many applied entries the log keeps before the position of the slowest reachable member. A member can
   * then catch up after a short outage without a snapshot.
   */
  readonly logKeepEntries: number;
  /**
   * Maximum bytes of the entries that `logKeepEntries` keeps. The limit is four times as high while a
   * snapshot is being sent.
   */
  readonly logKeepBytesMax: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;

export const RAFT_DEFAULTS: Omit<RaftOptions, "memberId" | "initialLeaderlessTicks"> = {
  electionTimeoutTicks: 10,
  heartbeatTicks: 1,
  appendBytesMax: 512 * KIB,
  inflightMessagesMax: 64,
  inflightBytesMax: 8 * MIB,
  pacedBytesMin: 32 * KIB,
  uncommittedBytesMax: 32 * MIB,
  cacheBytesMax: 32 * MIB,
  pendingReadsMax: 10_000,
  applyBytesMax: 1 * MIB,
  logKeepEntries: 5000,
  logKeepBytesMax: 256 * MIB,
};

/** @throws {InvariantError} The options contradict each other. */
export function checkOptions(options: RaftOptions): void {
  invariant(options.memberId !== 0n, "a member id is never 0");
  invariant(options.electionTimeoutTicks >= 2, "an election timeout is at least 2 ticks");
  invariant(options.heartbeatTicks >= 1, "heartbeats are at least a tick apart");
  invariant(
    options.heartbeatTicks < options.electionTimeoutTicks,
    "a leader beats within the election timeout",
  );
  invariant(options.appendBytesMax <= options.inflightBytesMax, "one append fits into the in-flight window");
  for (const name of Object.keys(RAFT_DEFAULTS) as (keyof typeof RAFT_DEFAULTS)[]) {
    invariant(options[name] > 0, "every limit is positive", { name, value: options[name] });
  }
}
