/**
 * The mode "space" of automatic compaction: it keeps as much history as fits into the quota.
 *
 * etcd's modes keep the history of a fixed time, or a fixed number of revisions. Neither looks at its size.
 * So a burst of writes can fill the store and raise the alarm NOSPACE, while a quiet store drops history for
 * which it has space.
 *
 * This mode compacts when the store nears three quarters of its quota, and only as far as needed. It never
 * compacts history that is younger than `keptMs`. For that it must know how old a revision is, and how many
 * bytes a compaction up to it would free. The store knows neither. So every member takes *samples* of the
 * time, the revision and the bytes written so far, and a new leader has them at once. `history-samples.ts`
 * estimates from them. For example, if 300 MiB must be freed, the leader compacts up to the revision by which
 * 300 MiB had been written since the last compacted revision. The estimate may be wrong, so the next
 * compaction waits until the rows of this one are deleted.
 *
 * Young history alone can still fill the store, and then only refusing writes helps. The leader tells the
 * gateways how much space is left, and each of them refuses the clients that write most (see the gateway's
 * `history-guard.ts`). {@link SpaceCompactor.admit} is the leader's own check, for writes that the gateways
 * let through.
 */
import type { ActorRef, Clock } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { Logger } from "@quorate/telemetry";
import { wouldCompactionHelp, reservedStoreBytes, type StoreCapacity } from "@quorate/wire";
import type { NodeView, RaftMessage } from "../messages/raft-messages";
import { proposeCompaction } from "./auto-compactor";
import {
  firstSamples,
  estimateHistoryBytes,
  estimateRetainedBytes,
  nextCompactableAt,
  chooseCompactionRevision,
  withSample,
  type HistoryState,
  type HistorySample,
  type RevisionAge,
  type SpacePolicy,
  type StoreSize,
} from "./history-samples";
import { costOfBatch, costOfBatchMax } from "./quota-cost";

export interface SpaceCompactorDependencies {
  readonly raft: ActorRef<RaftMessage>;
  /** Returns the member's current Raft status, applied position and alarms. */
  readonly view: () => NodeView;
  /**
   * Returns the size of the current keys and values, without history. 0 if that size has not been counted
   * yet.
   */
  readonly liveBytes: () => number;
  /**
   * The ages of some past revisions at start-up. They come from the timeline file, in which the member
   * records when revisions were written.
   */
  readonly historyAges: readonly RevisionAge[];
  /**
   * Called on every member when the free space has changed noticeably. The leader passes it on to the
   * gateways.
   */
  readonly freeSpaceChanged: (freeSpace: () => StoreCapacity) => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Proposal = Extract<RaftMessage, { kind: "propose" }>;

/**
 * A history sample is taken each time `quotaFraction` of the quota has been written, or `retentionFraction`
 * of the minimum retention has passed.
 */
const SAMPLE_EVERY = { quotaFraction: 1 / 256, retentionFraction: 1 / 20 };
/**
 * The gateways are notified again when the free space or the size of the history has changed by this fraction
 * of the free space.
 */
const NOTIFY_CHANGE_FRACTION = 1 / 16;
/** A compaction without a response, or one that failed, is proposed again after this time. */
const COMPACTION_RETRY_MS = 2000;
/**
 * A physical compaction (the deletion of compacted rows) counts as failed if it makes no progress for this
 * long. The next compaction restarts the deletion.
 */
const COMPACTION_STALL_MS = 60_000;
/** The minimum time between two log messages about compactions with the same outcome. */
const COMPACTION_LOG_INTERVAL_MS = 10 * 60_000;
/**
 * A proposal counts as small if it takes at most this fraction of the free space. The leader admits small
 * proposals even when it refuses others. It refuses others when less than half of the space reserved for
 * light writers is left (see `reservedStoreBytes`).
 */
const SMALL_PROPOSAL_FRACTION = 1 / 64;
/**
 * A proposal that is smaller than this fraction of the free space is admitted without a check. Its size isn't
 * added to the bytes in flight.
 */
const NEGLIGIBLE_PROPOSAL_FRACTION = 1 / 4096;

/**
 * Compacts old history when the store nears its quota. Every member samples the store's growth, but only the
 * leader proposes compactions.
 */
export class SpaceCompactor {
  #samples: HistorySample[];
  #storeSize: StoreSize;
  #totalWrittenBytes: number;
  /** The revision up to which compaction has deleted the rows. */
  #freedRevision: Revision;
  #lastCompactionProgressAt: number;
  /** The size of the store at the last call of `check`. */
  #bytesAtLastCheck = 0;
  /**
   * What the gateways were last told. `room` is the store's free space and history size. `roomAt` is the time
   * at which enough history is old enough to be compacted.
   */
  #lastGatewayNotice: { readonly room: Omit<StoreCapacity, "waitMs">; readonly roomAt: number } | undefined;
  #lastProposedCompaction = { revision: 0, at: -Infinity };
  /** When a successful and a failed compaction were last logged. */
  readonly #loggedAt = { success: -Infinity, failure: -Infinity };
  /**
   * The bytes that admitted but unapplied proposals will add to the store, and the term of those proposals.
   */
  #unappliedCost = { term: 0, bytes: 0 };
  /**
   * The bytes of proposals that are answered, but not yet included in the store's size. The applier reports
   * the responses first and the new size afterwards. This field is set only between those two reports.
   */
  #uncountedBytes: number | undefined;

