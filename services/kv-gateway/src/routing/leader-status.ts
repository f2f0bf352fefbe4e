import type { Clock } from "@quorate/base";
import type { NodeStatus } from "@quorate/wire";
import type { MemberId } from "./leader-view";
import { type NodeQueries, NODE_TIMEOUT_MS } from "./node-queries";

type StatusCallback = (status: NodeStatus | undefined) => void;

/**
 * Gets the leader's status. Right after an election, neither the gateway nor a follower may know the new
 * leader. So all candidate members are queried if needed, and a follower's status is used only if none of
 * them is the leader.
 */
export class LeaderStatus {
  constructor(
    private readonly queries: NodeQueries,
    private readonly clock: Clock,
  ) {}

  /**
   * Passes the leader's status to `done`.
   *
   * @param candidates The most likely leader comes first.
   * @param done Called once, with `undefined` if no candidate responded before `deadline`.
   */
  find(candidates: readonly MemberId[], deadline: number, done: StatusCallback): void {
    const [member, ...remainingCandidates] = candidates;
    const remainingMs = deadline - this.clock.now();
    if (member === undefined || remainingMs <= 0) return done(undefined);
    this.queries.status(member, Math.min(remainingMs, NODE_TIMEOUT_MS), (status) => {
      if (status === undefined) this.find(remainingCandidates, deadline, done);
      else if (isLeader(status)) done(status);
      else this.#queryAll(remainingCandidates, status, deadline, done);
    });
  }

  /**
   * Queries all members in parallel. `done` gets the status of the first member that reports being the
   * leader, or else the status with the highest term.
   */
  #queryAll(
    members: readonly MemberId[],
    followerStatus: NodeStatus,
    deadline: number,
    done: StatusCallback,
  ): void {
    // Use only half of the remaining time. If a member hangs, the caller then still gets `followerStatus`
    // before its deadline.
    const timeoutMs = Math.min(Math.floor((deadline - this.clock.now()) / 2), NODE_TIMEOUT_MS);
    if (members.length === 0 || timeoutMs <= 0) return done(followerStatus);
    let newestStatus = followerStatus;
    let pendingCount = members.length;
    for (const member of members) {
      this.queries.status(member, timeoutMs, (status) => {
        if (pendingCount === 0) return;
        pendingCount -= 1;
        if (status !== undefined && isNewer(status, newestStatus)) newestStatus = status;
        if (isLeader(newestStatus)) pendingCount = 0;
        if (pendingCount === 0) done(newestStatus);
      });
    }
  }
}

function isLeader({ leader, memberId }: NodeStatus): boolean {
  return leader === memberId;
}

/**
 * Whether `status` is more authoritative than `other`. The term is compared first, because a leader of an
 * earlier term may not know that it was deposed.
 */
function isNewer(status: NodeStatus, other: NodeStatus): boolean {
  return status.term > other.term || (status.term === other.term && isLeader(status));
}
