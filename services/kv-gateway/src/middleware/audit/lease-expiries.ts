import { hexId, type Clock, type Timer } from "@quorate/base";
import type { MemberId } from "../../routing/leader-view";
import type { NodeQueries } from "../../routing/node-queries";
import type { AuditLog } from "./audit-log";

/** How often the gateway asks for expired leases, in milliseconds. */
const INTERVAL_MS = 1000;

/** Records the leases that expired. No request ends them, so a gateway must ask a member. */
export class LeaseExpiries {
  #timer: Timer | undefined;
  /** The log entry up to which expired leases are recorded. All members have the same log, so any of them can be asked next. */
  #recordedUpTo = 0;
  #isClosed = false;

  constructor(
    private readonly log: Pick<AuditLog, "record">,
    private readonly queries: Pick<NodeQueries, "expiredLeases">,
    /** Returns the member to ask: the home member, or else the leader. */
    private readonly member: () => MemberId | undefined,
    private readonly clock: Clock,
  ) {
    this.#wait();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #wait(): void {
    if (!this.#isClosed) this.#timer = this.clock.setTimer(INTERVAL_MS, () => this.#ask());
  }

  #ask(): void {
    const asked = this.member();
    if (asked === undefined) return this.#wait();
    this.queries.expiredLeases(asked, this.#recordedUpTo, INTERVAL_MS, (expired) => {
      if (this.#isClosed) return;
      if (expired !== undefined && this.#recordedUpTo > 0 && expired.forgottenUpTo > this.#recordedUpTo)
        this.log.record({ operation: "LeaseExpired", outcome: "unknown", error: "member-has-forgotten" });
      for (const { id, revision, index } of expired?.leases ?? []) {
        this.log.record({ operation: "LeaseExpired", lease: hexId(id), revision, outcome: "ok" });
        this.#recordedUpTo = index;
      }
      this.#wait();
    });
  }
}
