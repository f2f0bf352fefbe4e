import { hexId, type Clock, type Timer } from "@quorate/base";
import type { MemberId } from "../../routing/leader-view";
import type { NodeQueries } from "../../routing/node-queries";
import type { AuditLog } from "./audit-log";

/** How often the gateway polls for expired leases, in milliseconds. */
const POLL_INTERVAL_MS = 1000;

/**
 * Writes an audit entry for each lease that expires. An expiry doesn't pass through a gateway as a request,
 * so the gateway polls a member for expired leases.
 */
export class LeaseExpiries {
  #timer: Timer | undefined;
  /**
   * The Raft log index up to which lease expiries have been recorded. All members have the same log, so the
   * next poll can go to any member.
   */
  #lastRecordedIndex = 0;
  #isClosed = false;

  constructor(
    private readonly log: Pick<AuditLog, "record">,
    private readonly queries: Pick<NodeQueries, "expiredLeases">,
    /**
     * Returns the member to poll: the gateway's home member (the member whose id it reports), or else the
     * leader.
     */
    private readonly member: () => MemberId | undefined,
    private readonly clock: Clock,
  ) {
    this.#scheduleNext();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #scheduleNext(): void {
    if (!this.#isClosed) this.#timer = this.clock.setTimer(POLL_INTERVAL_MS, () => this.#poll());
  }

  #poll(): void {
    const memberId = this.member();
    if (memberId === undefined) return this.#scheduleNext();
    this.queries.expiredLeases(memberId, this.#lastRecordedIndex, POLL_INTERVAL_MS, (expired) => {
      if (this.#isClosed) return;
      if (
        expired !== undefined &&
        this.#lastRecordedIndex > 0 &&
        expired.forgottenUpTo > this.#lastRecordedIndex
      )
        this.log.record({ operation: "LeaseExpired", outcome: "unknown", error: "member-has-forgotten" });
      for (const { id, revision, index } of expired?.leases ?? []) {
        this.log.record({ operation: "LeaseExpired", lease: hexId(id), revision, outcome: "ok" });
        this.#lastRecordedIndex = index;
      }
      this.#scheduleNext();
    });
  }
}
