import { type ActorRef, type Clock, hexId, type Timer, BytePacer } from "@quorate/base";
import type { MemberId, RaftEffect } from "@quorate/raft";
import { ChunkFetcher, type ChunkOutcome } from "@quorate/state-source";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import { encodeSnapshotChunkRequest, type Subjects } from "@quorate/wire";
import type { SnapshotMessage, SnapshotReport } from "../messages/snapshot-messages";

export interface SnapshotFetcherOptions {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /** The flow-control window: the maximum number of chunks that are requested but not yet written. */
  readonly windowChunks: number;
  /** The rate limit of the fetch, so that it doesn't delay Raft messages. */
  readonly bytesPerSecondMax: number;
  /** The timeout of one chunk request. The request is then sent again. */
  readonly responseTimeoutMs: number;
  /** The time without a response after which the fetch is given up. See {@link ChunkFetcher}. */
  readonly giveUpMs: number;
}

/** Raft's instruction to fetch a snapshot from another member. */
type FetchEffect = Extract<RaftEffect, { kind: "fetch-snapshot" }>;

/**
 * The progress of a snapshot fetch, counted in chunks. Chunks before `written` are on disk, chunks before
 * `next` have been passed to the applier, and chunks before `requested` have been requested. So `written` <=
 * `next` <= `requested` <= `written` + `windowChunks`.
 */
interface SnapshotFetchProgress {
  /** Raft's instruction that started this fetch. It names the sender, the snapshot and the transfer id. */
  readonly fetch: FetchEffect;
  readonly chunks: ChunkFetcher;
  readonly startedAt: number;
  written: number;
  next: number;
  requested: number;
  /** The number of chunks in the snapshot. Infinity until the final chunk has arrived. */
  total: number;
  /** Chunks that wait for an earlier chunk to arrive, by sequence number. */
  readonly outOfOrder: Map<number, Uint8Array>;
  /** The total size of the chunks received so far. */
  bytes: number;
  /** The rate limiter for this fetch. */
  readonly pacer: BytePacer;
  /** The size of the most recent chunk, which serves as the estimate for the next chunk. */
  chunkBytes: number;
  /** Requests more chunks when the rate limiter's wait is over. */
  timer: Timer | undefined;
}

const FAILURE_MESSAGES = {
  gone: "its sender does not hold it any more",
  silent: "no answer",
  malformed: "a malformed chunk",
};

/**
 * Fetches a snapshot chunk by chunk, and passes the chunks to the applier in order. It fetches only as fast
 * as the applier writes.
 */
export class SnapshotFetcher {
  #currentFetch: SnapshotFetchProgress | undefined;

