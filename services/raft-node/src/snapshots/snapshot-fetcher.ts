import { type ActorRef, type Clock, hexId, type Timer, BytePacer } from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import type { MemberId, RaftEffect } from "@quorate/raft";
import type { Logger } from "@quorate/service";
import type { RequestResult, Transport } from "@quorate/transport";
import { decodeSnapshotChunk, encodeSnapshotChunkRequest, type Subjects } from "@quorate/wire";
import type { SnapshotMessage, SnapshotReport } from "../messages/snapshot-messages";

export interface SnapshotFetcherOptions {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /** Chunks that may be requested or not written yet, at once. */
  readonly windowChunks: number;
  /** Limits the speed, so that Raft's own messages go first. */
  readonly bytesPerSecondMax: number;
  /** A chunk that has not arrived after this many milliseconds is requested again. */
  readonly answerMs: number;
  /** The transfer fails after this many milliseconds without progress. */
  readonly giveUpMs: number;
}

type Fetch = Extract<RaftEffect, { kind: "fetch-snapshot" }>;

/**
 * `written` <= `next` <= `asked` <= `written` + window. Chunks before `written` are on disk, those before `next` are
 * with the applier, those before `asked` are requested.
 */
interface Transfer {
  readonly fetch: Fetch;
  readonly startedAt: number;
  written: number;
  next: number;
  asked: number;
  /** The number of chunks. Infinity until the last one has arrived. */
  total: number;
  /** Chunks that arrived before a missing one. */
  readonly early: Map<number, Uint8Array>;
  bytes: number;
  progressAt: number;
  readonly pacer: BytePacer;
  /** The size of the last chunk. The next one is expected to have as much. */
  chunkBytes: number;
  timer: Timer | undefined;
}

/**
 * Fetches a snapshot chunk by chunk. The receiver requests each chunk, so it simply repeats the request for a lost or
 * late one. After a reconnection it goes on where it was.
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

  fetch(fetch: Fetch): void {
    this.#stop();
    const { applier, clock, logger } = this.dependencies;
    const { from, transfer, snapshot } = fetch;
    const now = clock.now();
    const begun: Transfer = {
      fetch,
      startedAt: now,
      written: 0,
      next: 0,
      asked: 0,
      total: Infinity,
      early: new Map(),
      bytes: 0,
      progressAt: now,
      pacer: new BytePacer(this.options.bytesPerSecondMax, now),
      chunkBytes: 0,
      timer: undefined,
    };
    this.#transfer = begun;
    logger.info("fetching a snapshot", { from: hexId(from), index: snapshot.index, transfer });
    applier.tell({ kind: "snapshot-stage", transfer, snapshot });
    this.#ask(begun);
  }

  discard(transfer: number): void {
    if (this.#transfer?.fetch.transfer === transfer) this.#stop();
    this.dependencies.applier.tell({ kind: "snapshot-discard", transfer });
  }

  close(): void {
    this.#stop();
  }

  report(
    report: Extract<SnapshotReport, { kind: "snapshot-written" | "snapshot-staged" | "snapshot-rejected" }>,
  ): void {
    const transfer = this.#transfer;
    if (transfer?.fetch.transfer !== report.transfer) return;
    switch (report.kind) {
      case "snapshot-written":
        transfer.written = report.chunks;
        return this.#ask(transfer);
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
  #ask(transfer: Transfer): void {
    const { windowChunks } = this.options;
    const now = this.dependencies.clock.now();
    while (transfer.asked < Math.min(transfer.written + windowChunks, transfer.total)) {
      const waitMs = transfer.pacer.waitMs(now);
      if (waitMs > 0) {
        transfer.timer ??= this.dependencies.clock.setTimer(waitMs, () => {
          transfer.timer = undefined;
          if (transfer === this.#transfer) this.#ask(transfer);
        });
        return;
      }
      const sequence = transfer.asked;
      transfer.asked += 1;
      // A request counts at once. Otherwise a whole window would be asked for together, and hold up the sender's writes.
      transfer.pacer.count(0, now); // the time of a stall gives no credit
      transfer.pacer.count(transfer.chunkBytes, now);
      this.#request(transfer, sequence, transfer.chunkBytes);
    }
  }

  #request(transfer: Transfer, sequence: number, expectedBytes: number): void {
    const { transport, subjects, clock } = this.dependencies;
    const { clusterId, memberId, answerMs } = this.options;
    const { from, transfer: number } = transfer.fetch;
    const request = encodeSnapshotChunkRequest({ clusterId, transfer: number, sequence });
    const askedAt = clock.now();
    transport.request(subjects.snapshot(memberId, from), request, { timeoutMs: answerMs }, (result) => {
      if (transfer !== this.#transfer || sequence >= transfer.total) return;
      if (result.kind === "answer") {
        transfer.pacer.count(result.payload.length - expectedBytes, clock.now());
        return this.#answered(transfer, sequence, result);
      }
      if (clock.now() - transfer.progressAt >= this.options.giveUpMs)
        return this.#fail(transfer, `no answer (${result.kind})`);
      // Waits as long as a timeout takes. An immediate error would otherwise cause a loop of requests.
      clock.setTimer(Math.max(0, askedAt + answerMs - clock.now()), () => {
        if (transfer === this.#transfer) this.#request(transfer, sequence, expectedBytes);
      });
    });
  }

  #answered(
    transfer: Transfer,
    sequence: number,
    { payload }: Extract<RequestResult, { kind: "answer" }>,
  ): void {
    const bytes = Uint8Array.from(payload); // a copy, because the receive buffer is reused and the chunk moves to another thread
    const chunk = tryDecode(decodeSnapshotChunk, bytes);
    if (chunk === undefined || chunk === "gone" || chunk.sequence !== sequence)
      return this.#fail(
        transfer,
        chunk === "gone" ? "its sender does not hold it any more" : "a malformed chunk",
      );
    const { clock, applier } = this.dependencies;
    transfer.progressAt = clock.now();
    transfer.bytes += bytes.length;
    transfer.chunkBytes = bytes.length;
    if (chunk.summary !== undefined) transfer.total = sequence + 1;
    transfer.early.set(sequence, bytes);
    for (let next = transfer.early.get(transfer.next); next !== undefined;) {
      transfer.early.delete(transfer.next);
      transfer.next += 1;
      applier.tell({ kind: "snapshot-write", transfer: transfer.fetch.transfer, chunk: next });
      next = transfer.early.get(transfer.next);
    }
  }

  #fail(transfer: Transfer, why: string): void {
    const { applier, raft, logger } = this.dependencies;
    const { from, transfer: number, snapshot } = transfer.fetch;
    this.#stop();
    logger.warn("a snapshot could not be fetched", { from: hexId(from), index: snapshot.index, why });
    applier.tell({ kind: "snapshot-discard", transfer: number });
    raft.tell({ kind: "snapshot-failed", transfer: number });
  }

  #stop(): void {
    this.#transfer?.timer?.cancel();
    this.#transfer = undefined;
  }
}
