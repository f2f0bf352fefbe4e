import { hexId } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import {
  MetadataChanges,
  hasEventAfter,
  keysAddedAfter,
  RevisionDigest,
  stateDigest,
  StatePosition,
  type StateChunk,
  type StateChunks,
} from "@quorate/state-source";
import { encodeSnapshotRows, type ColumnRows, type NodeStatus } from "@quorate/wire";
import {
  type PreviousBackupEnd,
  DivergedError,
  SourceError,
  type StateTotal,
  withSourceErrors,
} from "./backup-source";

/** Reads a member's state. The first chunk is read at once, because it has the revision of the state. */
export class MemberStateReader implements Disposable {
  readonly revision: number;
  readonly compactRevision: number;
  readonly appliedIndex: number;
  readonly member: MemberId;
  /** The size of the member's store. */
  readonly storedBytes: number;
  /**
   * The total size of the chunks read so far. At the end of a full backup, this is close to `storedBytes`.
   */
  bytesRead = 0;
  readonly #metadataChanges = new MetadataChanges();
  /**
   * The hash of the events of this state's last revision, by which the next backup checks that it continues
   * this one.
   */
  readonly #endDigest: RevisionDigest;
  /**
   * The hash of the events at the previous backup's last revision. Set only if the member resends that
   * revision, so that the events can be compared with the backup.
   */
  readonly #overlapDigest: RevisionDigest | undefined;
  /**
   * The rows that were read only for the comparison with the previous backup, and are left out of the new
   * backup.
   */
  readonly #skippedOverlap = { rows: 0, bytes: 0 };
  /** The number of keys. For an incremental backup, the change in that number since the previous backup. */
  #keyCount = 0;

  private constructor(
    { memberId, storedBytes }: NodeStatus,
    private readonly firstChunk: StateChunk,
    private readonly remainingChunks: AsyncIterator<StateChunk>,
    private readonly source: StateChunks,
    private readonly previousBackup: PreviousBackupEnd | undefined,
  ) {
    const positionReader = new StatePosition();
    positionReader.add(firstChunk.columns);
    const { position } = positionReader;
    this.revision = position.revision;
    this.compactRevision = position.compactRevision;
    this.appliedIndex = position.index;
    this.member = memberId;
    this.storedBytes = storedBytes;
    this.#endDigest = new RevisionDigest(this.revision);
    if (previousBackup?.endDigest === undefined) return;
    const resendsPreviousRevision =
      this.compactRevision <= previousBackup.revision && previousBackup.revision <= this.revision;
    this.#overlapDigest = resendsPreviousRevision ? new RevisionDigest(previousBackup.revision) : undefined;
  }

  /**
   * Reads the first chunk, and returns a reader for the whole state.
   *
   * @param source The member's chunks. The reader disposes of `source` when the reader itself is disposed of.
   * @throws {SourceError} The member sent no state.
   */
  static async begin(
    source: StateChunks,
    member: NodeStatus,
    previousBackup?: PreviousBackupEnd,
  ): Promise<MemberStateReader> {
    try {
      const chunks = source.chunks();
      const firstResult = await withSourceErrors(chunks.next());
      if (firstResult.done === true)
        throw new SourceError("lost", `Member ${hexId(member.memberId)} sent no state`);
      return new MemberStateReader(member, firstResult.value, chunks, source, previousBackup);
    } catch (error) {
      source[Symbol.dispose]();
      throw error;
    }
  }