  constructor(
    private readonly options: SnapshotFetcherOptions,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
      readonly logger: Logger;
      readonly applier: ActorRef<SnapshotMessage>;
      readonly raft: ActorRef<
        | { readonly kind: "snapshot-staged"; readonly transfer: number }
        | { readonly kind: "snapshot-failed"; readonly transfer: number }
      >;
    },
  ) {}

  fetch(fetch: FetchEffect): void {
    this.#stop();
    const { applier, clock, logger } = this.dependencies;
    const { from, transfer, snapshot } = fetch;
    const now = clock.now();
    const progress: SnapshotFetchProgress = {
      fetch,
      chunks: this.#createChunkFetcher(fetch),
      startedAt: now,
      written: 0,
      next: 0,
      requested: 0,
      total: Infinity,
      outOfOrder: new Map(),
      bytes: 0,
      pacer: new BytePacer(this.options.bytesPerSecondMax, now),
      chunkBytes: 0,
      timer: undefined,
    };
    this.#currentFetch = progress;
    logger.info("fetching a snapshot", { from: hexId(from), index: snapshot.index, transfer });
    applier.tell({ kind: "snapshot-stage", transfer, snapshot });
    this.#requestChunks(progress);
  }

  discard(transferId: number): void {
    if (this.#currentFetch?.fetch.transfer === transferId) this.#stop();
    this.dependencies.applier.tell({ kind: "snapshot-discard", transfer: transferId });
  }

  close(): void {
    this.#stop();
  }

  handleReport(
    report: Extract<SnapshotReport, { kind: "snapshot-written" | "snapshot-staged" | "snapshot-rejected" }>,
  ): void {
    const progress = this.#currentFetch;
    if (progress?.fetch.transfer !== report.transfer) return;
    switch (report.kind) {
      case "snapshot-written":
        progress.written = report.chunks;
        return this.#requestChunks(progress);
      case "snapshot-rejected":
        return this.#fail(progress, report.why);
      case "snapshot-staged": {
        const { clock, logger, raft } = this.dependencies;
        const { fetch, bytes, total, startedAt } = progress;
        this.#stop();
        const elapsedMs = Math.round(clock.now() - startedAt);
        logger.info("fetched a snapshot", {
          index: fetch.snapshot.index,
          bytes,
          chunks: total,
          ms: elapsedMs,
        });
        return raft.tell({ kind: "snapshot-staged", transfer: report.transfer });
      }
    }
  }

  /** Requests as many chunks as the flow-control window and the rate limit allow. */
  #requestChunks(progress: SnapshotFetchProgress): void {
    const { windowChunks } = this.options;
    const now = this.dependencies.clock.now();
    while (progress.requested < Math.min(progress.written + windowChunks, progress.total)) {
      const waitMs = progress.pacer.waitMs(now);
      if (waitMs > 0) {
        progress.timer ??= this.dependencies.clock.setTimer(waitMs, () => {
          progress.timer = undefined;
          if (progress === this.#currentFetch) this.#requestChunks(progress);
        });
        return;
      }
      const sequence = progress.requested;
      progress.requested += 1;
      // A chunk's expected size is charged to the rate limiter when the chunk is requested. Otherwise a whole
      // window of chunks would be requested in a burst, which would delay the sender's writes.
      progress.pacer.charge(0, now); // time spent stalled must not build up credit for a burst
      progress.pacer.charge(progress.chunkBytes, now);
      const expectedBytes = progress.chunkBytes;
      progress.chunks.fetch(sequence, (outcome) => this.#onChunkFetched(progress, outcome, expectedBytes));
    }
  }

  #createChunkFetcher({ from, transfer }: FetchEffect): ChunkFetcher {
    const { clusterId, memberId, responseTimeoutMs, giveUpMs } = this.options;
    return new ChunkFetcher(
      {
        subject: this.dependencies.subjects.snapshot(memberId, from),
        request: (sequence, part) => encodeSnapshotChunkRequest({ clusterId, transfer, sequence, part }),
        retryAfterMs: responseTimeoutMs,
        giveUpMs,
      },
      this.dependencies,
    );
  }

  #onChunkFetched(progress: SnapshotFetchProgress, chunk: ChunkOutcome, expectedBytes: number): void {
    if (progress !== this.#currentFetch) return;
    if (typeof chunk === "string") return this.#fail(progress, FAILURE_MESSAGES[chunk]);
    const { clock, applier } = this.dependencies;
    const { sequence, encoded: bytes } = chunk;
    progress.pacer.charge(bytes.length - expectedBytes, clock.now());
    progress.bytes += bytes.length;
    progress.chunkBytes = bytes.length;
    if (chunk.summary !== undefined) progress.total = sequence + 1;
    progress.outOfOrder.set(sequence, bytes);
    for (let nextChunk = progress.outOfOrder.get(progress.next); nextChunk !== undefined;) {
      progress.outOfOrder.delete(progress.next);
      progress.next += 1;
      applier.tell({ kind: "snapshot-write", transfer: progress.fetch.transfer, chunk: nextChunk });
      nextChunk = progress.outOfOrder.get(progress.next);
    }
  }

  #fail(progress: SnapshotFetchProgress, why: string): void {
    const { applier, raft, logger } = this.dependencies;
    const { from, transfer: transferId, snapshot } = progress.fetch;
    this.#stop();
    logger.warn("a snapshot could not be fetched", { from: hexId(from), index: snapshot.index, why });
    applier.tell({ kind: "snapshot-discard", transfer: transferId });
    raft.tell({ kind: "snapshot-failed", transfer: transferId });
  }

  #stop(): void {
    const progress = this.#currentFetch;
    this.#currentFetch = undefined;
    progress?.timer?.cancel();
    progress?.chunks.giveUp();
  }
}
