import { type ActorRef, compareBytes, EMPTY_BYTES } from "@quorate/base";
import { DecodeError } from "@quorate/protocol";
import type { Configuration, SnapshotHead } from "@quorate/raft";
import { isStateColumn, type StateColumn } from "@quorate/state-machine";
import type { KeyValueBatch, KeyValueStore } from "@quorate/storage";
import { chainChunk, decodeSnapshotChunk, decodeSnapshotRows, type SnapshotSummary } from "@quorate/wire";
import { reportResponseFailure } from "../responses/response-failure";
import type { ResponseFailedReport } from "../messages/applier-messages";
import type { AppliedState } from "../disk/applied-state";
import type { SnapshotReport } from "../messages/snapshot-messages";

interface IncomingSnapshot {
  /** The id of the transfer that delivers this snapshot. */
  readonly transfer: number;
  readonly snapshot: SnapshotHead;
  /**
   * Chunks that arrived before the staging database was open. The fetcher's flow-control window limits their
   * number.
   */
  readonly waiting: Uint8Array[];
  /** The staging database. `undefined` while it is being opened. */
  store: KeyValueStore<StateColumn> | undefined;
  /** The number of chunks written so far. */
  chunks: number;
  /** The hash chain over the chunks that were written so far. */
  chain: Uint8Array;
  /** The number of rows written so far. */
  rows: number;
  /** The size of the keys and values written so far. */
  bytes: number;
}

/**
 * Writes the chunks of an incoming snapshot to a staging database. That database replaces the member's state
 * only after all checks have passed.
 */
export class SnapshotStaging {
  #incoming: IncomingSnapshot | undefined;
  /** The id of the transfer whose snapshot is complete and checked ("sealed"), and ready to be installed. */
  #sealedTransferId: number | undefined;

  constructor(
    private readonly dependencies: {
      readonly state: AppliedState;
      readonly reports: ActorRef<SnapshotReport | ResponseFailedReport>;
    },
  ) {}

  begin(transfer: number, snapshot: SnapshotHead): void {
    const incoming: IncomingSnapshot = {
      transfer,
      snapshot,
      waiting: [],
      store: undefined,
      chunks: 0,
      chain: EMPTY_BYTES,
      rows: 0,
      bytes: 0,
    };
    this.#incoming = incoming;
    this.#sealedTransferId = undefined;
    this.dependencies.state.storage.stage((store) => {
      incoming.store = store;
      for (const chunk of incoming.waiting) this.write(transfer, chunk);
    });
  }

  write(transfer: number, chunk: Uint8Array): void {
    const incoming = this.#incoming;
    if (incoming?.transfer !== transfer) return;
    if (incoming.store === undefined) {
      incoming.waiting.push(chunk);
      return;
    }
    const problem = this.#writeChunk(incoming, incoming.store, chunk);
    const { reports } = this.dependencies;
    if (problem === undefined) {
      return reports.tell({ kind: "snapshot-written", transfer, chunks: incoming.chunks });
    }
    this.discard(transfer);
    reports.tell({ kind: "snapshot-rejected", transfer, why: problem });
  }

  discard(transfer: number): void {
    if (this.#incoming?.transfer !== transfer && this.#sealedTransferId !== transfer) return;
    this.#incoming = undefined;
    this.#sealedTransferId = undefined;
    this.dependencies.state.storage.discard();
  }

  /**
   * Checks a chunk and writes its rows.
   *
   * @returns What is wrong with the chunk, if anything.
   */
  #writeChunk(
    incoming: IncomingSnapshot,
    store: KeyValueStore<StateColumn>,
    encodedChunk: Uint8Array,
  ): string | undefined {
    try {
      const chunk = decodeSnapshotChunk(encodedChunk);
      if (chunk === "gone" || chunk.sequence !== incoming.chunks) return "a chunk is out of order";
      incoming.chain = chainChunk(incoming.chain, chunk.rows);
      if (compareBytes(incoming.chain, chunk.chain) !== 0)
        return "a chunk does not continue the one before it";
      const batch = store.batch();
      const problem = this.#putRows(incoming, batch, chunk.rows);
      if (problem !== undefined) return problem;
      // The sync of the last batch makes all earlier ones durable as well.
      batch.write({ sync: chunk.summary !== undefined });
      incoming.chunks += 1;
      return chunk.summary === undefined ? undefined : this.#verifyAndSeal(incoming, store, chunk.summary);
    } catch (error) {
      if (error instanceof DecodeError) return error.message;
      return reportResponseFailure(this.dependencies.reports, "a snapshot of another member", error);
    }
  }

  #putRows(
    incoming: IncomingSnapshot,
    batch: KeyValueBatch<StateColumn>,
    encodedRows: Uint8Array,
  ): string | undefined {
    for (const { column, keys, values } of decodeSnapshotRows(encodedRows)) {
      if (!isStateColumn(column)) return `column "${column}" is unknown: the sender may run a newer build`;
      for (let index = 0; index < keys.length; index += 1) {
        batch.put(column, keys[index]!, values[index]!);
        incoming.bytes += keys[index]!.length + values[index]!.length;
      }
      incoming.rows += keys.length;
    }
    return undefined;
  }

  #verifyAndSeal(
    incoming: IncomingSnapshot,
    store: KeyValueStore<StateColumn>,
    summary: SnapshotSummary,
  ): string | undefined {
    const { transfer, snapshot, rows, bytes } = incoming;
    if (rows !== summary.rows || bytes !== summary.bytes)
      return `${rows} rows of ${bytes} bytes came, and ${summary.rows} of ${summary.bytes} were sent`;
    // The staged state must have the log position and the members that the leader announced for this
    // snapshot.
    const { position, membership } = this.dependencies.state.stateMachineOn(store);
    const { index, term, revision, effectHash } = position;
    if (index !== snapshot.index || term !== snapshot.term) return `it is at index ${index} of term ${term}`;
    if (revision !== summary.revision || effectHash !== summary.effectHash) return "its effect hash differs";
    if (membership.isBootstrapped && !isSameConfiguration(membership.configuration, snapshot.configuration))
      return "its members differ";
    this.#incoming = undefined;
    this.#sealedTransferId = transfer;
    this.dependencies.state.storage.seal(snapshot.index, () => {
      this.dependencies.reports.tell({ kind: "snapshot-staged", transfer });
    });
    return undefined;
  }
}

function isSameConfiguration(a: Configuration, b: Configuration): boolean {
  if (a.incomingObject !== b.incomingObject || a.outgoingObject !== b.outgoingObject) return false;
  return (["incoming", "outgoing", "learners"] as const).every(
    (list) =>
      a[list].length === b[list].length && a[list].every((member, index) => member === b[list][index]),
  );
}
