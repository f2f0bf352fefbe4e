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
  /** The id of the first response. Must differ between starts, or a gateway could mix up two responses. */
  readonly firstResponseId: bigint;
  /** See `MemoryBudget`. Default: no limit. */
  readonly inMemoryResponseBytes?: number;
}

export interface PartEncoderDependencies {
  /** Read again at each step, because a snapshot replaces the state machine. */
  readonly state: {
    readonly stateMachine: Pick<StateMachine, "current" | "hasRowsAt" | "leaseKeysIfSmall" | "scanLeaseKeys">;
  };
  readonly reports: ActorRef<ResponsePartsReport | ResponseFailedReport>;
  readonly clock: Clock;
}

interface OpenResponse {
  readonly id: bigint;
  readonly parts: ResponseParts;
  /** The oldest revision that it reads; Infinity if all its key-values are in memory. */
  readonly revision: Revision;
  /**
   * The bytes of the key-values that were read before the response was opened. They stay in memory until it
   * is closed.
   */
  readonly bufferedBytes: number;
  readonly openedAt: number;
  /** Until this time the physical compaction must keep `revision` for this response. */
  pinnedUntil: number;
  totalBytes: number;
  encodedParts: number;
  wantedParts: number;
  wantsSize: boolean;
}

/**
 * How long a large response may delay the physical compaction: `idle` after its last part, and `all` in
 * total. After that a compaction may abort the response.
 */
export const RESPONSE_PIN_MS = { idle: 60_000, all: 300_000 };
/**
 * How long a new response delays the compaction before its first request. A gateway that has received the
 * header says so within a second, so after this long it has probably missed the header.
 */
const FIRST_REQUEST_TIMEOUT_MS = 3000;
/** A lease's keys are sent in parts if together they are larger than this. */
const INLINE_KEYS_BYTES_MAX = 256 * 1024;
/**
 * How long a client may take to read the keys of a lease. It is limited because an open scan keeps RocksDB
 * from freeing memory and files.
 */
export const SCAN_MS_MAX = 300_000;
const NO_REVISION = Infinity as Revision;
/** How often one step resumes the generator of a response. A step takes a few milliseconds. */
const RESUMES_PER_STEP = 4;
const STEP_PAUSE_MS = 1;

/**
 * Encodes the parts of large responses when a gateway asks for them, so that a response that waits takes
 * little memory. The responses take turns, and between two steps the applier does its other work.
 */
export class PartEncoder {
  #nextId: bigint;
  readonly #open = new Map<bigint, OpenResponse>();
  /** The responses of which a gateway has requested a part. They share the memory budget for sorting. */
  readonly #started = new Set<OpenResponse>();
  /** The responses that have more parts to encode, in round-robin order. */
  readonly #due = new Set<OpenResponse>();
  /** Callbacks that abort the responses which keep scans of the state open. */
  readonly #scanAborts = new Set<() => void>();
  readonly #ranges: UnreadRangeReader;
  #bufferedBytes = 0;
  #isScheduled = false;
  #isPaused = false;

  constructor(
    options: PartEncoderOptions,
    private readonly dependencies: PartEncoderDependencies,
  ) {
    this.#nextId = options.firstResponseId;
    const { inMemoryResponseBytes: wholeResponseBytes = Infinity } = options;
    const sortedBytes = (): number => wholeResponseBytes / this.#started.size;
    this.#ranges = new UnreadRangeReader(() => dependencies.state.stateMachine.current, { sortedBytes });
  }

