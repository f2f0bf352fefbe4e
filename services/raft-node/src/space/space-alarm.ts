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
 * The alarm is cleared below this fraction of the quota. With a fraction of 1, the next write would raise it
 * again.
 */
const CLEAR_BELOW_FRACTION = 0.9;
/**
 * The workers of queues may fill the store up to this multiple of the quota. Then they wait for a compaction.
 */
const MARGIN_FACTOR = 1.25;

/**
 * The space quota, on the leader. It refuses nothing itself, because one proposal holds the requests of many
 * clients. Before a proposal that would reach the quota, it proposes an entry that activates NOSPACE. While
 * the alarm is active, every member refuses the requests that take space when it applies them. So a refusal
 * is definite, and all members follow one rule.
 *
 * Proposals that are already on their way are still applied. The store may exceed the quota by the limit for
 * uncommitted entries. The workers of queues may go further: see {@link QuotaMargin}.
 */
export class SpaceAlarm {
  readonly margin: QuotaMargin;
  #leadership: { readonly term: Term; readonly established: boolean } | undefined;
  #condition: StoreCondition;
  /** The last proposal of this leadership, until its outcome is known. */
  #proposal: AlarmProposal | undefined;
  /** The term in which a step of counting a prefix quota's keys is in flight. */
  #countingTerm: Term | undefined;

  constructor(
    private readonly options: SpaceAlarmOptions,
    private readonly dependencies: {
      readonly raft: ActorRef<RaftMessage>;
      /** The condition when the state was opened. */
      readonly condition: StoreCondition;
    },
  ) {
    this.#condition = dependencies.condition;
    const { quotaBytes } = options;
    this.margin = new QuotaMargin({
      min: CLEAR_BELOW_FRACTION * quotaBytes,
      max: MARGIN_FACTOR * quotaBytes,
    });
  }

  /** Retries a refused proposal. */
  tick(): void {
    this.#countKeys();
    this.#clearIfBelowQuota();
  }

  leadershipChanged({ role, term, established }: LeadershipChange): void {
    if (role !== "leader" || term !== this.#leadership?.term) this.#proposal = undefined;
    this.#leadership = role === "leader" ? { term, established } : undefined;
  }

  /** Called when applied entries or a compaction have changed the store. */
  conditionChanged(condition: StoreCondition): void {
    this.#condition = condition;
    this.#countKeys();
    this.#clearIfBelowQuota();
  }

  /** Returns the alarm entry that must come directly before `data` in the log, if any. */
  entryBefore(data: Uint8Array, term: Term): ProposedEntry | undefined {
    if (term !== this.#leadership?.term || !this.#reachesQuota(data)) return undefined;
    const isActive =
      this.#proposal === undefined ? this.#spaceAlarms.length > 0 : this.#proposal.action === "activate";
    if (isActive) return undefined;
    const { memberId } = this.options;
    return this.#createAlarmEntry("activate", [{ action: "activate", type: "no-space", memberId }]);
  }

  #reachesQuota(data: Uint8Array): boolean {
    const freeBytes = this.options.quotaBytes - this.#condition.storedBytes;
    // Far below the quota, so the exact cost does not matter.
    if (costOfBatchMax(data) < freeBytes) return false;
    const cost = costOfBatch(data);
    return cost > 0 && cost >= freeBytes;
  }

  get #spaceAlarms(): StoreCondition["alarms"] {
    return this.#condition.alarms.filter(({ type }) => type === "no-space");
  }

  /**
   * Proposes the next step of counting the keys of a large prefix that got a quota. The steps go through the
   * log, so all members have the same count at each entry. Only one step is under way at a time, so the
   * writes of clients get in between.
   */
  #countKeys(): void {
    if (this.#condition.isCountingQuotas !== true || this.#leadership?.established !== true) return;
    const { term } = this.#leadership;
    if (term === this.#countingTerm) return;
    this.#countingTerm = term;
    const respond = (bytes: Uint8Array): void => {
      if (this.#countingTerm === term) this.#countingTerm = undefined;
      if (decodeNodeResponse(bytes).kind !== "refused") this.#countKeys();
    };
    const bytes = encodeQuotaCommand({ action: "count" });
    this.dependencies.raft.tell(ownProposal(term, [{ kind: "quota", bytes }], respond));
  }

  /** Clears the alarm once there is space again, whichever member raised it. */
  #clearIfBelowQuota(): void {
    const { quotaBytes, alarmClearing } = this.options;
    if (alarmClearing === "manual" || this.#leadership?.established !== true) return;
    if (this.#proposal !== undefined || this.#condition.storedBytes >= CLEAR_BELOW_FRACTION * quotaBytes)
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
    this.#proposal = proposal;
    const respond = (): void => {
      if (this.#proposal === proposal) this.#proposal = undefined;
    };
    const data = encodeCommandBatch(
      requests.map((request) => ({ kind: "alarm", bytes: encodeAlarmRequest(request) })),
    );
    return { data, requester: { respond, span: undefined } };
  }
}
