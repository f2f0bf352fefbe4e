/** Situations that a set of runs must reach. Otherwise passing tests would prove nothing. */
export const OCCURRENCES = [
  "election",
  "commit",
  "truncation",
  "fetch",
  "read",
  "forwarded read",
  "loss at crash",
  "unreported write",
  "crash between messages",
  "refusal",
  "change",
  "joint change",
  "change refused",
  "leader removed",
  "member retired",
  "shrunk to one",
  "transfer",
  "transfer failed",
  "compaction",
  "snapshot",
  "snapshot over a change",
  "damaged state",
  "lost entries",
  "repair",
  "decided without a minority",
  "leader given up",
  "campaign at once",
  "held member leads",
  "snapshot for a held member",
  "decided while all are held",
  "change and cut, while a member is held",
  "change and cut, while a member is in repair",
  "change and cut, while a member fetches a snapshot",
  "change and cut, while a member is damaged",
] as const;

export const WITNESS_OCCURRENCES = [
  "a half commits",
  "a half commits in a change",
  "claim refused",
  "news of a claim lost",
  "objects deleted",
  "renewal",
  "decided without a half",
] as const;

export type Occurrence = (typeof OCCURRENCES | typeof WITNESS_OCCURRENCES)[number];

/** Counts how often each occurrence happened. */
export class OccurrenceCount {
  readonly #counts = new Map<Occurrence, number>();

  record(occurrence: Occurrence): void {
    this.#counts.set(occurrence, this.countOf(occurrence) + 1);
  }

  countOf(occurrence: Occurrence): number {
    return this.#counts.get(occurrence) ?? 0;
  }
}