  constructor(
    private readonly policy: SpacePolicy,
    private readonly dependencies: SpaceCompactorDependencies,
    size: StoreSize,
  ) {
    const at = dependencies.clock.now();
    this.#storeSize = size;
    this.#freedRevision = size.compactRevision;
    this.#lastCompactionProgressAt = at;
    this.#samples = firstSamples(size, dependencies.historyAges, at);
    this.#totalWrittenBytes = this.#samples.at(-1)!.writtenBytes;
  }

  /** The bytes that no compaction may free now. */
  get retainedBytes(): number {
    return estimateRetainedBytes(this.#historyState(), this.policy);
  }

  /**
   * Called when the applier reports the responses of a batch. A call of {@link applied} with the new size
   * follows.
   */
  onResponses(): void {
    this.#uncountedBytes ??= 0;
  }

  applied(size: StoreSize): void {
    const previousSize = this.#storeSize;
    this.#storeSize = size;
    this.#uncountedBytes = undefined;
    this.#totalWrittenBytes += Math.max(0, size.storedBytes - previousSize.storedBytes);
    if (size.compactRevision > previousSize.compactRevision)
      this.#lastCompactionProgressAt = this.dependencies.clock.now();
    if (this.#hasSizeChangedNoticeably) this.check();
  }

  /** Called after a snapshot has replaced the state. */
  replaced(size: StoreSize): void {
    this.#freedRevision = size.compactRevision;
    this.applied(size);
  }

  /** Called after each step of physical compaction. */
  freed(storedBytes: number, freedRevision: Revision): void {
    const isCompactionDone = freedRevision > this.#freedRevision;
    this.#storeSize = { ...this.#storeSize, storedBytes };
    this.#freedRevision = freedRevision;
    this.#lastCompactionProgressAt = this.dependencies.clock.now();
    if (isCompactionDone || this.#hasSizeChangedNoticeably) this.check();
  }

  /**
   * Takes a history sample, notifies the gateways, and proposes a compaction, each only if due. This method
   * must also be called periodically, because history becomes old enough to compact even without a change of
   * the store.
   */
  check(): void {
    this.#bytesAtLastCheck = this.#storeSize.storedBytes;
    this.#takeSampleIfDue();
    const history = this.#historyState();
    this.#notifyGateways(history);
    const isStalled = history.present.at - this.#lastCompactionProgressAt > COMPACTION_STALL_MS;
    const targetRevision = chooseCompactionRevision(
      isStalled ? { ...history, freedRevision: history.compactRevision } : history,
      this.policy,
    );
    if (targetRevision !== undefined) this.#compact(targetRevision, history.present.at);
  }

  /**
   * Admission control for a gateway's proposal. Gateways refuse the clients that fill the store with history,
   * but each gateway knows only its own writes. So as a last resort, the leader refuses a whole proposal
   * before history would raise NOSPACE.
   *
   * @returns The proposal to go on with; `undefined` if it must be refused.
   */
  admit(proposal: Proposal): Proposal | undefined {
    const { data, requester, expectedTerm: term } = proposal;
    const { quotaBytes } = this.policy;
    const freeBytes = this.#freeBytes;
    if (data.length < NEGLIGIBLE_PROPOSAL_FRACTION * freeBytes) return proposal;
    // Start a new count in each term, because a proposal of an earlier term may never be answered.
    if (term > this.#unappliedCost.term) this.#unappliedCost = { term, bytes: 0 };
    const unappliedCost = this.#unappliedCost;
    const inFlightBytes = unappliedCost.bytes + (this.#uncountedBytes ?? 0);
    const freeBytesAfterInFlight = freeBytes - inFlightBytes;
    // While the store is at least half empty, an estimate of the proposal's size is enough, so it isn't
    // decoded.
    const isFarFromQuota = freeBytesAfterInFlight - costOfBatchMax(data) > quotaBytes / 2;
    const proposalBytes = isFarFromQuota ? data.length : costOfBatch(data);
    if (proposalBytes === 0) return proposal;
    if (!isFarFromQuota && proposalBytes > SMALL_PROPOSAL_FRACTION * freeBytesAfterInFlight) {
      const historyBytes = estimateHistoryBytes(this.#historyState());
      const isShortOfSpace =
        freeBytesAfterInFlight - proposalBytes < reservedStoreBytes({ historyBytes, freeBytes }) / 2;
      if (
        isShortOfSpace &&
        wouldCompactionHelp(historyBytes + inFlightBytes, quotaBytes) &&
        !this.#hasNoSpaceAlarm
      )
        return undefined;
    }
    unappliedCost.bytes += proposalBytes;
    const respond = (bytes: Uint8Array): void => {
      unappliedCost.bytes -= proposalBytes;
      if (this.#uncountedBytes !== undefined) this.#uncountedBytes += proposalBytes;
      requester.respond(bytes);
    };
    return { ...proposal, requester: { ...requester, respond } };
  }

  /**
   * Whether the NOSPACE alarm is active. The members then refuse individual requests at apply time, so the
   * leader need not refuse a whole proposal.
   */
  get #hasNoSpaceAlarm(): boolean {
    return this.dependencies.view().condition.alarms.some(({ type }) => type === "no-space");
  }

  get #freeBytes(): number {
    return Math.max(0, this.policy.quotaBytes - this.#storeSize.storedBytes);
  }

  get #hasSizeChangedNoticeably(): boolean {
    const noticeableChangeBytes = Math.min(
      SAMPLE_EVERY.quotaFraction * this.policy.quotaBytes,
      NOTIFY_CHANGE_FRACTION * this.#freeBytes,
    );
    return Math.abs(this.#storeSize.storedBytes - this.#bytesAtLastCheck) > noticeableChangeBytes;
  }

  #createCurrentSample(): HistorySample {
    const at = this.dependencies.clock.now();
    return { at, revision: this.#storeSize.revision, writtenBytes: this.#totalWrittenBytes };
  }

  #historyState(): HistoryState {
    return {
      ...this.#storeSize,
      samples: this.#samples,
      present: this.#createCurrentSample(),
      liveBytes: this.dependencies.liveBytes(),
      freedRevision: this.#freedRevision,
    };
  }

  #takeSampleIfDue(): void {
    const { quotaBytes, keptMs } = this.policy;
    const lastSample = this.#samples.at(-1)!;
    const currentSample = this.#createCurrentSample();
    const isDue =
      currentSample.writtenBytes - lastSample.writtenBytes >= SAMPLE_EVERY.quotaFraction * quotaBytes ||
      currentSample.at - lastSample.at >= SAMPLE_EVERY.retentionFraction * keptMs;
    if (isDue && currentSample.revision > lastSample.revision)
      this.#samples = withSample(this.#samples, currentSample, this.#freedRevision);
  }

  #notifyGateways(history: HistoryState): void {
    const now = history.present.at;
    const compactableAt = Math.max(now, nextCompactableAt(history, this.policy));
    const freeBytes = this.#freeBytes;
    const historyBytes = Math.round(estimateHistoryBytes(history));
    const lastNotice = this.#lastGatewayNotice;
    const differsNoticeably = (bytes: number, notifiedBytes: number): boolean =>
      Math.abs(bytes - notifiedBytes) >
      NOTIFY_CHANGE_FRACTION * Math.min(freeBytes, lastNotice!.room.freeBytes);
    const hasChanged =
      lastNotice === undefined ||
      differsNoticeably(freeBytes, lastNotice.room.freeBytes) ||
      differsNoticeably(historyBytes, lastNotice.room.historyBytes) ||
      (historyBytes > freeBytes &&
        Math.abs(compactableAt - Math.max(now, lastNotice.roomAt)) > COMPACTION_RETRY_MS);
    if (!hasChanged) return;
    const capacity = { ...this.policy, revision: history.present.revision, freeBytes, historyBytes };
    this.#lastGatewayNotice = { room: capacity, roomAt: compactableAt };
    const { freeSpaceChanged, clock } = this.dependencies;
    freeSpaceChanged(() => ({ ...capacity, waitMs: Math.max(0, Math.ceil(compactableAt - clock.now())) }));
  }

  #compact(revision: Revision, now: number): void {
    const { raft, view, logger } = this.dependencies;
    const isCompactionInFlight = this.#lastProposedCompaction.revision > this.#storeSize.compactRevision;
    if (isCompactionInFlight && now - this.#lastProposedCompaction.at < COMPACTION_RETRY_MS) return;
    const { role, term } = view().raft;
    if (role !== "leader") return;
    this.#lastProposedCompaction = { revision, at: now };
    proposeCompaction(raft, term, revision, (failure) => {
      const outcome = failure === undefined ? "success" : "failure";
      if (now - this.#loggedAt[outcome] < COMPACTION_LOG_INTERVAL_MS) return;
      this.#loggedAt[outcome] = now;
      if (failure === undefined) logger.info("compacted the oldest history to make room", { revision });
      else logger.warn("automatic compaction failed, and will be repeated", { revision, failure });
    });
  }
}
