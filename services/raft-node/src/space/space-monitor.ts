import type { ActorRef } from "@quorate/base";
import type { SpaceFacts } from "@quorate/inspection";
import type { AppliedPosition, StoreCondition } from "@quorate/state-machine";
import type { ApplierMessage, CompactionReport } from "../messages/applier-messages";
import type { RaftMessage } from "../messages/raft-messages";
import type { AutoCompaction } from "./auto-compaction";
import { SpaceCompactor, type SpaceCompactorDependencies } from "./space-compactor";
import type { StoreSize } from "./history-samples";
import { SpaceForecast } from "./space-forecast";
import { SpaceLog } from "./space-log";
import { HotPrefixSampler } from "./hot-prefix-sampler";
import { encodeRefusalResponse } from "../messages/node-responses";

interface StoreState {
  readonly position: AppliedPosition;
  readonly condition: StoreCondition;
}

/**
 * A store can fill up between two ticks. So its size is also checked whenever it has changed by this fraction
 * of the quota.
 */
const CHECK_AFTER_CHANGE_FRACTION = 0.01;
/**
 * If automatic compaction is off, the status reports compaction "by clients" for this long after a client has
 * compacted the store.
 */
const RECENT_CLIENT_COMPACTION_MS = 3_600_000;

/**
 * Monitors the size of the store, and warns before the store is full. In the compaction mode "space" it also
 * keeps the history within the quota.
 */
export class SpaceMonitor {
  readonly #compactor: SpaceCompactor | undefined;
  readonly #forecast: SpaceForecast;
  readonly #hotPrefixSampler: HotPrefixSampler;
  readonly #spaceLog: SpaceLog;
  #storedBytes: number;
  #bytesAtLastCheck = 0;
  #lastCompactedAt: number;

  constructor(
    private readonly options: {
      /** The size limit of the store. Infinity means no limit. */
      readonly quotaBytes: number;
      readonly autoCompaction: AutoCompaction | undefined;
    },
    private readonly dependencies: SpaceCompactorDependencies,
    private readonly initialStore: StoreState,
  ) {
    const { quotaBytes, autoCompaction } = options;
    if (autoCompaction?.mode === "space" && Number.isFinite(quotaBytes))
      this.#compactor = new SpaceCompactor(
        { quotaBytes, keptMs: autoCompaction.keptMs },
        dependencies,
        toStoreSize(initialStore),
      );
    this.#forecast = new SpaceForecast(quotaBytes);
    this.#hotPrefixSampler = new HotPrefixSampler(quotaBytes);
    this.#spaceLog = new SpaceLog(quotaBytes, dependencies.logger);
    this.#storedBytes = initialStore.condition.storedBytes;
    this.#lastCompactedAt = initialStore.position.compactRevision > 0 ? dependencies.clock.now() : -Infinity;
  }

  get status(): SpaceFacts {
    return this.#statusAt(this.#retainedBytes, this.dependencies.clock.now());
  }

  /** The prefix that gets most of the written bytes, if there is one. */
  get growingPrefix(): string | undefined {
    return this.#hotPrefixSampler.name;
  }

  start(): void {
    this.#spaceLog.logAlarmChanges(this.initialStore.condition.alarms);
    this.tick();
  }

  tick(): void {
    this.#compactor?.check();
    this.#updateForecastAndWarn();
  }

  /**
   * Called when the applier reports the responses of a batch. A call of {@link applied} with the new size
   * follows.
   */
  onResponses(): void {
    this.#compactor?.onResponses();
  }

  applied(store: StoreState): void {
    this.#compactor?.applied(toStoreSize(store));
    this.#onStoreChanged(store.condition);
  }

  /** Called after a snapshot has replaced the state. */
  replaced(store: StoreState): void {
    this.#compactor?.replaced(toStoreSize(store));
    this.#onStoreChanged(store.condition);
  }

  compacted({ condition, freedRevision }: CompactionReport): void {
    this.#lastCompactedAt = this.dependencies.clock.now();
    this.#compactor?.freed(condition.storedBytes, freedRevision);
    this.#onStoreChanged(condition);
  }

  /**
   * Wraps the applier's actor reference, so that the keys of committed entries are sampled for
   * {@link growingPrefix}.
   */
  withKeySampling(applier: ActorRef<ApplierMessage>): ActorRef<ApplierMessage> {
    return {
      tell: (message) => {
        if (message.kind === "apply") this.#hotPrefixSampler.committed(message.entries);
        applier.tell(message);
      },
    };
  }

  /**
   * Wraps Raft's actor reference, so that each proposal from a gateway must pass
   * {@link SpaceCompactor.admit}.
   */
  withAdmissionControl(raft: ActorRef<RaftMessage>): ActorRef<RaftMessage> {
    const compactor = this.#compactor;
    if (compactor === undefined) return raft;
    return {
      tell: (message) => {
        if (message.kind !== "propose") return raft.tell(message);
        const admittedProposal = compactor.admit(message);
        if (admittedProposal !== undefined) return raft.tell(admittedProposal);
        const { role, term, leader } = this.dependencies.view().raft;
        // A follower lets Raft refuse the proposal, because Raft's refusal redirects the gateway to the
        // leader.
        if (role !== "leader") return raft.tell(message);
        message.requester.span?.end("overloaded");
        message.requester.respond(encodeRefusalResponse("overloaded", { term, leader }));
      },
    };
  }

  /**
   * The bytes on which the forecast and the warnings are based. In the mode "space" they exclude the history
   * that may be compacted when needed.
   */
  get #retainedBytes(): number {
    return this.#compactor?.retainedBytes ?? this.#storedBytes;
  }

  #onStoreChanged({ storedBytes, alarms }: StoreCondition): void {
    this.#storedBytes = storedBytes;
    if (
      Math.abs(storedBytes - this.#bytesAtLastCheck) >
      CHECK_AFTER_CHANGE_FRACTION * this.options.quotaBytes
    )
      this.#updateForecastAndWarn();
    this.#spaceLog.logAlarmChanges(alarms);
  }

  #updateForecastAndWarn(): void {
    if (!Number.isFinite(this.options.quotaBytes)) return;
    const now = this.dependencies.clock.now();
    const retainedBytes = this.#retainedBytes;
    this.#bytesAtLastCheck = this.#storedBytes;
    this.#forecast.recordSize(retainedBytes, now);
    this.#spaceLog.warnIfFilling(
      this.#storedBytes,
      this.#statusAt(retainedBytes, now),
      () => this.#hotPrefixSampler.name,
      now,
    );
  }

  #statusAt(keptBytes: number, now: number): SpaceFacts {
    const manualCompactionStatus =
      now - this.#lastCompactedAt < RECENT_CLIENT_COMPACTION_MS ? "clients" : "off";
    return {
      compaction: this.options.autoCompaction?.mode ?? manualCompactionStatus,
      keptBytes: Math.round(keptBytes),
      secondsLeft: this.#forecast.secondsLeft(keptBytes, now),
    };
  }
}

function toStoreSize({ position, condition }: StoreState): StoreSize {
  const { revision, compactRevision } = position;
  return {
    revision,
    compactRevision,
    storedBytes: condition.storedBytes,
    reliefRevision: condition.reliefRevision,
  };
}
