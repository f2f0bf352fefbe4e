/**
 * Proves that the backups restore to what the cluster had.
 *
 * A member needs minutes to hash a large store, so only full backups and those of small stores carry its
 * hash. The other changes are checked here: the newest chain against a hash that a member computes now, and
 * each earlier chain against the full backup that follows it.
 */
import {
  BackupCorruptError,
  BackupUnreadableError,
  chainInStream,
  requireChain,
  isSameStream,
  chainLinksById,
  readChain,
  type BackupCatalog,
  type BackupChain,
  type BackupRecord,
  type BackupRepository,
} from "@quorate/backup";
import { hasErrorCode, messageOf } from "@quorate/base";
import { hashInScratchDirectory } from "@quorate/restore";
import type { Logger } from "@quorate/telemetry";
import { SourceError, type MemberHash } from "../source/backup-source";
import type { MemberSource } from "../source/member-source";
import type { WallClock } from "../wall-clock";
import { unlessAborted } from "./backup-writer";

export interface VerificationDependencies {
  readonly repository: BackupRepository;
  readonly catalog: BackupCatalog;
  readonly source: MemberSource;
  readonly wall: WallClock;
  readonly logger: Logger;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  /** True if a full backup is urgent. The verification then ends after its current chain. */
  readonly isFullBackupUrgent: () => boolean;
  /** Default: a restore into RocksDB. */
  readonly restore?: typeof hashInScratchDirectory | undefined;
}

export interface VerificationResult {
  /** The ids of the newest chain. */
  readonly backups: readonly string[];
  /** Whether the restored state's hash was compared with that of a member. */
  readonly isCompared: boolean;
  /** The number of chains before the newest one that were restored too. */
  readonly earlierChains: number;
  /** False if further chains wait for the next run. */
  readonly isComplete: boolean;
}

type ChainToVerify = Pick<BackupChain<BackupRecord>, "chain" | "revision" | "index">;

/** Backups don't record verifications. So an agent's first one goes back a day, with an hour to spare. */
const FIRST_LOOK_BACK_MS = 25 * 60 * 60 * 1000;
/**
 * These errors say that the backups are wrong, and not that the store or the scratch directory has failed.
 */
export const CORRUPTION_CODES = [
  "backup-damaged",
  "hash-mismatch",
  "replay-mismatch",
  "restore",
  "event-format",
];

export class Verification {
  /** Chains that ended before this time are not checked, in milliseconds since 1970. */
  #since: number | undefined;
  /**
   * The full backups whose preceding chain was checked. A corrupt one is reported once, since no later run
   * can mend it.
   */
  readonly #checked = new Set<string>();

  /** @param scratchDirectory Holds the temporary state. */
  constructor(
    private readonly scratchDirectory: string,
    private readonly dependencies: VerificationDependencies,
  ) {}

