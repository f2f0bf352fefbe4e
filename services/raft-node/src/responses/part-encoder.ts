import type { ActorRef, Clock } from "@quorate/base";
import { UnreadRangeReader, type LeaseId, type ResponseOp, type Revision } from "@quorate/mvcc";
import type { StateMachine } from "@quorate/state-machine";
import {
  retainedResponseBytes,
  leaseKeyParts,
  PART_BYTES,
  responseParts,
  type ResponseParts,
  type Result,
} from "@quorate/wire";
import type {
  ResponseFailedReport,
  ResponsePartsMessage,
  ResponsePartsReport,
} from "../messages/applier-messages";
import { reportResponseFailure } from "./response-failure";

export interface PartEncoderOptions {
  /**
   * The id of the first large response. It must differ between restarts, or a gateway could confuse two
   * responses.
   */
  readonly firstResponseId: bigint;
  /**
   * The memory budget for sorting ranges, shared by all open responses. See `MemoryBudget`. Default: no
   * limit.
   */
  readonly inMemoryResponseBytes?: number;
}

export interface PartEncoderDependencies {
  /**
   * Holds the state machine. `stateMachine` must not be cached, because installing a snapshot replaces it.
   */
  readonly state: {
    readonly stateMachine: Pick<StateMachine, "current" | "hasRowsAt" | "leaseKeysIfSmall" | "scanLeaseKeys">;
  };
  readonly reports: ActorRef<ResponsePartsReport | ResponseFailedReport>;
  readonly clock: Clock;
}

interface OpenResponse {
  readonly id: bigint;
  /** The generator that yields the encoded parts of the response. */
  readonly parts: ResponseParts;
  /**
   * The oldest revision that this response reads from the store. Infinity if all its key-values are already
   * in memory.
   */
  readonly revision: Revision;
  /**
   * The size of the key-values that were read before the response was opened. These key-values stay in memory
   * until the response is closed.
   */
  readonly bufferedBytes: number;
  readonly openedAt: number;
  /** Until this time the physical compaction must keep `revision` for this response. */
  pinnedUntil: number;
  totalBytes: number;
  /** The number of parts that are encoded so far. */
  encodedParts: number;
  /** The number of parts that the gateway has requested so far. */
  wantedParts: number;
  /** True if the gateway has asked for the total size of the response. */
  wantsSize: boolean;
}

/**
 * How long a large response may delay the physical compaction of the revision that it reads. `idle` is the
 * limit since the last request for a new part. `all` is the limit since the response was opened. After either
 * limit, a compaction may abort the response.
 */
export const RESPONSE_PIN_MS = { idle: 60_000, all: 300_000 };
/**
 * How long a new large response delays compaction before the gateway's first request for it. The gateway
 * first gets only the response's header, and acknowledges it within a second. So after this timeout the
 * header was probably lost.
 */
const FIRST_REQUEST_TIMEOUT_MS = 3000;
/** A lease's keys are sent in parts if together they are larger than this. */
const INLINE_KEYS_BYTES_MAX = 256 * 1024;
/**
 * How long a client may take to read the keys of a lease. It is limited because an open scan keeps RocksDB
 * from freeing memory and files.
 */
export const SCAN_MS_MAX = 300_000;
/** The `revision` of a response that reads no history from the store, and so delays no compaction. */
const NO_REVISION = Infinity as Revision;
/**
 * The maximum number of `next()` calls on a response's generator in one encoding step. A step takes a few
 * milliseconds.
 */
const GENERATOR_CALLS_PER_STEP = 4;
const STEP_PAUSE_MS = 1;

/**
 * Encodes the parts of large responses on demand, so that a waiting response takes little memory. The open
 * responses are encoded round-robin in short steps, and the applier does its other work between the steps.
 */
export class PartEncoder {
  #nextId: bigint;
  readonly #openResponses = new Map<bigint, OpenResponse>();
  /**
   * The responses for which a gateway has requested at least one part. They share the memory budget for
   * sorting.
   */
  readonly #startedResponses = new Set<OpenResponse>();
  /** The responses that have more parts to encode, in round-robin order. */
  readonly #responsesToEncode = new Set<OpenResponse>();
  /** One abort callback for each response that holds an open RocksDB scan. */
  readonly #scanAborts = new Set<() => void>();
  /** Reads the key-values of a large range from the store when its parts are encoded. */
  readonly #rangeReader: UnreadRangeReader;
  #bufferedBytes = 0;
  #isStepScheduled = false;
  #isPaused = false;

