import type { BackupRecord } from "@quorate/backup";

type Seen = Pick<BackupRecord, "clusterId" | "revision">;

/** An agent that has seen no member for so many milliseconds must assume that the cluster takes writes without it. */
const BLIND_MS = 10_000;

/**
 * Tells the age of the oldest write that no restorable backup has. Writes carry no time. But that one came after the last backup, and after
 * the last look at the cluster that found nothing new. All times are milliseconds since 1970.
 */
export class BackupLag {
  #seen: Seen | undefined;
  #seenAt = 0;
  #begunAt = 0;
  #nothingNewAt = -Infinity;

  constructor(
    now: number,
    private readonly newest: () => BackupRecord | undefined,
  ) {
    this.reset(now);
  }

  /** Forgets the cluster, while another agent looks after it. */
  reset(now: number): void {
    this.#seen = undefined;
    this.#seenAt = this.#begunAt = now;
  }

  saw({ clusterId, revision }: Seen, now: number): void {
    [this.#seen, this.#seenAt] = [{ clusterId, revision }, now];
    if (this.#has(this.#seen)) this.#nothingNewAt = now;
  }

  /** `undefined` in the seconds before a member has answered. */
  ms(now: number): number | undefined {
    if (now - this.#seenAt < BLIND_MS) {
      if (this.#seen === undefined) return undefined;
      if (this.#has(this.#seen)) return 0;
    }
    return Math.max(0, now - Math.max(this.#nothingNewAt, this.newest()?.createdAt ?? this.#begunAt));
  }

  #has({ clusterId, revision }: Seen): boolean {
    const newest = this.newest();
    return newest?.clusterId === clusterId && newest.revision >= revision;
  }
}
