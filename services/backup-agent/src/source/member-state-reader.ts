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
  /** The size of the chunks so far. In a full backup it ends near `storedBytes`. */
  bytesRead = 0;
  readonly #metadataChanges = new MetadataChanges();
  readonly #endDigest: RevisionDigest;
  /** Set if the member sends the last revision of the continued backup again, for a comparison. */
  readonly #overlapDigest: RevisionDigest | undefined;
  readonly #skipped = { rows: 0, bytes: 0 };
  #keys = 0;

  private constructor(
    { memberId, storedBytes }: NodeStatus,
    private readonly first: StateChunk,
    private readonly remainingChunks: AsyncIterator<StateChunk>,
    private readonly source: StateChunks,
    private readonly continued: PreviousBackupEnd | undefined,
  ) {
    const state = new StatePosition();
    state.add(first.columns);
    const { position } = state;
    this.revision = position.revision;
    this.compactRevision = position.compactRevision;
    this.appliedIndex = position.index;
    this.member = memberId;
    this.storedBytes = storedBytes;
    this.#endDigest = new RevisionDigest(this.revision);
    if (continued?.endDigest === undefined) return;
    const hasOverlap = this.compactRevision <= continued.revision && continued.revision <= this.revision;
    this.#overlapDigest = hasOverlap ? new RevisionDigest(continued.revision) : undefined;
  }

  /**
   * @param source Is disposed of together with the reading.
   * @throws {SourceError} The member sent no state.
   */
  static async begin(
    source: StateChunks,
    member: NodeStatus,
    continued?: PreviousBackupEnd,
  ): Promise<MemberStateReader> {
    try {
      const chunks = source.chunks();
      const first = await withSourceErrors(chunks.next());
      if (first.done === true)
        throw new SourceError("lost", `Member ${hexId(member.memberId)} sent no state`);
      return new MemberStateReader(member, first.value, chunks, source, continued);
    } catch (error) {
      source[Symbol.dispose]();
      throw error;
    }
  }

  /**
   * Returns the encoded rows, without those that the continued backup has.
   *
   * @throws {DivergedError}
   * @throws {SourceError} The member stopped sending.
   */
  async *chunks(): AsyncGenerator<Uint8Array> {
    for (
      let chunk: IteratorResult<StateChunk> = { done: false, value: this.first };
      chunk.done !== true;
      chunk = await withSourceErrors(this.remainingChunks.next())
    ) {
      this.#count(chunk.value);
      if (this.#overlapDigest?.isComplete === true) this.#checkOverlap();
      const bytes = this.#withoutOverlap(chunk.value);
      this.bytesRead += bytes.length;
      yield bytes;
    }
    this.#checkOverlap();
  }

  /**
   * Whether the member has the same events at the previous backup's last revision. Call it instead of
   * `chunks`: it reads only as far as the comparison needs.
   *
   * @returns `undefined` if the member can't tell.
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

  /** Reads all rows in place of `chunks`, and returns their `stateDigest`. */
  async digest(): Promise<string> {
    const digest = await stateDigest(this.chunks());
    // The last chunk has the totals.
    while ((await withSourceErrors(this.remainingChunks.next())).done !== true);
    return digest;
  }

  /** Reads all rows instead of `chunks`, and reports the changes other than those of keys. */
  async otherChanges(
    afterIndex: number,
  ): Promise<{ readonly metaDigest: string; readonly changesLeases: boolean }> {
    for await (const _chunk of this.chunks());
    return { metaDigest: this.metaDigest, changesLeases: this.#metadataChanges.changesLeases(afterIndex) };
  }

  /** See {@link MetadataChanges}. Available after the last chunk. */
  get metaDigest(): string {
    return this.#metadataChanges.metaDigest;
  }

  /** Available after the last chunk. */
  get total(): StateTotal {
    const { summary } = this.source;
    if (summary === undefined) throw new SourceError("lost", "The state was not read to its end");
    const { revision, index, term, rows, bytes } = summary;
    return {
      revision,
      appliedIndex: index,
      appliedTerm: term,
      keys: this.#keys,
      endDigest: this.#endDigest.hex,
      rows: rows - this.#skipped.rows,
      rowBytes: bytes - this.#skipped.bytes,
    };
  }

  [Symbol.dispose](): void {
    this.source[Symbol.dispose]();
  }

  #count({ columns }: StateChunk): void {
    this.#metadataChanges.add(columns);
    for (const { column, keys, values } of columns) {
      if (column === "latest" && !this.continued) this.#keys += keys.length;
      if (column !== "event") continue;
      for (const [index, key] of keys.entries()) {
        this.#endDigest.add(key, values[index]!);
        this.#overlapDigest?.add(key, values[index]!);
        if (this.continued) this.#keys += keysAddedAfter(this.continued.revision, key, values[index]!);
      }
    }
  }

  #checkOverlap(): void {
    if (this.#overlapDigest !== undefined && this.#overlapDigest.hex !== this.continued!.endDigest)
      throw new DivergedError(this.continued!.revision);
  }

  #withoutOverlap({ columns, encoded }: StateChunk): Uint8Array {
    const { continued } = this;
    const events = columns.find(({ column }) => column === "event");
    if (continued === undefined || events === undefined) return encoded;
    const { column, keys, values } = events;
    const first = keys.findIndex((key, index) => hasEventAfter(continued.revision, key, values[index]!));
    const count = first < 0 ? keys.length : first;
    if (count === 0) return encoded;
    this.#skipped.rows += count;
    for (let index = 0; index < count; index += 1)
      this.#skipped.bytes += keys[index]!.length + values[index]!.length;
    const newRows: ColumnRows = { column, keys: keys.slice(count), values: values.slice(count) };
    return encodeSnapshotRows(columns.map((rows) => (rows === events ? newRows : rows)));
  }
}
