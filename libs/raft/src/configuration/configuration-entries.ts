import type { Entry, LogIndex } from "../types";

/**
 * The indexes of configuration entries in the log that are not applied yet. A configuration takes effect when
 * its entry is applied. So a member does not campaign while a *committed* one is unapplied (it might ask the
 * wrong voters), and a leader proposes no second one before the first is applied.
 *
 * After a restart, the type of older entries on disk is not known. Each of them counts as a configuration
 * entry until it is applied.
 */
export class ConfigurationEntries {
  /** The last index whose entry was not loaded at the start, so that its type is unknown. */
  #unknownUpTo: LogIndex;
  #indexes: LogIndex[] = [];
  #applied: LogIndex;
  /** The last index that was both applied and committed at the start. Entries up to it are not tracked. */
  readonly #ignoredUpTo: LogIndex;

  /**
   * @param tail The newest entries, without a gap up to the end of the log.
   * @param commit The commit index known at the start. It is below `applied` if the log has lost its end.
   */
  constructor(tail: readonly Entry[], applied: LogIndex, commit: LogIndex) {
    this.#unknownUpTo = ((tail[0]?.index ?? applied + 1) - 1) as LogIndex;
    this.#applied = applied;
    this.#ignoredUpTo = Math.min(applied, commit) as LogIndex;
    for (const entry of tail) this.appended(entry);
  }

  /** True if a configuration entry up to `index` is not applied yet. */
  isUnappliedUpTo(index: LogIndex): boolean {
    if (Math.min(index, this.#unknownUpTo) > this.#applied) return true;
    return this.#indexes.some((entryIndex) => entryIndex > this.#applied && entryIndex <= index);
  }

  /**
   * Returns the first configuration entry after `after` (the commit index) and up to `to`, applied or not.
   */
  firstBetween(after: LogIndex, to: LogIndex): LogIndex | undefined {
    const next = (after + 1) as LogIndex;
    if (next <= Math.min(to, this.#unknownUpTo)) return next;
    return this.#indexes.find((index) => index > after && index <= to);
  }

  appended(entry: Entry): void {
    if (entry.type === "configuration" && entry.index > this.#ignoredUpTo) this.#indexes.push(entry.index);
  }

  truncatedFrom(index: LogIndex): void {
    this.#indexes = this.#indexes.filter((entryIndex) => entryIndex < index);
  }

  /** The log now starts after `index`, where a snapshot ends. All entries are gone. */
  restartedAfter(index: LogIndex): void {
    this.#indexes = [];
    this.#unknownUpTo = Math.min(this.#unknownUpTo, index) as LogIndex;
  }

  applied(index: LogIndex): void {
    this.#applied = index;
    if ((this.#indexes[0] ?? Infinity) <= index)
      this.#indexes = this.#indexes.filter((entryIndex) => entryIndex > index);
  }
}
