import { randomPick, type Prng } from "@quorate/base";
import type { LinkReceiver } from "../src/broker-link";
import { hasWildcard, subjectMatches } from "../src/subject";

export interface TableEntry<C> {
  readonly client: C;
  readonly subject: string;
  readonly queue: string | undefined;
  readonly receive: LinkReceiver;
}

/** The maximum number of cached subjects, far more than are in use at one time. */
const CACHED_SUBJECTS_MAX = 4096;

/** Finds the receivers of a message: all matching plain subscriptions, and one member of each queue group. */
export class SubscriptionTable<C extends { readonly connected: boolean }> {
  readonly #literal = new Map<string, Set<TableEntry<C>>>();
  /**
   * The subscriptions with wildcards, each with its prefix before the first wildcard. Comparing this prefix
   * first excludes most of them quickly.
   */
  readonly #wildcard = new Map<TableEntry<C>, string>();
  /**
   * A cache by subject, cleared when a subscription is added or removed. Without it, wildcard matching would
   * be most of the cost of a message.
   */
  readonly #matching = new Map<string, readonly TableEntry<C>[]>();

  add(entry: TableEntry<C>): void {
    if (hasWildcard(entry.subject)) {
      this.#matching.clear();
      this.#wildcard.set(entry, entry.subject.slice(0, entry.subject.search(/[*>]/)));
      return;
    }
    this.#matching.delete(entry.subject);
    const entries = this.#literal.get(entry.subject);
    if (entries === undefined) this.#literal.set(entry.subject, new Set([entry]));
    else entries.add(entry);
  }

  remove(entry: TableEntry<C>): void {
    if (this.#wildcard.delete(entry)) this.#matching.clear();
    else this.#matching.delete(entry.subject);
    const entries = this.#literal.get(entry.subject);
    if (entries?.delete(entry) === true && entries.size === 0) this.#literal.delete(entry.subject);
  }

  has(entry: TableEntry<C>): boolean {
    return this.#wildcard.has(entry) || this.#literal.get(entry.subject)?.has(entry) === true;
  }

  /** Ordered by the time of subscription, those without wildcards first. Disconnected clients are skipped. */
  receivers(subject: string, prng: Prng): readonly TableEntry<C>[] {
    const matching = this.#findMatching(subject);
    if (matching.every(({ client, queue }) => client.connected && queue === undefined)) return matching;
    const plain: TableEntry<C>[] = [];
    let groups: Map<string, TableEntry<C>[]> | undefined;
    for (const entry of matching) {
      if (!entry.client.connected) continue;
      if (entry.queue === undefined) {
        plain.push(entry);
        continue;
      }
      groups ??= new Map<string, TableEntry<C>[]>();
      const members = groups.get(entry.queue);
      if (members === undefined) groups.set(entry.queue, [entry]);
      else members.push(entry);
    }
    if (groups !== undefined) for (const members of groups.values()) plain.push(randomPick(prng, members));
    return plain;
  }

  #findMatching(subject: string): readonly TableEntry<C>[] {
    const cached = this.#matching.get(subject);
    if (cached !== undefined) return cached;
    const matching = [...(this.#literal.get(subject) ?? [])];
    for (const [entry, prefix] of this.#wildcard)
      if (subject.startsWith(prefix) && subjectMatches(entry.subject, subject)) matching.push(entry);
    if (this.#matching.size >= CACHED_SUBJECTS_MAX) this.#matching.clear();
    this.#matching.set(subject, matching);
    return matching;
  }
}