  /**
   * The oldest revision that an open response still reads, or Infinity. The physical compaction must not go
   * beyond it.
   */
  get neededRevision(): number {
    const now = this.dependencies.clock.now();
    let oldest = Infinity;
    for (const { revision, pinnedUntil: heldUntil } of this.#open.values())
      if (now < heldUntil) oldest = Math.min(oldest, revision);
    return oldest;
  }

  /** The bytes of the key-values that open responses keep in memory. */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /** @returns The id of the response. */
  openResponse(response: ResponseOp): bigint {
    return this.#add(
      responseParts(response, this.#ranges),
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
    // The header is a new array, because its buffer moves to another thread. The buffer of `EMPTY_BYTES`
    // could move only once.
    return { ok: true, bytes: new Uint8Array(0), large: this.#add(parts, NO_REVISION) };
  }

  /**
   * Yields the parts with a lease's keys. The store has no history of those keys, so two scans, one to
   * measure and one to encode, pin them as they are when the gateway requests the first part.
   *
   * @param end Ends this generator, which closes the scans.
   */
  *#scanLeaseKeys(lease: LeaseId, end: () => void): ResponseParts {
    const { state, clock } = this.dependencies;
    using sizeScan = state.stateMachine.scanLeaseKeys(lease);
    using encodeScan = state.stateMachine.scanLeaseKeys(lease);
    const timer = clock.setTimer(SCAN_MS_MAX, end);
    this.#scanAborts.add(end);
    try {
      yield* leaseKeyParts(sizeScan, encodeScan);
    } finally {
      timer.cancel();
      this.#scanAborts.delete(end);
    }
  }

  /** @returns The id of the response. */
  #add(parts: ResponseParts, revision: Revision, bufferedBytes = 0): bigint {
    const { reports, clock } = this.dependencies;
    const id = this.#nextId;
    this.#nextId += 1n;
    this.#bufferedBytes += bufferedBytes;
    this.#open.set(id, {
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
    // Reported before the result, so that `LargeResponses` knows the response when the gateway asks for its
    // first part.
    reports.tell({ kind: "answer-parts", id, parts: [], totalBytes: 0, complete: false });
    return id;
  }

  requestParts({ id, wantedParts: wanted, wantsSize }: ResponsePartsMessage): void {
    const response = this.#open.get(id);
    if (response === undefined) return;
    if (wanted === undefined) return this.#close(response);
    const { idle, all } = RESPONSE_PIN_MS;
    const progressedAt = wanted > response.wantedParts ? this.dependencies.clock.now() : response.openedAt;
    response.pinnedUntil = Math.min(
      response.openedAt + all,
      Math.max(response.pinnedUntil, progressedAt + idle),
    );
    response.wantedParts = wanted;
    response.wantsSize ||= wantsSize === true;
    if (wanted > 0 || response.wantsSize) this.#started.add(response);
    if (isDue(response)) this.#due.add(response);
    this.#schedule();
  }

  /** Called before the state is closed or replaced. */
  pause(): void {
    this.#isPaused = true;
    for (const end of this.#scanAborts) end();
  }

  resume(): void {
    this.#isPaused = false;
    this.#schedule();
  }

  #close(response: OpenResponse): void {
    response.parts.return();
    this.#bufferedBytes -= response.bufferedBytes;
    this.#open.delete(response.id);
    this.#started.delete(response);
    this.#due.delete(response);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#due.size === 0) return;
    this.#isScheduled = true;
    this.dependencies.clock.setTimer(STEP_PAUSE_MS, () => this.#step());
  }

  #step(): void {
    this.#isScheduled = false;
    const [response] = this.#due;
    if (response === undefined || this.#isPaused) return;
    // Start the timer before the work, so that the pause overlaps it and a single response isn't slowed down.
    this.#schedule();
    this.#due.delete(response);
    const parts: Uint8Array[] = [];
    const complete = this.#encode(response, parts);
    const { id, totalBytes } = response;
    if (complete) this.#close(response);
    else if (isDue(response)) this.#due.add(response);
    if (parts.length > 0 || complete || (response.wantsSize && !isDue(response)))
      this.dependencies.reports.tell({ kind: "answer-parts", id, parts, totalBytes, complete });
  }

  /**
   * Adds the next parts of the response to `parts`.
   *
   * @returns True if no more will follow.
   */
  #encode(response: OpenResponse, parts: Uint8Array[]): boolean {
    const { state, reports } = this.dependencies;
    if (!state.stateMachine.hasRowsAt(response.revision)) return true;
    try {
      for (let left = RESUMES_PER_STEP; left > 0 && isDue(response); left -= 1) {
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

function isDue({ encodedParts: encoded, wantedParts: wanted, wantsSize, totalBytes }: OpenResponse): boolean {
  return encoded < wanted || (wantsSize && totalBytes === 0);
}

function oldestRevisionRead(op: ResponseOp): Revision {
  if (op.kind !== "txn") return op.response.unread?.request.revision ?? NO_REVISION;
  return op.response.responses.reduce(
    (oldest, inner) => Math.min(oldest, oldestRevisionRead(inner)) as Revision,
    NO_REVISION,
  );
}
