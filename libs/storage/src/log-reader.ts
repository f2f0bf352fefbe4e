import type { Entry, EntryId, LogIndex, Term } from "@quorate/raft";
import { type ActiveColumn, ENTRY_COLUMNS, INITIAL_ACTIVE_COLUMN, columnSpans } from "./entry-columns";
import { StorageCorruptionError, StorageFormatError } from "./errors";
import type { KeyValueStore } from "./key-value-store";
import {
  LOG_FORMAT,
  decodeConfigurationRow,
  entryKey,
  decodeEntryRow,
  decodeHardStateRow,
  decodeIdentityRow,
  META_KEYS,
  decodeNumbersRow,
  TERM_RUN_RANGE,
  decodeTermRunRow,
  decodeActiveColumnRow,
  type LogColumn,
} from "./log-rows";
import type { LogIdentity, LogStart } from "./log-storage";

const EMPTY_RANGE_START = new Uint8Array(0);

export interface LogReaderOptions {
  /** Where the log is, for error texts: usually a directory. */
  readonly location: string;
  /**
   * Maximum bytes of entry data in `start.tail`. The last entry and all uncommitted ones are always in it.
   */
  readonly tailBytesMax: number;
}

/** Reads and checks the rows of a log. A missing, corrupt or misplaced row is an error. */
export class LogReader {
  readonly #options: LogReaderOptions;
  readonly #store: KeyValueStore<LogColumn>;
  /** The active column. Whoever changes it in the store must also change it here. */
  activeColumn: ActiveColumn = INITIAL_ACTIVE_COLUMN;

  constructor(options: LogReaderOptions, store: KeyValueStore<LogColumn>) {
    this.#options = options;
    this.#store = store;
  }

  /**
   * Reads the format and the identity of the log. Both are `undefined` if the store is empty.
   *
   * @throws {StorageFormatError} A newer version wrote the log.
   */
  readOwner(): { readonly format?: number; readonly identity?: LogIdentity } {
    const row = this.#store.get("meta", META_KEYS.identity);
    if (row === undefined) {
      if ([...ENTRY_COLUMNS, "meta" as const].every((column) => this.#isEmpty(column))) return {};
      throw this.#corruptionError("the identity row is missing, but other rows are there");
    }
    const decoded = decodeIdentityRow(META_KEYS.identity, row);
    if (decoded === undefined) throw this.#corruptionError("the identity row is corrupt");
    if (decoded.format > LOG_FORMAT) {
      throw new StorageFormatError(
        `Cannot open the log in ${this.#options.location}: it has format ${decoded.format}, this version reads up to format ` +
          `${LOG_FORMAT}. Nothing was changed. Start the version that wrote it, or a newer one`,
      );
    }
    return decoded;
  }

  /**
   * Reads all that a start needs. The incarnation in the result is the next one, and the caller must store
   * it.
   */
  start(identity: LogIdentity): LogStart {
    this.activeColumn = this.#readMeta("turn", decodeActiveColumnRow);
    const [incarnation = 0] = this.#readMeta("incarnation", (key, row) => decodeNumbersRow(key, row, 1));
    const [term = 0, index = 0, compactedChain = 0] = this.#readMeta("compacted", (key, row) =>
      decodeNumbersRow(key, row, 3),
    );
    const compacted = { term: term as Term, index: index as LogIndex };
    const termRuns = this.#readTermRuns(compacted);
    const hardState = this.#readMeta("hardState", decodeHardStateRow);
    return {
      identity,
      incarnation: incarnation + 1,
      hardState,
      configuration: this.#readMeta("configuration", decodeConfigurationRow),
      compacted,
      compactedChain,
      termRuns,
      tail: this.#readTail(compacted, termRuns, hardState.commit),
      anchored: this.#store.get("meta", META_KEYS.anchored) !== undefined,
    };
  }

  /** See {@link LogStorage.read}. */
  entries(from: LogIndex, to: LogIndex, bytesMax: number): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    for (const span of columnSpans(this.activeColumn, from, to)) {
      const first = entryKey(span.from);
      const end = entryKey(span.to + 1);
      using rows = this.#store.scan(span.column, first, end, { expect: span.to - span.from + 1 });
      for (let index = span.from; index <= span.to; index += 1) {
        const row = rows.next();
        const entry = row === undefined ? undefined : this.#decodeEntry(row.key, row.value);
        if (entry?.index !== index) throw this.#corruptionError(`log entry ${index} is missing`);
        bytes += entry.data.length;
        if (entries.length > 0 && bytes > bytesMax) return entries;
        entries.push(entry);
      }
    }
    return entries;
  }

