import { hexId, type Clock, type Timer } from "@quorate/base";
import type { MemberId } from "../../routing/leader-view";
import type { NodeQueries } from "../../routing/node-queries";
import type { AuditLog } from "./audit-log";

export interface LeaseExpiriesDependencies {
  readonly log: Pick<AuditLog, "record">;
  readonly queries: Pick<NodeQueries, "expiredLeases">;
  /** Returns the member to ask: the home member, or else the leader. */
  readonly member: () => MemberId | undefined;
  readonly clock: Clock;
}

/** How often the gateway asks for expired leases, in milliseconds. */
const INTERVAL_MS = 1000;

/** Records the leases that expired. No request ends them, so a gateway must ask a member. */
export class LeaseExpiries {
  #timer: Timer | undefined;
  /** The log entry up to which expired leases are recorded. All members have the same log, so any of them can be asked next. */
  #recordedUpTo = 0;
  #isClosed = false;

  constructor(private readonly dependencies: LeaseExpiriesDependencies) {
    this.#wait();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  #wait(): void {
    if (!this.#isClosed) this.#timer = this.dependencies.clock.setTimer(INTERVAL_MS, () => this.#ask());
  }

  #ask(): void {
    const { log, queries, member } = this.dependencies;
    const asked = member();
    if (asked === undefined) return this.#wait();
    queries.expiredLeases(asked, this.#recordedUpTo, INTERVAL_MS, (expired) => {
      if (this.#isClosed) return;
      if (expired !== undefined && this.#recordedUpTo > 0 && expired.forgottenUpTo > this.#recordedUpTo)
        log.record({ operation: "LeaseExpired", outcome: "unknown", error: "member-has-forgotten" });
      for (const { id, revision, index } of expired?.leases ?? []) {
        log.record({ operation: "LeaseExpired", lease: hexId(id), revision, outcome: "ok" });
        this.#recordedUpTo = index;
      }
      this.#wait();
    });
  }
}
