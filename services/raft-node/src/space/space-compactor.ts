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
 * `history-guard.ts`). {@link SpaceCompactor.admit} is the leader's own check behind theirs.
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
  readonly view: () => NodeView;
  /** The bytes of the current keys and values; 0 while they are not counted. */
  readonly liveBytes: () => number;
  /** How old some past revisions are, as the member's timeline knows it at the start. */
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
 * A sample is taken after `quotaFraction` of the quota was written, or `retentionFraction` of the minimum
 * retention has passed.
 */
const SAMPLE_EVERY = { quotaFraction: 1 / 256, retentionFraction: 1 / 20 };
/**
 * The gateways are notified again when the free space or the history has changed by this fraction of the free
 * space.
 */
const NOTIFY_FRACTION = 1 / 16;
/** A compaction without a response, or one that failed, is proposed again after this time. */
const RETRY_MS = 2000;
/**
 * A physical compaction that makes no progress for this long counts as failed. The next compaction starts it
 * again.
 */
const STALLED_MS = 60_000;
const LOG_EVERY_MS = 10 * 60_000;
/**
 * The leader lets a proposal use the second half of the reserved space (see `reservedStoreBytes`) if it takes
 * at most this fraction of the free space.
 */
const SMALL_PROPOSAL_FRACTION = 1 / 64;
/**
 * A proposal that is smaller than this fraction of the free space is admitted without a check, and isn't
 * counted in `#pending`.
 */
const NEGLIGIBLE_FRACTION = 1 / 4096;

/** Runs on every member and takes samples. Only on the leader does it propose compactions. */
export class SpaceCompactor {
  #samples: HistorySample[];
  #size: StoreSize;
  #writtenBytes: number;
  #freedRevision: Revision;
  #freedAt: number;
  /** The size of the store at the last call of `check`. */
  #bytesAtLastCheck = 0;
  #lastNotice: { readonly room: Omit<StoreCapacity, "waitMs">; readonly roomAt: number } | undefined;
  #proposed = { revision: 0, at: -Infinity };
  readonly #loggedAt = { success: -Infinity, failure: -Infinity };
  /** The cost of the proposals that are not applied yet. */
  #pending = { term: 0, bytes: 0 };
  /**
   * The cost of the proposals that are answered, but not yet part of `#size`: the applier reports the
   * responses before the new size. `undefined` except between these two reports.
   */
  #uncountedBytes: number | undefined;

  constructor(
    private readonly policy: SpacePolicy,
    private readonly dependencies: SpaceCompactorDependencies,
    size: StoreSize,
  ) {
    const at = dependencies.clock.now();
    this.#size = size;
    this.#freedRevision = size.compactRevision;
    this.#freedAt = at;
    this.#samples = firstSamples(size, dependencies.historyAges, at);
    this.#writtenBytes = this.#samples.at(-1)!.writtenBytes;
  }

