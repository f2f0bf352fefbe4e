import type { BackupRecord } from "@quorate/backup";

type Seen = Pick<BackupRecord, "clusterId" | "revision">;

/**
 * Tells the age of the oldest write that no restorable backup has. Writes carry no time. But that one came after the last backup, and after
 * the last look at the cluster that found nothing new. All times are milliseconds since 1970.
 */
export class BackupLag {
  #seen: Seen | undefined;
  #nothingNewAt = -Infinity;

  /** @param startedAt When the agent began to look. It counts only while there is no backup. */
  constructor(
    private readonly startedAt: number,
    private readonly newest: () => BackupRecord | undefined,
  ) {}

  saw(cluster: Seen, now: number): void {
    this.#seen = { clusterId: cluster.clusterId, revision: cluster.revision };
    if (!this.#isBehind) this.#nothingNewAt = now;
  }

  /** `undefined` until a member has answered. */
  ms(now: number): number | undefined {
    if (this.#seen === undefined) return undefined;
    const since = Math.max(this.#nothingNewAt, this.newest()?.createdAt ?? this.startedAt);
    return this.#isBehind ? Math.max(0, now - since) : 0;
  }

  get #isBehind(): boolean {
    const newest = this.newest();
    return newest?.clusterId !== this.#seen!.clusterId || newest.revision < this.#seen!.revision;
  }
}
