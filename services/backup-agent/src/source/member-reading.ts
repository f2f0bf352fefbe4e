import { hexId } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import {
  ChangeFacts,
  stateDigest,
  StatePosition,
  type StateChunk,
  type StateChunks,
} from "@quorate/state-source";
import type { NodeStatus } from "@quorate/wire";
import { SourceError, type StateTotal, translated } from "./backup-source";

/** Reads a member's state. The first chunk is read at once, because it has the revision of the state. */
export class MemberReading implements Disposable {
  readonly revision: number;
  readonly compactRevision: number;
  readonly appliedIndex: number;
  readonly member: MemberId;
  /** The size of the member's store. */
  readonly storedBytes: number;
  readonly #facts = new ChangeFacts();
  #keys = 0;

  private constructor(
    { memberId, storedBytes }: NodeStatus,
    private readonly first: StateChunk,
    private readonly rest: AsyncIterator<StateChunk>,
    private readonly source: StateChunks,
  ) {
    const state = new StatePosition();
    state.add(first.columns);
    const { position } = state;
    this.revision = position.revision;
    this.compactRevision = position.compactRevision;
    this.appliedIndex = position.index;
    this.member = memberId;
    this.storedBytes = storedBytes;
  }

  /** @param source Is disposed of together with the reading. @throws {SourceError} The member sent no state. */
  static async begin(source: StateChunks, member: NodeStatus): Promise<MemberReading> {
    try {
      const chunks = source.chunks();
      const first = await translated(chunks.next());
      if (first.done === true)
        throw new SourceError("lost", `Member ${hexId(member.memberId)} sent no state`);
      return new MemberReading(member, first.value, chunks, source);
    } catch (error) {
      source[Symbol.dispose]();
      throw error;
    }
  }

  /** Returns the encoded rows as the member sent them. @throws {SourceError} The member stopped sending. */
  async *chunks(): AsyncGenerator<Uint8Array> {
    for (
      let chunk: IteratorResult<StateChunk> = { done: false, value: this.first };
      chunk.done !== true;
      chunk = await translated(this.rest.next())
    ) {
      this.#count(chunk.value);
      yield chunk.value.encoded;
    }
  }

  /** Reads all rows in place of `chunks`, and returns their `stateDigest`. */
  async digest(): Promise<string> {
    const digest = await stateDigest(this.chunks());
    // The last chunk has the totals.
    while ((await translated(this.rest.next())).done !== true);
    return digest;
  }

  /** Reads all rows in place of `chunks`, and tells what they say besides keys. */
  async otherChanges(
    afterIndex: number,
  ): Promise<{ readonly metaDigest: string; readonly changesLeases: boolean }> {
    for await (const _chunk of this.chunks());
    return { metaDigest: this.metaDigest, changesLeases: this.#facts.changesLeases(afterIndex) };
  }

  /** See {@link ChangeFacts}. Available after the last chunk. */
  get metaDigest(): string {
    return this.#facts.metaDigest;
  }

  /** Available after the last chunk. */
  get total(): StateTotal {
    const { summary } = this.source;
    if (summary === undefined) throw new SourceError("lost", "The state was not read to its end");
    const { revision, index, term, rows, bytes } = summary;
    return { revision, appliedIndex: index, appliedTerm: term, rows, rowBytes: bytes, keys: this.#keys };
  }

  [Symbol.dispose](): void {
    this.source[Symbol.dispose]();
  }

  #count({ columns }: StateChunk): void {
    this.#facts.add(columns);
    for (const { column, keys } of columns) {
      if (column === "latest") this.#keys += keys.length;
    }
  }
}
