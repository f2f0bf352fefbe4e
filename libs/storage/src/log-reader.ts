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

const LOWEST_KEY = new Uint8Array(0);

export interface LogReaderOptions {
  /** Where the log is, for error texts: usually a directory. */
  readonly location: string;
  /**
   * The maximum total size of the newest entries that are loaded at startup (`start.tail`). The last entry
   * and all uncommitted entries are loaded regardless of this limit.
   */
  readonly tailBytesMax: number;
}

/** Reads and checks the rows of a log. A missing, corrupt or misplaced row is an error. */
export class LogReader {
  readonly #options: LogReaderOptions;
  readonly #store: KeyValueStore<LogColumn>;
  /**
   * The column to which new entries are written. Code that changes the active column in the store must also
   * update this field.
   */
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
   * Reads everything that a member needs from its log at startup. The returned incarnation (the count of
   * starts) is already incremented, and the caller must store it.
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
      const firstKey = entryKey(span.from);
      const endKey = entryKey(span.to + 1);
      using rows = this.#store.scan(span.column, firstKey, endKey, { expect: span.to - span.from + 1 });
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
   * Reads the newest entries backwards, up to `tailBytesMax`, so that a long log doesn't slow down startup.
   * All uncommitted entries are read regardless, because Raft must know whether any of them changes the
   * voters. Leaders limit the total size of uncommitted entries.
   */
  #readTail(compacted: EntryId, termRuns: readonly EntryId[], commit: LogIndex): readonly Entry[] {
    const entriesNewestFirst: Entry[] = [];
    let bytes = 0;
    let termRunIndex = termRuns.length - 1;
    let expectedIndex: number | undefined;
    for (const entry of this.#entriesNewestFirst(compacted)) {
      expectedIndex ??= Math.max(entry.index, termRuns.at(-1)?.index ?? 0);
      if (entry.index !== expectedIndex) throw this.#corruptionError(`log entry ${expectedIndex} is missing`);
      expectedIndex -= 1;
      while (termRunIndex >= 0 && termRuns[termRunIndex]!.index > entry.index) termRunIndex -= 1;
      if (termRuns[termRunIndex]?.term !== entry.term) {
        throw this.#corruptionError(
          `log entry ${entry.index} of term ${entry.term} does not fit the recorded terms`,
        );
      }
      bytes += entry.data.length;
      const isRequiredDespiteLimit = entriesNewestFirst.length === 0 || entry.index > commit;
      if (!isRequiredDespiteLimit && bytes > this.#options.tailBytesMax) return entriesNewestFirst.reverse();
      entriesNewestFirst.push(entry);
    }
    const highestUnreadIndex = expectedIndex ?? termRuns.at(-1)?.index ?? compacted.index;
    if (highestUnreadIndex > compacted.index)
      throw this.#corruptionError(`log entry ${highestUnreadIndex} is missing`);
    return entriesNewestFirst.reverse();
  }

  /**
   * Yields all entries after `compacted`, newest first. Compacted entries may still be in the columns, and
   * are skipped.
   */
  *#entriesNewestFirst(compacted: EntryId): Generator<Entry> {
    const spans = columnSpans(this.activeColumn, compacted.index + 1, Number.MAX_SAFE_INTEGER - 1);
    for (const { column, from, to } of spans.toReversed()) {
      using rows = this.#store.scan(column, entryKey(from), entryKey(to + 1), { reverse: true });
      for (let row = rows.next(); row !== undefined; row = rows.next())
        yield this.#decodeEntry(row.key, row.value);
    }
  }

  #readTermRuns(compacted: EntryId): readonly EntryId[] {
    const termRuns: EntryId[] = [];
    using rows = this.#store.scan("meta", TERM_RUN_RANGE.from, TERM_RUN_RANGE.to);
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      const run = decodeTermRunRow(row.key, row.value);
      if (run === undefined) throw this.#corruptionError("a term run row is corrupt");
      const previousRun = termRuns.at(-1);
      if (run.term <= (previousRun?.term ?? 0)) {
        throw this.#corruptionError(`term ${run.term} from index ${run.index} on does not rise`);
      }
      if (previousRun === undefined && run.index !== compacted.index + 1) {
        throw this.#corruptionError(`the term of log entry ${compacted.index + 1} is not recorded`);
      }
      termRuns.push(run);
    }
    return termRuns;
  }

  #decodeEntry(key: Uint8Array, row: Uint8Array): Entry {
    const entry = decodeEntryRow(key, row);
    if (entry !== undefined) return entry;
    const index = key.length === 8 ? Number(Buffer.from(key).readBigUInt64BE()) : "with an unreadable key";
    throw this.#corruptionError(`log entry ${index} is corrupt: its checksum does not fit`);
  }

  #readMeta<Value>(
    name: keyof typeof META_KEYS,
    decode: (key: Uint8Array, row: Uint8Array) => Value | undefined,
  ): Value {
    const key = META_KEYS[name];
    const row = this.#store.get("meta", key);
    if (row === undefined) throw this.#corruptionError(`the ${name} row is missing`);
    const value = decode(key, row);
    if (value === undefined) throw this.#corruptionError(`the ${name} row is corrupt`);
    return value;
  }

  #isEmpty(column: LogColumn): boolean {
    using rows = this.#store.scan(column, LOWEST_KEY, undefined, { expect: 1, keysOnly: true });
    return rows.next() === undefined;
  }

  #corruptionError(problem: string): StorageCorruptionError {
    return new StorageCorruptionError(
      `Cannot trust the log in ${this.#options.location}: ${problem}. ` +
        `Do not delete or edit files in it. If the cluster serves without this member, replace it by a new one`,
    );
  }
}