  /**
   * @param newest `undefined` if there is no backup.
   * @throws Why a chain can't be restored, or differs.
   */
  async run(newest: BackupRecord | undefined, progress: () => void): Promise<VerificationResult> {
    if (newest === undefined) return { backups: [], isCompared: false, earlierChains: 0, isComplete: true };
    const { catalog } = this.dependencies;
    const point = requireChain(catalog.backups, newest.id);
    const expected = newest.hashKv ?? (await this.#hashOfMember(newest));
    await this.#restore(point, expected, progress).catch((error: unknown) => {
      this.#markChainUnusable(point.chain, error);
      throw error;
    });
    const earlier = await this.#checkEarlierChains(progress);
    return { backups: point.chain.map(({ id }) => id), isCompared: expected !== undefined, ...earlier };
  }

  /**
   * Makes sure that nothing is built on a chain that has failed. If no single backup is to blame, its first
   * and its last one count as corrupt.
   */
  #markChainUnusable(chain: readonly BackupRecord[], error: unknown): void {
    const { catalog } = this.dependencies;
    if (error instanceof BackupCorruptError || error instanceof BackupUnreadableError) {
      const named = catalog.backups.find(({ id }) => id === error.backup);
      if (named !== undefined) return catalog.markUnusable(named, error);
    }
    if (!hasErrorCode(error, CORRUPTION_CODES)) return;
    for (const end of new Set([...chain.slice(0, 1), ...chain.slice(-1)])) {
      // A segment may have been merged meanwhile.
      const backup =
        catalog.backups.find(({ id }) => id === end.id) ??
        catalog.backups.find(
          (candidate) => isSameStream(candidate, end) && candidate.appliedIndex >= end.appliedIndex,
        );
      if (backup !== undefined)
        catalog.markUnusable(
          backup,
          new BackupCorruptError(backup.id, `its verification failed: ${messageOf(error)}`),
        );
    }
  }

  async #hashOfMember({ id, clusterId, revision }: BackupRecord): Promise<MemberHash | undefined> {
    const { source, logger } = this.dependencies;
    const hash = await source.hashAt(clusterId, revision).catch((error: unknown) => {
      if (!(error instanceof SourceError)) throw error;
      return undefined;
    });
    if (hash === undefined)
      logger.warn(
        "no member has hashed the revision of the newest backup, so it is restored but not compared",
        { id },
      );
    return hash;
  }

  async #checkEarlierChains(
    progress: () => void,
  ): Promise<Pick<VerificationResult, "earlierChains" | "isComplete">> {
    const { catalog, wall, isFullBackupUrgent: mustYield } = this.dependencies;
    const since = (this.#since ??= wall.wallNow() - FIRST_LOOK_BACK_MS);
    const fulls = catalog.backups.filter(({ kind, createdAt }) => kind === "full" && createdAt >= since);
    for (const id of this.#checked) if (!fulls.some((full) => full.id === id)) this.#checked.delete(id);
    let count = 0;
    for (const full of fulls.filter(({ id }) => !this.#checked.has(id))) {
      if (count > 0 && mustYield()) return { earlierChains: count, isComplete: false };
      try {
        if (await this.#checkChainBefore(full, progress)) count += 1;
      } catch (error) {
        if (hasErrorCode(error, CORRUPTION_CODES)) this.#checked.add(full.id);
        this.#markChainUnusable([], error);
        throw error;
      }
      this.#checked.add(full.id);
    }
    return { earlierChains: count, isComplete: true };
  }

  /** @returns False if there is no such chain, or if a restore of it would compare a hash by itself. */
  async #checkChainBefore(full: BackupRecord, progress: () => void): Promise<boolean> {
    const { backups } = this.dependencies.catalog;
    const { revision, appliedIndex: index, compactRevision } = full;
    const chain = chainInStream(
      backups.filter(({ id }) => id !== full.id),
      full,
      index,
    );
    if (chain !== undefined) {
      if (chain.length > 1) await this.#restore({ chain, revision, index }, full.hashKv, progress);
      return chain.length > 1;
    }
    const earlier = backups.slice(
      0,
      backups.findIndex(({ id }) => id === full.id),
    );
    const last = earlier.at(-1);
    const links = chainLinksById(backups);
    // Retention removes a chain from its end, so only a loss leaves segments after a gap.
    const base = earlier.findLast((backup) => backup.kind === "full" && isSameStream(backup, full));
    const afterGap =
      base &&
      earlier
        .slice(earlier.indexOf(base))
        .find((backup) => isSameStream(backup, full) && !links.has(backup.id));
    if (afterGap)
      throw new BackupCorruptError(
        afterGap.id,
        `the changes before it, up to revision ${afterGap.sinceRevision}, are missing`,
      );
    if (last?.clusterId !== full.clusterId || last.kind === "full" || last.hashKv !== undefined) return false;
    if (!links.has(last.id)) return false;
    // The full backup has the history back to its compact revision, so it can tell the hash of an earlier
    // state.
    const hash =
      compactRevision <= last.revision && last.revision <= revision
        ? await this.#restore({ chain: [full], revision: last.revision, index }, undefined, progress)
        : undefined;
    const expected = hash === undefined ? undefined : { hash, revision: last.revision, compactRevision };
    await this.#restore(requireChain(backups, last.id), expected, progress);
    return true;
  }

  #restore(point: ChainToVerify, expected: MemberHash | undefined, progress: () => void): Promise<number> {
    const { repository, signal, restore = hashInScratchDirectory } = this.dependencies;
    return restore({
      scratchDirectory: this.scratchDirectory,
      backups: readChain(repository, point).map(({ kind, chunks }) => ({
        kind,
        chunks: unlessAborted(chunks, signal),
      })),
      revision: point.revision,
      expected,
      progress,
    });
  }
}