  /** The bytes that no compaction may free now. */
  get retainedBytes(): number {
    return estimateRetainedBytes(this.#historyState(), this.policy);
  }

  /** Called when the applier reports responses. {@link applied} follows. */
  onResponses(): void {
    this.#uncountedBytes ??= 0;
  }

  applied(size: StoreSize): void {
    const before = this.#size;
    this.#size = size;
    this.#uncountedBytes = undefined;
    this.#writtenBytes += Math.max(0, size.storedBytes - before.storedBytes);
    if (size.compactRevision > before.compactRevision) this.#freedAt = this.dependencies.clock.now();
    if (this.#hasChanged) this.check();
  }

  /** Called after a snapshot has replaced the state. */
  replaced(size: StoreSize): void {
    this.#freedRevision = size.compactRevision;
    this.applied(size);
  }

  /** Called after each step of physical compaction. */
  freed(storedBytes: number, freedRevision: Revision): void {
    const isDone = freedRevision > this.#freedRevision;
    this.#size = { ...this.#size, storedBytes };
    this.#freedRevision = freedRevision;
    this.#freedAt = this.dependencies.clock.now();
    if (isDone || this.#hasChanged) this.check();
  }

  /**
   * Takes a sample, notifies the gateways, and compacts, each if it is due. It must also be called regularly,
   * because history grows old without a change of the store.
   */
  check(): void {
    this.#bytesAtLastCheck = this.#size.storedBytes;
    this.#sample();
    const history = this.#historyState();
    this.#notifyGateways(history);
    const isStalled = history.present.at - this.#freedAt > STALLED_MS;
    const target = chooseCompactionRevision(
      isStalled ? { ...history, freedRevision: history.compactRevision } : history,
      this.policy,
    );
    if (target !== undefined) this.#compact(target, history.present.at);
  }

  /**
   * Checks a proposal of a gateway. Gateways refuse the clients that fill the store with history. But each
   * gateway knows only its own writes. So the leader refuses a whole proposal before history would raise
   * NOSPACE.
   *
   * @returns The proposal to go on with; `undefined` if it must be refused.
   */
  admit(proposal: Proposal): Proposal | undefined {
    const { data, requester, expectedTerm: term } = proposal;
    const { quotaBytes } = this.policy;
    const freeBytes = this.#freeBytes;
    if (data.length < NEGLIGIBLE_FRACTION * freeBytes) return proposal;
    // A proposal of an earlier term may never be answered.
    if (term > this.#pending.term) this.#pending = { term, bytes: 0 };
    const pending = this.#pending;
    const inFlightBytes = pending.bytes + (this.#uncountedBytes ?? 0);
    const leftBytes = freeBytes - inFlightBytes;
    // While the store is half empty, the exact cost doesn't matter.
    const isFarFromQuota = leftBytes - costOfBatchMax(data) > quotaBytes / 2;
    const cost = isFarFromQuota ? data.length : costOfBatch(data);
    if (cost === 0) return proposal;
    if (!isFarFromQuota && cost > SMALL_PROPOSAL_FRACTION * leftBytes) {
      const historyBytes = estimateHistoryBytes(this.#historyState());
      const isShort = leftBytes - cost < reservedStoreBytes({ historyBytes, freeBytes }) / 2;
      if (isShort && wouldCompactionHelp(historyBytes + inFlightBytes, quotaBytes) && !this.#hasAlarm)
        return undefined;
    }
    pending.bytes += cost;
    const respond = (bytes: Uint8Array): void => {
      pending.bytes -= cost;
      if (this.#uncountedBytes !== undefined) this.#uncountedBytes += cost;
      requester.respond(bytes);
    };
    return { ...proposal, requester: { ...requester, respond } };
  }

  /**
   * While NOSPACE is active, members refuse single requests. So the leader needn't refuse a whole proposal.
   */
  get #hasAlarm(): boolean {
    return this.dependencies.view().condition.alarms.some(({ type }) => type === "no-space");
  }

  get #freeBytes(): number {
    return Math.max(0, this.policy.quotaBytes - this.#size.storedBytes);
  }

  get #hasChanged(): boolean {
    const bytesMin = Math.min(
      SAMPLE_EVERY.quotaFraction * this.policy.quotaBytes,
      NOTIFY_FRACTION * this.#freeBytes,
    );
    return Math.abs(this.#size.storedBytes - this.#bytesAtLastCheck) > bytesMin;
  }

  #present(): HistorySample {
    const at = this.dependencies.clock.now();
    return { at, revision: this.#size.revision, writtenBytes: this.#writtenBytes };
  }

  #historyState(): HistoryState {
    return {
      ...this.#size,
      samples: this.#samples,
      present: this.#present(),
      liveBytes: this.dependencies.liveBytes(),
      freedRevision: this.#freedRevision,
    };
  }

  #sample(): void {
    const { quotaBytes, keptMs } = this.policy;
    const last = this.#samples.at(-1)!;
    const present = this.#present();
    const isDue =
      present.writtenBytes - last.writtenBytes >= SAMPLE_EVERY.quotaFraction * quotaBytes ||
      present.at - last.at >= SAMPLE_EVERY.retentionFraction * keptMs;
    if (isDue && present.revision > last.revision)
      this.#samples = withSample(this.#samples, present, this.#freedRevision);
  }

  #notifyGateways(history: HistoryState): void {
    const now = history.present.at;
    const compactableAt = Math.max(now, nextCompactableAt(history, this.policy));
    const freeBytes = this.#freeBytes;
    const historyBytes = Math.round(estimateHistoryBytes(history));
    const lastNotice = this.#lastNotice;
    const differs = (bytes: number, notifiedBytes: number): boolean =>
      Math.abs(bytes - notifiedBytes) > NOTIFY_FRACTION * Math.min(freeBytes, lastNotice!.room.freeBytes);
    const hasChanged =
      lastNotice === undefined ||
      differs(freeBytes, lastNotice.room.freeBytes) ||
      differs(historyBytes, lastNotice.room.historyBytes) ||
      (historyBytes > freeBytes && Math.abs(compactableAt - Math.max(now, lastNotice.roomAt)) > RETRY_MS);
    if (!hasChanged) return;
    const room = { ...this.policy, revision: history.present.revision, freeBytes, historyBytes };
    this.#lastNotice = { room, roomAt: compactableAt };
    const { freeSpaceChanged: roomChanged, clock } = this.dependencies;
    roomChanged(() => ({ ...room, waitMs: Math.max(0, Math.ceil(compactableAt - clock.now())) }));
  }

  #compact(revision: Revision, now: number): void {
    const { raft, view, logger } = this.dependencies;
    const isRunning = this.#proposed.revision > this.#size.compactRevision;
    if (isRunning && now - this.#proposed.at < RETRY_MS) return;
    const { role, term } = view().raft;
    if (role !== "leader") return;
    this.#proposed = { revision, at: now };
    proposeCompaction(raft, term, revision, (failure) => {
      const outcome = failure === undefined ? "success" : "failure";
      if (now - this.#loggedAt[outcome] < LOG_EVERY_MS) return;
      this.#loggedAt[outcome] = now;
      if (failure === undefined) logger.info("compacted the oldest history to make room", { revision });
      else logger.warn("automatic compaction failed, and will be repeated", { revision, failure });
    });
  }
}
