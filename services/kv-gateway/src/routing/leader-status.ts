import type { Clock } from "@quorate/base";
import type { NodeStatus } from "@quorate/wire";
import type { MemberId } from "./leader-view";
import { type NodeQueries, NODE_TIMEOUT_MS } from "./node-queries";

type StatusCallback = (status: NodeStatus | undefined) => void;

/**
 * Finds the status of the leader. Right after an election the gateway may not know the new leader, and a
 * follower may not know it either. So a follower's status is only used if no candidate leads.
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
    const [member, ...others] = candidates;
    const remainingMs = deadline - this.clock.now();
    if (member === undefined || remainingMs <= 0) return done(undefined);
    this.queries.status(member, Math.min(remainingMs, NODE_TIMEOUT_MS), (status) => {
      if (status === undefined) this.find(others, deadline, done);
      else if (leads(status)) done(status);
      else this.#queryAll(others, status, deadline, done);
    });
  }

  /**
   * Queries all members, and passes on the status of the first one that leads, or else the one with the
   * highest term.
   */
  #queryAll(
    members: readonly MemberId[],
    knownStatus: NodeStatus,
    deadline: number,
    done: StatusCallback,
  ): void {
    // Half of the time, so that the caller still gets the known status if a member hangs.
    const timeoutMs = Math.min(Math.floor((deadline - this.clock.now()) / 2), NODE_TIMEOUT_MS);
    if (members.length === 0 || timeoutMs <= 0) return done(knownStatus);
    let newest = knownStatus;
    let pendingCount = members.length;
    for (const member of members) {
      this.queries.status(member, timeoutMs, (status) => {
        if (pendingCount === 0) return;
        pendingCount -= 1;
        if (status !== undefined && isNewer(status, newest)) newest = status;
        if (leads(newest)) pendingCount = 0;
        if (pendingCount === 0) done(newest);
      });
    }
  }
}

function leads({ leader, memberId }: NodeStatus): boolean {
  return leader === memberId;
}

/** The term counts first, because a leader of an earlier term may not know that it was replaced. */
function isNewer(status: NodeStatus, other: NodeStatus): boolean {
  return status.term > other.term || (status.term === other.term && leads(status));
}