  /**
   * Reads backwards from the last entry up to `tailBytesMax`, so that a long log doesn't slow down a start.
   * Raft must see all uncommitted entries, to know whether one changes the voters. Leaders limit their size.
   */
  #readTail(compacted: EntryId, termRuns: readonly EntryId[], commit: LogIndex): readonly Entry[] {
    const newestFirst: Entry[] = [];
    let bytes = 0;
    let run = termRuns.length - 1;
    let expectedIndex: number | undefined;
    for (const entry of this.#entriesNewestFirst(compacted)) {
      expectedIndex ??= Math.max(entry.index, termRuns.at(-1)?.index ?? 0);
      if (entry.index !== expectedIndex) throw this.#corruptionError(`log entry ${expectedIndex} is missing`);
      expectedIndex -= 1;
      while (run >= 0 && termRuns[run]!.index > entry.index) run -= 1;
      if (termRuns[run]?.term !== entry.term) {
        throw this.#corruptionError(
          `log entry ${entry.index} of term ${entry.term} does not fit the recorded terms`,
        );
      }
      bytes += entry.data.length;
      const isNeeded = newestFirst.length === 0 || entry.index > commit;
      if (!isNeeded && bytes > this.#options.tailBytesMax) return newestFirst.reverse();
      newestFirst.push(entry);
    }
    const missing = expectedIndex ?? termRuns.at(-1)?.index ?? compacted.index;
    if (missing > compacted.index) throw this.#corruptionError(`log entry ${missing} is missing`);
    return newestFirst.reverse();
  }

  /** All entries after `compacted`. Removed entries may still be in the columns. */
  *#entriesNewestFirst(compacted: EntryId): Generator<Entry> {
    const spans = columnSpans(this.activeColumn, compacted.index + 1, Number.MAX_SAFE_INTEGER - 1);
    for (const { column, from, to } of spans.toReversed()) {
      using rows = this.#store.scan(column, entryKey(from), entryKey(to + 1), { reverse: true });
      for (let row = rows.next(); row !== undefined; row = rows.next())
        yield this.#decodeEntry(row.key, row.value);
    }
  }

  #readTermRuns(compacted: EntryId): readonly EntryId[] {
    const runs: EntryId[] = [];
    using rows = this.#store.scan("meta", TERM_RUN_RANGE.from, TERM_RUN_RANGE.to);
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      const run = decodeTermRunRow(row.key, row.value);
      if (run === undefined) throw this.#corruptionError("a term run row is corrupt");
      const before = runs.at(-1);
      if (run.term <= (before?.term ?? 0)) {
        throw this.#corruptionError(`term ${run.term} from index ${run.index} on does not rise`);
      }
      if (before === undefined && run.index !== compacted.index + 1) {
        throw this.#corruptionError(`the term of log entry ${compacted.index + 1} is not recorded`);
      }
      runs.push(run);
    }
    return runs;
  }

  #decodeEntry(key: Uint8Array, row: Uint8Array): Entry {
    const entry = decodeEntryRow(key, row);
    if (entry !== undefined) return entry;
    const index = key.length === 8 ? Number(Buffer.from(key).readBigUInt64BE()) : "with an unreadable key";
    throw this.#corruptionError(`log entry ${index} is corrupt: its checksum does not fit`);
  }

  #readMeta<Read>(
    name: keyof typeof META_KEYS,
    decode: (key: Uint8Array, row: Uint8Array) => Read | undefined,
  ): Read {
    const key = META_KEYS[name];
    const row = this.#store.get("meta", key);
    if (row === undefined) throw this.#corruptionError(`the ${name} row is missing`);
    const value = decode(key, row);
    if (value === undefined) throw this.#corruptionError(`the ${name} row is corrupt`);
    return value;
  }

  #isEmpty(column: LogColumn): boolean {
    using rows = this.#store.scan(column, EMPTY_RANGE_START, undefined, { expect: 1, keysOnly: true });
    return rows.next() === undefined;
  }

  #corruptionError(problem: string): StorageCorruptionError {
    return new StorageCorruptionError(
      `Cannot trust the log in ${this.#options.location}: ${problem}. ` +
        `Do not delete or edit files in it. If the cluster serves without this member, replace it by a new one`,
    );
  }
}
