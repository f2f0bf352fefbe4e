import { type ActorRef, type Clock, hexId } from "@quorate/base";
import { votersOf } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import type { Alarm, ApplyReport } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import { encodeApplyReport, type IntegrityMessage } from "@quorate/wire";
import { ownProposal, type NodeView, type RaftMessage } from "../messages/raft-messages";
import type { ResponseFailedReport, ApplyFailureReport } from "../messages/applier-messages";

/** How long the leader waits before it repeats a report or a transfer, in milliseconds. */
const RETRY_MS = 1000;

/**
 * Handles an entry that the applier can't apply. This member gets its report into the log, and looks for a
 * member that has applied the entry, to get its state. The leader writes the reports of all members to the
 * log.
 */
export class ApplyFailureHandler {
  #heldEntry: { readonly index: number; readonly report: ApplyReport | undefined } | undefined;
  #voidedRequests = 0;
  /** Reports and transfers that this leader has begun, with the time of the last attempt. */
  readonly #lastAttemptAt = new Map<string, number>();
  /** The voters that have applied the entry, in the order in which this leader will try them. */
  readonly #transferTargets = new Set<MemberId>();
  #isTransferring = false;

  constructor(
    private readonly options: { readonly memberId: MemberId },
    private readonly dependencies: {
      readonly raft: ActorRef<RaftMessage>;

      readonly view: () => NodeView;
      readonly clock: Clock;
      readonly logger: Logger;
    },
  ) {}

  /** The entry at which this member is held. 0: none. */
  get heldIndex(): number {
    return this.#heldEntry?.index ?? 0;
  }

  get voidedRequests(): number {
    return this.#voidedRequests;
  }

  /**
   * Returns the active alarms, with CORRUPT for this member while it is held. A held member can't activate an
   * alarm in the log, so it shows the alarm only in its own status, until it applies entries again.
   */
  alarms(active: readonly Alarm[]): readonly Alarm[] {
    const { memberId } = this.options;
    const isShown = active.some((alarm) => alarm.type === "corrupt" && alarm.memberId === memberId);
    if (this.heldIndex === 0 || isShown) return active;
    return [...active, { type: "corrupt", memberId }];
  }

  /**
   * Sent to the leader with each heartbeat response: the report for the log, and the question whether the
   * leader has applied the entry.
   */
  get integrityReport(): IntegrityMessage {
    if (this.#heldEntry === undefined) return {};
    const { index, report } = this.#heldEntry;
    return { effectsWanted: index, ...(report === undefined ? {} : { applyReport: report }) };
  }

  handleReport(report: ApplyFailureReport | ResponseFailedReport): void {
    const { logger } = this.dependencies;
    switch (report.kind) {
      case "apply-held":
        this.#heldEntry = report;
        return this.tick();
      case "apply-resumed":
        this.#heldEntry = undefined;
        return;
      case "apply-retried":
        return logger.error("applying an entry failed, and worked after all cached state was read again", {
          index: report.index,
          why: report.why,
        });
      case "apply-failed":
        return logger.error(
          "this member can't apply an entry, and waits there: it still votes and stores the log. If another member has " +
            "applied the entry, this one gets its state; if no member can, its failing requests are void",
          { index: report.index, why: report.why, requests: report.requests },
        );
      case "requests-voided":
        this.#voidedRequests += report.count;
        return logger.error("requests that no member could apply are void; their clients were told", {
          index: report.index,
          requests: report.count,
        });
      case "answer-failed":
        return logger.error("an answer could not be made", { what: report.what, why: report.why });
    }
  }

  stateReplaced(): void {
    this.#heldEntry = undefined;
  }

  receiveReport(from: MemberId, { applyReport, effects }: IntegrityMessage): void {
    if (applyReport !== undefined && this.#isLeader) this.#proposeReport(applyReport);
    if (effects !== undefined && this.#heldEntry !== undefined && effects.index >= this.#heldEntry.index)
      this.#appliedElsewhere(from);
  }

  tick(): void {
    if (!this.#isLeader || this.#heldEntry === undefined) this.#transferTargets.clear();
    if (!this.#isLeader) this.#lastAttemptAt.clear();
    else if (this.#heldEntry?.report !== undefined) this.#proposeReport(this.#heldEntry.report);
  }

  get #isLeader(): boolean {
    return this.dependencies.view().raft.role === "leader";
  }

  /**
   * Another member has applied the entry, so its requests must not be voided. This member can take over the
   * state of the other one.
   */
  #appliedElsewhere(member: MemberId): void {
    const { raft, view } = this.dependencies;
    const { leader, configuration } = view().raft;
    // Until its report is in the log, this member doesn't know whether the entry is decided already.
    if (this.#heldEntry?.report?.memberId === this.options.memberId) return;
    if (!this.#isLeader) {
      if (member === leader) raft.tell({ kind: "snapshot-wanted" });
      return;
    }
    if (!votersOf(configuration).includes(member)) return;
    this.#transferTargets.add(member);
    this.#transferToNext();
  }

  /**
   * The voters take turns, because an entry that this leader can't apply yet may have removed some of them.
   * Those don't campaign.
   */
  #transferToNext(): void {
    const { raft, logger } = this.dependencies;
    const [to] = this.#transferTargets;
    if (to === undefined || this.#isTransferring || !this.#isDue(`transfer to ${to}`)) return;
    this.#isTransferring = true;
    logger.warn("transferring the leadership to a member that has applied the entry", { to: hexId(to) });
    const settled = (): void => {
      this.#isTransferring = false;
      this.#transferTargets.delete(to); // its next heartbeat response puts it at the end
    };
    raft.tell({ kind: "hand-over", to, settled });
  }

  #proposeReport(report: ApplyReport): void {
    const { memberId, index, attempt } = report;
    const { raft, view } = this.dependencies;
    if (!this.#isDue(`report ${memberId} ${index} ${attempt}`)) return;
    const bytes = encodeApplyReport(report);
    const proposal = ownProposal(view().raft.term, [{ kind: "apply-report", bytes }], () => undefined);
    raft.tell({ ...proposal, passesBacklog: true });
  }

  #isDue(action: string): boolean {
    const now = this.dependencies.clock.now();
    if (now - (this.#lastAttemptAt.get(action) ?? -Infinity) < RETRY_MS) return false;
    this.#lastAttemptAt.set(action, now);
    return true;
  }
}
