import { hexId, type Clock, type Timer } from "@quorate/base";
import type { MemberId } from "../../routing/leader-view";
import type { NodeQueries } from "../../routing/node-queries";
import type { AuditLog } from "./audit-log";

/** How often the gateway polls for expired leases, in milliseconds. */
const INTERVAL_MS = 1000;

/**
 * Records the leases that expired in the audit log. No request ends them, so a gateway must poll a member.
 */
export class LeaseExpiries {
  #timer: Timer | undefined;
  /**
   * The log index up to which expired leases are recorded. All members have the same log, so any of them can
   * be polled next.
   */
  #recordedUpTo = 0;
  #isClosed = false;

  constructor(
    private readonly log: Pick<AuditLog, "record">,
    private readonly queries: Pick<NodeQueries, "expiredLeases">,
    /** Returns the member to poll: the home member, or else the leader. */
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
    if (!this.#isClosed) this.#timer = this.clock.setTimer(INTERVAL_MS, () => this.#poll());
  }

  #poll(): void {
    const memberId = this.member();
    if (memberId === undefined) return this.#scheduleNext();
    this.queries.expiredLeases(memberId, this.#recordedUpTo, INTERVAL_MS, (expired) => {
      if (this.#isClosed) return;
      if (expired !== undefined && this.#recordedUpTo > 0 && expired.forgottenUpTo > this.#recordedUpTo)
        this.log.record({ operation: "LeaseExpired", outcome: "unknown", error: "member-has-forgotten" });
      for (const { id, revision, index } of expired?.leases ?? []) {
        this.log.record({ operation: "LeaseExpired", lease: hexId(id), revision, outcome: "ok" });
        this.#recordedUpTo = index;
      }
      this.#scheduleNext();
    });
  }
}
