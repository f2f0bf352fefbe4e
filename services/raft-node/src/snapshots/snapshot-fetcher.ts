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
  /** Chunks that may be requested or not written yet, at once. */
  readonly windowChunks: number;
  /** Limits the speed, so that Raft's own messages go first. */
  readonly bytesPerSecondMax: number;
  /** The timeout of one request, and the time after which the fetch is given up. See {@link ChunkFetcher}. */
  readonly responseTimeoutMs: number;
  readonly giveUpMs: number;
}

type FetchEffect = Extract<RaftEffect, { kind: "fetch-snapshot" }>;

/**
 * The progress of a fetch. `written` <= `next` <= `requested` <= `written` + window. Chunks before `written`
 * are on disk, those before `next` are with the applier, and those before `requested` are requested.
 */
interface Transfer {
  readonly fetch: FetchEffect;
  readonly chunks: ChunkFetcher;
  readonly startedAt: number;
  written: number;
  next: number;
  requested: number;
  /** The number of chunks. Infinity until the last one has arrived. */
  total: number;
  /** Chunks that arrived before a missing one. */
  readonly outOfOrder: Map<number, Uint8Array>;
  bytes: number;
  readonly pacer: BytePacer;
  /** The size of the last chunk. The next one is expected to have as much. */
  chunkBytes: number;
  timer: Timer | undefined;
}

const FAILURE_MESSAGES = {
  gone: "its sender does not hold it any more",
  silent: "no answer",
  malformed: "a malformed chunk",
};

/**
 * Fetches a snapshot chunk by chunk, and gives the chunks to the applier in their order, only as fast as it
 * writes them.
 */
export class SnapshotFetcher {
  #transfer: Transfer | undefined;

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
    const progress: Transfer = {
      fetch,
      chunks: this.#chunkFetcher(fetch),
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
    this.#transfer = progress;
    logger.info("fetching a snapshot", { from: hexId(from), index: snapshot.index, transfer });
    applier.tell({ kind: "snapshot-stage", transfer, snapshot });
    this.#requestChunks(progress);
  }

  discard(transfer: number): void {
    if (this.#transfer?.fetch.transfer === transfer) this.#stop();
    this.dependencies.applier.tell({ kind: "snapshot-discard", transfer });
  }

  close(): void {
    this.#stop();
  }

  handleReport(
    report: Extract<SnapshotReport, { kind: "snapshot-written" | "snapshot-staged" | "snapshot-rejected" }>,
  ): void {
    const transfer = this.#transfer;
    if (transfer?.fetch.transfer !== report.transfer) return;
    switch (report.kind) {
      case "snapshot-written":
        transfer.written = report.chunks;
        return this.#requestChunks(transfer);
      case "snapshot-rejected":
        return this.#fail(transfer, report.why);
      case "snapshot-staged": {
        const { clock, logger, raft } = this.dependencies;
        const { fetch, bytes, total, startedAt } = transfer;
        this.#stop();
        const ms = Math.round(clock.now() - startedAt);
        logger.info("fetched a snapshot", { index: fetch.snapshot.index, bytes, chunks: total, ms });
        return raft.tell({ kind: "snapshot-staged", transfer: report.transfer });
      }
    }
  }

  /** Requests as many chunks as the window and the speed allow. */
  #requestChunks(transfer: Transfer): void {
    const { windowChunks } = this.options;
    const now = this.dependencies.clock.now();
    while (transfer.requested < Math.min(transfer.written + windowChunks, transfer.total)) {
      const waitMs = transfer.pacer.waitMs(now);
      if (waitMs > 0) {
        transfer.timer ??= this.dependencies.clock.setTimer(waitMs, () => {
          transfer.timer = undefined;
          if (transfer === this.#transfer) this.#requestChunks(transfer);
        });
        return;
      }
      const sequence = transfer.requested;
      transfer.requested += 1;
      // A request counts against the rate at once. Otherwise a whole window would be requested together, and
      // delay the sender's writes.
      transfer.pacer.charge(0, now); // the time of a stall gives no credit
      transfer.pacer.charge(transfer.chunkBytes, now);
      const expectedBytes = transfer.chunkBytes;
      transfer.chunks.fetch(sequence, (outcome) => this.#fetched(transfer, outcome, expectedBytes));
    }
  }

  #chunkFetcher({ from, transfer }: FetchEffect): ChunkFetcher {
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

  #fetched(transfer: Transfer, chunk: ChunkOutcome, expectedBytes: number): void {
    if (transfer !== this.#transfer) return;
    if (typeof chunk === "string") return this.#fail(transfer, FAILURE_MESSAGES[chunk]);
    const { clock, applier } = this.dependencies;
    const { sequence, encoded: bytes } = chunk;
    transfer.pacer.charge(bytes.length - expectedBytes, clock.now());
    transfer.bytes += bytes.length;
    transfer.chunkBytes = bytes.length;
    if (chunk.summary !== undefined) transfer.total = sequence + 1;
    transfer.outOfOrder.set(sequence, bytes);
    for (let next = transfer.outOfOrder.get(transfer.next); next !== undefined;) {
      transfer.outOfOrder.delete(transfer.next);
      transfer.next += 1;
      applier.tell({ kind: "snapshot-write", transfer: transfer.fetch.transfer, chunk: next });
      next = transfer.outOfOrder.get(transfer.next);
    }
  }

  #fail(transfer: Transfer, why: string): void {
    const { applier, raft, logger } = this.dependencies;
    const { from, transfer: transferId, snapshot } = transfer.fetch;
    this.#stop();
    logger.warn("a snapshot could not be fetched", { from: hexId(from), index: snapshot.index, why });
    applier.tell({ kind: "snapshot-discard", transfer: transferId });
    raft.tell({ kind: "snapshot-failed", transfer: transferId });
  }

  #stop(): void {
    const transfer = this.#transfer;
    this.#transfer = undefined;
    transfer?.timer?.cancel();
    transfer?.chunks.giveUp();
  }
}
