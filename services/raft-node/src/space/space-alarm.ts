import type { ActorRef } from "@quorate/base";
import { encodeAlarmRequest } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import type { AlarmRequest, StoreCondition } from "@quorate/state-machine";
import { decodeNodeResponse, encodeCommandBatch, encodeQuotaCommand } from "@quorate/wire";
import { ownProposal, type LeadershipChange, type RaftMessage } from "../messages/raft-messages";
import { costOfBatch, costOfBatchMax } from "./quota-cost";
import { QuotaMargin, type ProposedEntry } from "./quota-margin";

/**
 * How an alarm ends. "auto": once its cause is gone. "manual" works like etcd: the alarm stays until an
 * operator deactivates it.
 */
export type AlarmClearing = "auto" | "manual";

export interface QuotaOptions {
  /** Limit for the keys and values of all rows, including history and events. Infinity: no quota. */
  readonly quotaBytes: number;
  readonly alarmClearing: AlarmClearing;
}

export interface SpaceAlarmOptions extends QuotaOptions {
  readonly memberId: MemberId;
}

/** An alarm entry that was proposed, and is not applied yet. */
interface AlarmProposal {
  readonly action: AlarmRequest["action"];
}

/**
 * The NOSPACE alarm is cleared when the store's size falls below this fraction of the quota. The gap keeps
 * the next write from raising the alarm again.
 */
const CLEAR_BELOW_FRACTION = 0.9;
/**
 * The workers of job queues may fill the store up to this multiple of the quota. Beyond that, they too must
 * wait for a compaction.
 */
const QUEUE_WORKER_QUOTA_FACTOR = 1.25;

/**
 * Enforces the storage quota on the leader. It refuses no proposal itself, because one proposal holds the
 * requests of many clients. Instead it puts an entry that activates NOSPACE before a proposal that would
 * reach the quota. While that alarm is active, every member refuses, at apply time, the requests that need
 * space. So a refusal is definite, and all members follow the same rule.
 *
 * Proposals that are already in flight are still applied, so the store may exceed the quota by up to the
 * limit for uncommitted entries. The workers of job queues may exceed it further: see {@link QuotaMargin}.
 */
export class SpaceAlarm {
  /** Lets the workers of job queues write beyond the quota while NOSPACE is active. */
  readonly margin: QuotaMargin;
  /** Set while this member is the leader. */
  #leadership: { readonly term: Term; readonly established: boolean } | undefined;
  /** The store's latest size and alarms. */
  #condition: StoreCondition;
  /** The alarm change that this leader has proposed last, until its outcome is known. */
  #pendingAlarmProposal: AlarmProposal | undefined;
  /** Set to the current term while a proposal to count the keys under a prefix quota is in flight. */
  #termOfPendingKeyCount: Term | undefined;

  constructor(
    private readonly options: SpaceAlarmOptions,
    private readonly dependencies: {
      readonly raft: ActorRef<RaftMessage>;
      /** The store's size and alarms at start-up. */
      readonly condition: StoreCondition;
    },
  ) {
    this.#condition = dependencies.condition;
    const { quotaBytes } = options;
    this.margin = new QuotaMargin({
      min: CLEAR_BELOW_FRACTION * quotaBytes,
      max: QUEUE_WORKER_QUOTA_FACTOR * quotaBytes,
    });
  }

  /**
   * Called periodically. Proposes the next key count or the clearing of the alarm again, in case Raft refused
   * the last attempt.
   */
  tick(): void {
    this.#proposeKeyCountStep();
    this.#clearIfBelowQuota();
  }

  leadershipChanged({ role, term, established }: LeadershipChange): void {
    if (role !== "leader" || term !== this.#leadership?.term) this.#pendingAlarmProposal = undefined;
    this.#leadership = role === "leader" ? { term, established } : undefined;
  }

  /** Called when applied entries or a compaction have changed the store. */
  conditionChanged(condition: StoreCondition): void {
    this.#condition = condition;
    this.#proposeKeyCountStep();
    this.#clearIfBelowQuota();
  }

  /**
   * Returns an entry that activates NOSPACE if the proposal `data` would reach the quota. That entry must
   * come directly before the proposal in the log.
   */
  entryBefore(data: Uint8Array, term: Term): ProposedEntry | undefined {
    if (term !== this.#leadership?.term || !this.#reachesQuota(data)) return undefined;
    const isAlarmActive =
      this.#pendingAlarmProposal === undefined
        ? this.#spaceAlarms.length > 0
        : this.#pendingAlarmProposal.action === "activate";
    if (isAlarmActive) return undefined;
    const { memberId } = this.options;
    return this.#createAlarmEntry("activate", [{ action: "activate", type: "no-space", memberId }]);
  }

  #reachesQuota(data: Uint8Array): boolean {
    const freeBytes = this.options.quotaBytes - this.#condition.storedBytes;
    // Even in the worst case the proposal fits, so don't decode it to find its exact size.
    if (costOfBatchMax(data) < freeBytes) return false;
    const neededBytes = costOfBatch(data);
    return neededBytes > 0 && neededBytes >= freeBytes;
  }

  get #spaceAlarms(): StoreCondition["alarms"] {
    return this.#condition.alarms.filter(({ type }) => type === "no-space");
  }

  /**
   * When a large prefix gets a quota, its keys are counted in steps. This method proposes the next step. The
   * steps go through the log, so all members have the same count at each entry. Only one step is in flight at
   * a time, so that client writes are not held up.
   */
  #proposeKeyCountStep(): void {
    if (this.#condition.isCountingQuotas !== true || this.#leadership?.established !== true) return;
    const { term } = this.#leadership;
    if (term === this.#termOfPendingKeyCount) return;
    this.#termOfPendingKeyCount = term;
    const respond = (bytes: Uint8Array): void => {
      if (this.#termOfPendingKeyCount === term) this.#termOfPendingKeyCount = undefined;
      if (decodeNodeResponse(bytes).kind !== "refused") this.#proposeKeyCountStep();
    };
    const bytes = encodeQuotaCommand({ action: "count" });
    this.dependencies.raft.tell(ownProposal(term, [{ kind: "quota", bytes }], respond));
  }

  /** Clears the alarm once there is space again, whichever member raised it. */
  #clearIfBelowQuota(): void {
    const { quotaBytes, alarmClearing } = this.options;
    if (alarmClearing === "manual" || this.#leadership?.established !== true) return;
    if (
      this.#pendingAlarmProposal !== undefined ||
      this.#condition.storedBytes >= CLEAR_BELOW_FRACTION * quotaBytes
    )
      return;
    const alarms = this.#spaceAlarms;
    if (alarms.length === 0) return;
    const requests = alarms.map((alarm): AlarmRequest => ({ action: "deactivate", ...alarm }));
    const { term } = this.#leadership;
    const entry = this.#createAlarmEntry("deactivate", requests);
    this.dependencies.raft.tell({ kind: "propose", expectedTerm: term, ...entry });
  }

  #createAlarmEntry(action: AlarmRequest["action"], requests: readonly AlarmRequest[]): ProposedEntry {
    const proposal: AlarmProposal = { action };
    this.#pendingAlarmProposal = proposal;
    const respond = (): void => {
      if (this.#pendingAlarmProposal === proposal) this.#pendingAlarmProposal = undefined;
    };
    const data = encodeCommandBatch(
      requests.map((request) => ({ kind: "alarm", bytes: encodeAlarmRequest(request) })),
    );
    return { data, requester: { respond, span: undefined } };
  }
}
