import { createHash } from "node:crypto";
import { type Clock, messageOf, pause } from "@quorate/base";
import { processMemory } from "@quorate/memory";
import { StateChunks, StateLostError } from "@quorate/state-source";
import type { Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { EtcdSnapshot, SpoolFile } from "@quorate/etcd-data";
import { etcdserverpb } from "@quorate/protocol";
import type { LeaderTracker } from "../../routing/leader-tracker";
import type { MemberId } from "../../routing/leader-view";
import type { NodeQueries } from "../../routing/node-queries";
import { definiteFailure, type RequestFailure } from "../../call/request-failure";
import type { StreamSink } from "../../call/stream-method";

export interface SnapshotStreamOptions {
  /** The directory for the temporary file. */
  readonly directory: string;
  /** The members to read the state from, in order of preference. */
  readonly candidates: readonly MemberId[];
  /**
   * Settles when all earlier snapshots have been converted to etcd's file format. This snapshot reads nothing
   * before then.
   */
  readonly startAfter: Promise<unknown>;
}

export interface SnapshotDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly queries: NodeQueries;
  readonly tracker: LeaderTracker;
  /** Returns a random 53-bit id for a transfer of a member's state. */
  readonly randomTransferId: () => number;
}

/** The number of snapshot bytes in one response message, the same as in etcd. */
const BLOB_BYTES = 32 * 1024;
const FILE_READ_BYTES = 16 * BLOB_BYTES;
/** The etcd storage version of the file that `etcd-snapshot.ts` writes. */
const STORAGE_VERSION = "3.5.0";
/** The timeout of a read barrier, which confirms that a member has applied every acknowledged write. */
const READ_BARRIER_TIMEOUT_MS = 1000;
/**
 * The timing of the search for a member that has caught up, in milliseconds. `max` is the longest total wait,
 * and `pause` is the pause between two attempts.
 */
const CATCH_UP_MS = { max: 30_000, pause: 200 };
/**
 * The options for transferring a member's state to the gateway. There is no rate limit, because a client is
 * waiting for the snapshot.
 */
const TRANSFER_OPTIONS = {
  since: 0,
  bytesPerSecondMax: Infinity,
  windowChunks: 4,
  retryAfterMs: 2000,
  giveUpMs: 15_000,
};
/** The default limit on the memory for sorting while the snapshot file is written. */
const SORT_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Writes the state of a member to a temporary file in etcd's database format, then sends the file. The file
 * is needed because the first message already contains the total size. It also frees the member early if the
 * client is slow.
 *
 * The stream ends with a digest or with a failure, so a client can't mistake a part for the whole.
 */
export class SnapshotStream {
  #memberStateChunks: StateChunks | undefined;
  #cancelled = false;
  #resumeSending: (() => void) | undefined;
  readonly #conversionDone = Promise.withResolvers<void>();
  readonly #clientLeft = Promise.withResolvers<void>();

  constructor(
    private readonly options: SnapshotStreamOptions,
    private readonly dependencies: SnapshotDependencies,
    private readonly sink: StreamSink,
  ) {}

  /**
   * Settles when the temporary snapshot file is complete or has failed. The next snapshot may start then,
   * because sending a finished file takes little memory.
   */
  get converted(): Promise<void> {
    return this.#conversionDone.promise;
  }

  /**
   * Starts to convert and send the snapshot.
   *
   * @param onEnded Called with the outcome once the temporary file is closed.
   */
  start(onEnded: (outcome: RequestFailure | "sent" | "cancelled") => void): void {
    void this.#run().then((failure) => {
      onEnded(this.#cancelled ? "cancelled" : (failure ?? "sent"));
      if (!this.#cancelled) this.sink.end(failure);
    });
  }

  /** Called when the client has read everything sent so far. */
  drained(): void {
    this.#resumeSending?.();
  }

  /** Called when the client has left. */
  cancel(): void {
    this.#cancelled = true;
    this.#clientLeft.resolve();
    this.#memberStateChunks?.[Symbol.dispose]();
    this.#resumeSending?.();
  }