  constructor(
    options: PartEncoderOptions,
    private readonly dependencies: PartEncoderDependencies,
  ) {
    this.#nextId = options.firstResponseId;
    const { inMemoryResponseBytes = Infinity } = options;
    const sortBudgetPerResponse = (): number => inMemoryResponseBytes / this.#startedResponses.size;
    this.#rangeReader = new UnreadRangeReader(() => dependencies.state.stateMachine.current, {
      sortedBytes: sortBudgetPerResponse,
    });
  }

  /**
   * The oldest revision that an open response still reads, or Infinity. The physical compaction must not go
   * beyond it.
   */
  get neededRevision(): number {
    const now = this.dependencies.clock.now();
    let oldestRevision = Infinity;
    for (const { revision, pinnedUntil } of this.#openResponses.values())
      if (now < pinnedUntil) oldestRevision = Math.min(oldestRevision, revision);
    return oldestRevision;
  }

  /** The bytes of the key-values that open responses keep in memory. */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /**
   * Registers a large response, whose parts are then encoded on demand.
   *
   * @returns The id of the response.
   */
  openResponse(response: ResponseOp): bigint {
    return this.#registerResponse(
      responseParts(response, this.#rangeReader),
      oldestRevisionRead(response),
      retainedResponseBytes(response),
    );
  }

  /** Encodes the `keys` fields of a LeaseTimeToLiveResponse, as a result without a header. */
  leaseKeys(lease: LeaseId): Extract<Result, { readonly ok: true }> {
    const inlineKeys = this.dependencies.state.stateMachine.leaseKeysIfSmall(lease, INLINE_KEYS_BYTES_MAX);
    if (inlineKeys?.length === 0) return { ok: true, bytes: new Uint8Array(0) };
    if (inlineKeys !== undefined) {
      const parts = [...leaseKeyParts([inlineKeys], [inlineKeys])].filter((part) => typeof part === "object");
      return { ok: true, bytes: parts.length === 1 ? parts[0]! : Buffer.concat(parts) };
    }
    const parts: ResponseParts = this.#scanLeaseKeys(lease, () => void parts.return());
    // The result's `bytes` must be a new empty array, because its buffer is transferred to another thread.
    // The shared buffer of `EMPTY_BYTES` could be transferred only once.
    return { ok: true, bytes: new Uint8Array(0), large: this.#registerResponse(parts, NO_REVISION) };
  }

  /**
   * Yields the encoded parts that list a lease's keys. The store keeps no history of a lease's keys, so this
   * method opens two scans at the same moment: one to measure the size, and one to encode. Both see the keys
   * as they are when the gateway requests the first part.
   *
   * @param abort Ends this generator, which closes the scans.
   */
  *#scanLeaseKeys(lease: LeaseId, abort: () => void): ResponseParts {
    const { state, clock } = this.dependencies;
    using sizeScan = state.stateMachine.scanLeaseKeys(lease);
    using encodeScan = state.stateMachine.scanLeaseKeys(lease);
    const timer = clock.setTimer(SCAN_MS_MAX, abort);
    this.#scanAborts.add(abort);
    try {
      yield* leaseKeyParts(sizeScan, encodeScan);
    } finally {
      timer.cancel();
      this.#scanAborts.delete(abort);
    }
  }

  /**
   * Stores a new open response, and reports it to the main thread.
   *
   * @returns The id of the response.
   */
  #registerResponse(parts: ResponseParts, revision: Revision, bufferedBytes = 0): bigint {
    const { reports, clock } = this.dependencies;
    const id = this.#nextId;
    this.#nextId += 1n;
    this.#bufferedBytes += bufferedBytes;
    this.#openResponses.set(id, {
      id,
      parts,
      revision,
      bufferedBytes,
      openedAt: clock.now(),
      pinnedUntil: clock.now() + FIRST_REQUEST_TIMEOUT_MS,
      totalBytes: 0,
      encodedParts: 0,
      wantedParts: 0,
      wantsSize: false,
    });
    // Announce the response before its header goes to the gateway. `LargeResponses` on the main thread then
    // knows the response when the gateway asks for its first part.
    reports.tell({ kind: "answer-parts", id, parts: [], totalBytes: 0, complete: false });
    return id;
  }

  requestParts({ id, wantedParts, wantsSize }: ResponsePartsMessage): void {
    const response = this.#openResponses.get(id);
    if (response === undefined) return;
    if (wantedParts === undefined) return this.#close(response);
    const { idle: idlePinMs, all: totalPinMs } = RESPONSE_PIN_MS;
    const lastProgressAt =
      wantedParts > response.wantedParts ? this.dependencies.clock.now() : response.openedAt;
    response.pinnedUntil = Math.min(
      response.openedAt + totalPinMs,
      Math.max(response.pinnedUntil, lastProgressAt + idlePinMs),
    );
    response.wantedParts = wantedParts;
    response.wantsSize ||= wantsSize === true;
    if (wantedParts > 0 || response.wantsSize) this.#startedResponses.add(response);
    if (needsEncoding(response)) this.#responsesToEncode.add(response);
    this.#scheduleStep();
  }

  /** Suspends encoding, and aborts the open scans. Called before the state machine is closed or replaced. */
  pause(): void {
    this.#isPaused = true;
    for (const abortScan of this.#scanAborts) abortScan();
  }

  resume(): void {
    this.#isPaused = false;
    this.#scheduleStep();
  }

  #close(response: OpenResponse): void {
    response.parts.return();
    this.#bufferedBytes -= response.bufferedBytes;
    this.#openResponses.delete(response.id);
    this.#startedResponses.delete(response);
    this.#responsesToEncode.delete(response);
  }

  #scheduleStep(): void {
    if (this.#isStepScheduled || this.#responsesToEncode.size === 0) return;
    this.#isStepScheduled = true;
    this.dependencies.clock.setTimer(STEP_PAUSE_MS, () => this.#step());
  }

  #step(): void {
    this.#isStepScheduled = false;
    const [response] = this.#responsesToEncode;
    if (response === undefined || this.#isPaused) return;
    // Start the timer for the next step before encoding. The pause then runs during the work, so it doesn't
    // slow down a response that is encoded alone.
    this.#scheduleStep();
    this.#responsesToEncode.delete(response);
    const parts: Uint8Array[] = [];
    const isComplete = this.#encode(response, parts);
    const { id, totalBytes } = response;
    if (isComplete) this.#close(response);
    else if (needsEncoding(response)) this.#responsesToEncode.add(response);
    if (parts.length > 0 || isComplete || (response.wantsSize && !needsEncoding(response)))
      this.dependencies.reports.tell({ kind: "answer-parts", id, parts, totalBytes, complete: isComplete });
  }

  /**
   * Encodes the next parts of the response, and appends them to `parts`.
   *
   * @returns True if the response has no further parts.
   */
  #encode(response: OpenResponse, parts: Uint8Array[]): boolean {
    const { state, reports } = this.dependencies;
    if (!state.stateMachine.hasRowsAt(response.revision)) return true;
    try {
      for (
        let resumesLeft = GENERATOR_CALLS_PER_STEP;
        resumesLeft > 0 && needsEncoding(response);
        resumesLeft -= 1
      ) {
        const { done, value } = response.parts.next();
        if (done === true) return true;
        if (typeof value === "number") response.totalBytes = value;
        if (typeof value !== "object") continue;
        parts.push(value);
        response.encodedParts += 1;
        if (response.encodedParts * PART_BYTES >= response.totalBytes) return true;
      }
      return false;
    } catch (error) {
      reportResponseFailure(reports, "a large answer", error);
      return true;
    }
  }
}

function needsEncoding({ encodedParts, wantedParts, wantsSize, totalBytes }: OpenResponse): boolean {
  return encodedParts < wantedParts || (wantsSize && totalBytes === 0);
}

function oldestRevisionRead(op: ResponseOp): Revision {
  if (op.kind !== "txn") return op.response.unread?.request.revision ?? NO_REVISION;
  return op.response.responses.reduce(
    (oldest, inner) => Math.min(oldest, oldestRevisionRead(inner)) as Revision,
    NO_REVISION,
  );
}
