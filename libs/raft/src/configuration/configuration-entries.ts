import type { Entry, LogIndex } from "../types";

/**
 * Tracks the indexes of the configuration entries in the log that are not applied yet. A configuration takes
 * effect when its entry is applied. So a member does not campaign while a *committed* configuration entry is
 * unapplied, since it might ask the wrong voters. And a leader proposes no second configuration entry before
 * the first is applied.
 *
 * After a restart, the type of older entries on disk is not known. Each such entry counts as a configuration
 * entry until it is applied.
 */
export class ConfigurationEntries {
  /** Entries up to this index were not loaded at startup, so their types are unknown. */
  #typesUnknownUpTo: LogIndex;
  #unappliedIndexes: LogIndex[] = [];
  #appliedIndex: LogIndex;
  /** The last index that was both applied and committed at the start. Entries up to it are not tracked. */
  readonly #ignoredUpTo: LogIndex;

  /**
   * @param tail The newest entries, without a gap up to the end of the log.
   * @param commit The commit index known at the start. It is below `applied` if the log has lost its end.
   */
  constructor(tail: readonly Entry[], applied: LogIndex, commit: LogIndex) {
    this.#typesUnknownUpTo = ((tail[0]?.index ?? applied + 1) - 1) as LogIndex;
    this.#appliedIndex = applied;
    this.#ignoredUpTo = Math.min(applied, commit) as LogIndex;
    for (const entry of tail) this.appended(entry);
  }

  /** True if a configuration entry up to `index` is not applied yet. */
  isUnappliedUpTo(index: LogIndex): boolean {
    if (Math.min(index, this.#typesUnknownUpTo) > this.#appliedIndex) return true;
    return this.#unappliedIndexes.some(
      (entryIndex) => entryIndex > this.#appliedIndex && entryIndex <= index,
    );
  }

  /**
   * Returns the index of the first configuration entry in the range (`after`, `to`], whether it is applied or
   * not. `after` is the commit index.
   */
  firstBetween(after: LogIndex, to: LogIndex): LogIndex | undefined {
    const next = (after + 1) as LogIndex;
    if (next <= Math.min(to, this.#typesUnknownUpTo)) return next;
    return this.#unappliedIndexes.find((index) => index > after && index <= to);
  }

  appended(entry: Entry): void {
    if (entry.type === "configuration" && entry.index > this.#ignoredUpTo)
      this.#unappliedIndexes.push(entry.index);
  }

  truncatedFrom(index: LogIndex): void {
    this.#unappliedIndexes = this.#unappliedIndexes.filter((entryIndex) => entryIndex < index);
  }

  /** Records that the log was reset to start after `index`, where a snapshot ends. All entries are gone. */
  restartedAfter(index: LogIndex): void {
    this.#unappliedIndexes = [];
    this.#typesUnknownUpTo = Math.min(this.#typesUnknownUpTo, index) as LogIndex;
  }

  applied(index: LogIndex): void {
    this.#appliedIndex = index;
    if ((this.#unappliedIndexes[0] ?? Infinity) <= index)
      this.#unappliedIndexes = this.#unappliedIndexes.filter((entryIndex) => entryIndex > index);
  }
}
