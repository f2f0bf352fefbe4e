import { type ActorRef, type Clock, hexId } from "@quorate/base";
import { votersOf } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import type { Alarm, ApplyReport } from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import { encodeApplyReport, type IntegrityMessage } from "@quorate/wire";
import { ownProposal, type NodeView, type RaftMessage } from "../messages/raft-messages";
import type { ResponseFailedReport, ApplyFailureReport } from "../messages/applier-messages";

/**
 * How long the leader waits before it proposes a failure report or tries a leadership transfer again, in
 * milliseconds.
 */
const RETRY_MS = 1000;

/**
 * Handles a log entry that this member's applier can't apply. The member sends a failure report to the
 * leader, which appends the reports of all members to the Raft log. The member also looks for a peer that has
 * applied the entry, in order to fetch a snapshot from that peer.
 */
export class ApplyFailureHandler {
  /**
   * The entry that this member can't apply, and the failure report that still has to be appended to the log.
   */
  #blockingEntry: { readonly index: number; readonly report: ApplyReport | undefined } | undefined;
  /** The number of requests that were skipped because no member could apply them. */
  #voidedRequestCount = 0;
  /**
   * When this leader last tried each action. An action is the proposal of a failure report, or a leadership
   * transfer to a certain member.
   */
  readonly #lastAttemptAt = new Map<string, number>();
  /**
   * The voters that have applied the failing entry, in the order in which this leader will try to transfer
   * the leadership to them.
   */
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

  /** The index of the entry at which this member is stopped because it can't apply it, or 0. */
  get heldIndex(): number {
    return this.#blockingEntry?.index ?? 0;
  }

  /** The number of requests that were skipped because no member could apply them. */
  get voidedRequests(): number {
    return this.#voidedRequestCount;
  }

  /**
   * Returns the active alarms, plus a CORRUPT alarm for this member while it is stopped at an entry that it
   * can't apply. Such a member can't activate an alarm through the log. So the alarm appears only in its own
   * status, until it applies entries again.
   */
  alarms(activeAlarms: readonly Alarm[]): readonly Alarm[] {
    const { memberId } = this.options;
    const hasOwnCorruptAlarm = activeAlarms.some(
      (alarm) => alarm.type === "corrupt" && alarm.memberId === memberId,
    );
    if (this.heldIndex === 0 || hasOwnCorruptAlarm) return activeAlarms;
    return [...activeAlarms, { type: "corrupt", memberId }];
  }

  /**
   * The fields that this member adds to each heartbeat response while it is blocked at an entry that it can't
   * apply. They hold its failure report for the log, and a request for the leader's effect hash at that
   * entry. The leader's reply shows whether the leader has applied the entry.
   */
  get integrityReport(): IntegrityMessage {
    if (this.#blockingEntry === undefined) return {};
    const { index, report } = this.#blockingEntry;
    return { effectsWanted: index, ...(report === undefined ? {} : { applyReport: report }) };
  }

  handleReport(report: ApplyFailureReport | ResponseFailedReport): void {
    const { logger } = this.dependencies;
    switch (report.kind) {
      case "apply-held":
        this.#blockingEntry = report;
        return this.tick();
      case "apply-resumed":
        this.#blockingEntry = undefined;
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
        this.#voidedRequestCount += report.count;
        return logger.error("requests that no member could apply are void; their clients were told", {
          index: report.index,
          requests: report.count,
        });
      case "answer-failed":
        return logger.error("an answer could not be made", { what: report.what, why: report.why });
    }
  }

  stateReplaced(): void {
    this.#blockingEntry = undefined;
  }

  receiveReport(from: MemberId, { applyReport, effects }: IntegrityMessage): void {
    if (applyReport !== undefined && this.#isLeader) this.#proposeReport(applyReport);
    if (
      effects !== undefined &&
      this.#blockingEntry !== undefined &&
      effects.index >= this.#blockingEntry.index
    )
      this.#onEntryAppliedElsewhere(from);
  }

  tick(): void {
    if (!this.#isLeader || this.#blockingEntry === undefined) this.#transferTargets.clear();
    if (!this.#isLeader) this.#lastAttemptAt.clear();
    else if (this.#blockingEntry?.report !== undefined) this.#proposeReport(this.#blockingEntry.report);
  }

  get #isLeader(): boolean {
    return this.dependencies.view().raft.role === "leader";
  }

  /**
   * Called when another member has applied the entry that fails here. The entry's requests must then not be
   * skipped, and this member can fetch a snapshot of the other member's state.
   */
  #onEntryAppliedElsewhere(member: MemberId): void {
    const { raft, view } = this.dependencies;
    const { leader, configuration } = view().raft;
    // Until its own failure report is in the log, this member doesn't know whether the members have already
    // decided to skip the entry's requests.
    if (this.#blockingEntry?.report?.memberId === this.options.memberId) return;
    if (!this.#isLeader) {
      if (member === leader) raft.tell({ kind: "snapshot-wanted" });
      return;
    }
    if (!votersOf(configuration).includes(member)) return;
    this.#transferTargets.add(member);
    this.#transferToNextTarget();
  }

  /**
   * Tries to transfer the leadership to the next voter that has applied the failing entry. The voters are
   * tried round-robin, because a transfer can fail: an entry that this leader hasn't applied yet may have
   * removed the target, and a removed voter doesn't campaign.
   */
  #transferToNextTarget(): void {
    const { raft, logger } = this.dependencies;
    const [target] = this.#transferTargets;
    if (target === undefined || this.#isTransferring || !this.#recordAttemptIfDue(`transfer to ${target}`))
      return;
    this.#isTransferring = true;
    logger.warn("transferring the leadership to a member that has applied the entry", { to: hexId(target) });
    const onTransferEnded = (): void => {
      this.#isTransferring = false;
      this.#transferTargets.delete(target); // its next heartbeat response adds the target again, at the end
    };
    raft.tell({ kind: "hand-over", to: target, settled: onTransferEnded });
  }

  #proposeReport(report: ApplyReport): void {
    const { memberId, index, attempt } = report;
    const { raft, view } = this.dependencies;
    if (!this.#recordAttemptIfDue(`report ${memberId} ${index} ${attempt}`)) return;
    const bytes = encodeApplyReport(report);
    const proposal = ownProposal(view().raft.term, [{ kind: "apply-report", bytes }], () => undefined);
    raft.tell({ ...proposal, bypassesBacklogLimit: true });
  }

  #recordAttemptIfDue(action: string): boolean {
    const now = this.dependencies.clock.now();
    if (now - (this.#lastAttemptAt.get(action) ?? -Infinity) < RETRY_MS) return false;
    this.#lastAttemptAt.set(action, now);
    return true;
  }
}