  /**
   * Yields the encoded rows, leaving out the rows that the previous backup already has.
   *
   * @throws {DivergedError}
   * @throws {SourceError} The member stopped sending.
   */
  async *chunks(): AsyncGenerator<Uint8Array> {
    for (
      let chunk: IteratorResult<StateChunk> = { done: false, value: this.firstChunk };
      chunk.done !== true;
      chunk = await withSourceErrors(this.remainingChunks.next())
    ) {
      this.#updateCountsAndDigests(chunk.value);
      if (this.#overlapDigest?.isComplete === true) this.#checkOverlap();
      const bytes = this.#withoutOverlap(chunk.value);
      this.bytesRead += bytes.length;
      yield bytes;
    }
    this.#checkOverlap();
  }

  /**
   * Returns whether the member has the same events as the previous backup at that backup's last revision.
   * Call this method instead of `chunks`. It reads only as much as the comparison needs.
   *
   * @returns `undefined` if the member can't provide the events of that revision.
   */
  async continues(): Promise<boolean | undefined> {
    if (this.#overlapDigest === undefined) return undefined;
    try {
      for await (const _chunk of this.chunks()) if (this.#overlapDigest.isComplete) break;
      return true;
    } catch (error) {
      if (error instanceof DivergedError) return false;
      throw error;
    }
  }

  /** Reads all rows, and returns their `stateDigest`. Call this method instead of `chunks`. */
  async digest(): Promise<string> {
    const digest = await stateDigest(this.chunks());
    // Reads the remaining chunks too, because the last chunk carries the totals.
    while ((await withSourceErrors(this.remainingChunks.next())).done !== true);
    return digest;
  }

  /**
   * Reads all rows, and reports the changes that don't concern keys: a hash of the metadata, and whether
   * leases have changed. Call this method instead of `chunks`.
   */
  async otherChanges(
    afterIndex: number,
  ): Promise<{ readonly metaDigest: string; readonly changesLeases: boolean }> {
    for await (const _chunk of this.chunks());
    return { metaDigest: this.metaDigest, changesLeases: this.#metadataChanges.changesLeases(afterIndex) };
  }

  /**
   * A hash of the state's metadata rows (see {@link MetadataChanges}). Available after the last chunk has
   * been read.
   */
  get metaDigest(): string {
    return this.#metadataChanges.metaDigest;
  }

  /** The log position and the total size of the state. Available after the last chunk has been read. */
  get total(): StateTotal {
    const { summary } = this.source;
    if (summary === undefined) throw new SourceError("lost", "The state was not read to its end");
    const { revision, index, term, rows, bytes } = summary;
    return {
      revision,
      appliedIndex: index,
      appliedTerm: term,
      keys: this.#keyCount,
      endDigest: this.#endDigest.hex,
      rows: rows - this.#skippedOverlap.rows,
      rowBytes: bytes - this.#skippedOverlap.bytes,
    };
  }

  [Symbol.dispose](): void {
    this.source[Symbol.dispose]();
  }

  #updateCountsAndDigests({ columns }: StateChunk): void {
    this.#metadataChanges.add(columns);
    for (const { column, keys, values } of columns) {
      if (column === "latest" && !this.previousBackup) this.#keyCount += keys.length;
      if (column !== "event") continue;
      for (const [index, key] of keys.entries()) {
        this.#endDigest.add(key, values[index]!);
        this.#overlapDigest?.add(key, values[index]!);
        if (this.previousBackup)
          this.#keyCount += keysAddedAfter(this.previousBackup.revision, key, values[index]!);
      }
    }
  }

  #checkOverlap(): void {
    if (this.#overlapDigest !== undefined && this.#overlapDigest.hex !== this.previousBackup!.endDigest)
      throw new DivergedError(this.previousBackup!.revision);
  }

  #withoutOverlap({ columns, encoded }: StateChunk): Uint8Array {
    const { previousBackup } = this;
    const eventRows = columns.find(({ column }) => column === "event");
    if (previousBackup === undefined || eventRows === undefined) return encoded;
    const { column, keys, values } = eventRows;
    const firstNewEventIndex = keys.findIndex((key, index) =>
      hasEventAfter(previousBackup.revision, key, values[index]!),
    );
    const overlapRowCount = firstNewEventIndex < 0 ? keys.length : firstNewEventIndex;
    if (overlapRowCount === 0) return encoded;
    this.#skippedOverlap.rows += overlapRowCount;
    for (let index = 0; index < overlapRowCount; index += 1)
      this.#skippedOverlap.bytes += keys[index]!.length + values[index]!.length;
    const newRows: ColumnRows = {
      column,
      keys: keys.slice(overlapRowCount),
      values: values.slice(overlapRowCount),
    };
    return encodeSnapshotRows(columns.map((rows) => (rows === eventRows ? newRows : rows)));
  }
}