  /** Called when the gateway stops. */
  stop(): void {
    if (this.#cancelled) return;
    this.sink.end(definiteFailure("stopped"));
    this.cancel();
  }

  /** Converts and sends the snapshot, and returns the failure if there is one. Never rejects. */
  async #run(): Promise<RequestFailure | undefined> {
    try {
      await Promise.race([this.options.startAfter, this.#clientLeft.promise]);
      if (this.#cancelled) return undefined;
      const source = await this.#openMemberState();
      if (!(source instanceof StateChunks)) return source;
      await using file = await SpoolFile.create(this.options.directory);
      const fileBytes = await this.#writeFile(file, source);
      this.#conversionDone.resolve();
      await this.#send(file, fileBytes);
      return undefined;
    } catch (error) {
      if (error instanceof StateLostError) return definiteFailure("member-unreachable");
      return definiteFailure("internal", `the snapshot could not be made: ${messageOf(error)}`);
    } finally {
      this.#memberStateChunks?.[Symbol.dispose]();
      this.#conversionDone.resolve();
    }
  }

  /**
   * Starts a state transfer from a member that has applied every acknowledged write, as confirmed by a
   * quorum. If the cluster has no leader, any member's state is accepted, as in etcd.
   */
  async #openMemberState(): Promise<StateChunks | RequestFailure> {
    const { clock, tracker } = this.dependencies;
    const deadline = clock.now() + CATCH_UP_MS.max;
    for (;;) {
      const sourceOrFailure = await this.#openFirstCandidate(true);
      if (sourceOrFailure !== undefined) return sourceOrFailure;
      if (tracker.isLeaderMissing)
        return (await this.#openFirstCandidate(false)) ?? definiteFailure("member-unreachable");
      if (clock.now() >= deadline) return definiteFailure("member-unreachable");
      await pause(CATCH_UP_MS.pause, clock);
    }
  }

  /**
   * Opens the state of the first candidate that can provide it. Returns `undefined` if no member responds.
   */
  async #openFirstCandidate(mustBeUpToDate: boolean): Promise<StateChunks | RequestFailure | undefined> {
    let wasAnyMemberBusy = false;
    for (const member of this.options.candidates) {
      const isEligible = !mustBeUpToDate || (await this.#confirmUpToDate(member));
      if (this.#cancelled) return definiteFailure("stopped");
      if (!isEligible) continue;
      const { randomTransferId } = this.dependencies;
      this.#memberStateChunks = new StateChunks(
        { ...TRANSFER_OPTIONS, member, transfer: randomTransferId() },
        this.dependencies,
      );
      const response = await this.#memberStateChunks.open();
      if (response === "open") return this.#memberStateChunks;
      wasAnyMemberBusy ||= response === "busy";
      this.#memberStateChunks[Symbol.dispose]();
    }
    return wasAnyMemberBusy ? definiteFailure("too-many-requests") : undefined;
  }

  #confirmUpToDate(member: MemberId): Promise<boolean> {
    return new Promise((resolve) =>
      this.dependencies.queries.readBarrier(member, READ_BARRIER_TIMEOUT_MS, resolve),
    );
  }

  async #writeFile(file: SpoolFile, source: StateChunks): Promise<number> {
    const sortBytesMax = processMemory()?.budget.sortBytes ?? SORT_BYTES_MAX;
    const options = { directory: this.options.directory, sortBytesMax };
    await using snapshot = new EtcdSnapshot(options, { file });
    for await (const { columns } of source.chunks()) await snapshot.add(columns);
    source[Symbol.dispose]();
    return await snapshot.end();
  }

  async #send(file: SpoolFile, fileBytes: number): Promise<void> {
    const digest = createHash("sha256");
    for (let offset = 0; offset < fileBytes; offset += FILE_READ_BYTES) {
      const part = await file.read(offset, Math.min(FILE_READ_BYTES, fileBytes - offset));
      digest.update(part);
      for (let offsetInPart = 0; offsetInPart < part.length; offsetInPart += BLOB_BYTES) {
        const blob = part.subarray(offsetInPart, offsetInPart + BLOB_BYTES);
        await this.#sendBlob(blob, fileBytes - offset - offsetInPart - blob.length);
        if (this.#cancelled) return;
      }
    }
    await this.#sendBlob(digest.digest(), 0);
  }

  async #sendBlob(blob: Uint8Array, remainingBytes: number): Promise<void> {
    if (this.#cancelled) return;
    const message = { remainingBytes, blob, version: STORAGE_VERSION };
    const canSendMore = this.sink.send(etcdserverpb.SnapshotResponse.encode(message).finish());
    if (canSendMore) return;
    await new Promise<void>((resolve) => (this.#resumeSending = resolve));
    this.#resumeSending = undefined;
  }
}
