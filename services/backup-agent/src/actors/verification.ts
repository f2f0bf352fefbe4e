/**
 * Verifies that the backups restore to the state that the cluster had.
 *
 * A member needs minutes to hash a large store, so only full backups and backups of small stores include the
 * member's hash. The remaining incremental backups are checked here. The newest backup chain is compared with
 * a hash that a member computes now, and each earlier chain is compared with the full backup that follows
 * that chain.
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
  /** The wall clock (system time), which may jump. */
  readonly wall: WallClock;
  readonly logger: Logger;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
  /**
   * Returns true if a full backup is urgent. The verification then stops after the backup chain that it is
   * currently checking.
   */
  readonly isFullBackupUrgent: () => boolean;
  /**
   * Restores a backup chain and returns the hash of the restored state. By default, the chain is restored
   * into a temporary RocksDB database.
   */
  readonly restore?: typeof hashInScratchDirectory | undefined;
}

export interface VerificationResult {
  /** The ids of the backups in the newest backup chain. */
  readonly backups: readonly string[];
  /** Whether the hash of the restored state was compared with a member's hash. */
  readonly isCompared: boolean;
  /** How many earlier backup chains were restored, in addition to the newest chain. */
  readonly earlierChains: number;
  /** False if some backup chains are left for the next verification run. */
  readonly isComplete: boolean;
}

type ChainToVerify = Pick<BackupChain<BackupRecord>, "chain" | "revision" | "index">;

/**
 * How far back an agent's first verification reaches: one day, plus a margin of an hour. A new agent can't
 * know what was verified before, because verifications are not recorded in the backups.
 */
const FIRST_VERIFICATION_LOOKBACK_MS = 25 * 60 * 60 * 1000;
/**
 * The error codes that mean that the backups are corrupt, as opposed to a failure of the backup store or the
 * scratch directory.
 */
export const CORRUPTION_CODES = [
  "backup-damaged",
  "hash-mismatch",
  "replay-mismatch",
  "restore",
  "event-format",
];

export class Verification {
  /** Backup chains that ended before this time are not checked. In milliseconds since 1970. */
  #oldestTimeToCheck: number | undefined;
  /**
   * The ids of the full backups whose preceding backup chain was checked. A corrupt chain counts as checked
   * too, so it is reported only once, since no later run can repair it.
   */
  readonly #checkedFullBackupIds = new Set<string>();

  /** @param scratchDirectory The directory into which backups are temporarily restored. */
  constructor(
    private readonly scratchDirectory: string,
    private readonly dependencies: VerificationDependencies,
  ) {}

  /**
   * Restores the backup chains, and compares their hashes with the expected hashes.
   *
   * @param newest The newest backup, or `undefined` if there is no backup.
   * @throws An error that says why a chain can't be restored, or that its hash differs.
   */
  async run(newest: BackupRecord | undefined, onProgress: () => void): Promise<VerificationResult> {
    if (newest === undefined) return { backups: [], isCompared: false, earlierChains: 0, isComplete: true };
    const { catalog } = this.dependencies;
    const newestChain = requireChain(catalog.backups, newest.id);
    const expectedHash = newest.hashKv ?? (await this.#fetchMemberHash(newest));
    await this.#restore(newestChain, expectedHash, onProgress).catch((error: unknown) => {
      this.#markChainUnusable(newestChain.chain, error);
      throw error;
    });
    const earlierChainsResult = await this.#checkEarlierChains(onProgress);
    return {
      backups: newestChain.chain.map(({ id }) => id),
      isCompared: expectedHash !== undefined,
      ...earlierChainsResult,
    };
  }

  /**
   * Marks a backup chain that failed verification as unusable, so that no new backup builds on the chain. If
   * the error names no single backup, the chain's first and last backups are marked as corrupt.
   */
  #markChainUnusable(chain: readonly BackupRecord[], error: unknown): void {
    const { catalog } = this.dependencies;
    if (error instanceof BackupCorruptError || error instanceof BackupUnreadableError) {
      const backupNamedInError = catalog.backups.find(({ id }) => id === error.backup);
      if (backupNamedInError !== undefined) return catalog.markUnusable(backupNamedInError, error);
    }
    if (!hasErrorCode(error, CORRUPTION_CODES)) return;
    for (const firstOrLastBackup of new Set([...chain.slice(0, 1), ...chain.slice(-1)])) {
      // If the backup was merged into a larger backup meanwhile, the merged backup is marked instead.
      const backup =
        catalog.backups.find(({ id }) => id === firstOrLastBackup.id) ??
        catalog.backups.find(
          (candidate) =>
            isSameStream(candidate, firstOrLastBackup) &&
            candidate.appliedIndex >= firstOrLastBackup.appliedIndex,
        );
      if (backup !== undefined)
        catalog.markUnusable(
          backup,
          new BackupCorruptError(backup.id, `its verification failed: ${messageOf(error)}`),
        );
    }
  }

  async #fetchMemberHash({ id, clusterId, revision }: BackupRecord): Promise<MemberHash | undefined> {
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
    onProgress: () => void,
  ): Promise<Pick<VerificationResult, "earlierChains" | "isComplete">> {
    const { catalog, wall, isFullBackupUrgent } = this.dependencies;
    const oldestTimeToCheck = (this.#oldestTimeToCheck ??= wall.wallNow() - FIRST_VERIFICATION_LOOKBACK_MS);
    const recentFullBackups = catalog.backups.filter(
      ({ kind, createdAt }) => kind === "full" && createdAt >= oldestTimeToCheck,
    );
    for (const id of this.#checkedFullBackupIds)
      if (!recentFullBackups.some((full) => full.id === id)) this.#checkedFullBackupIds.delete(id);
    let checkedChainCount = 0;
    for (const fullBackup of recentFullBackups.filter(({ id }) => !this.#checkedFullBackupIds.has(id))) {
      if (checkedChainCount > 0 && isFullBackupUrgent())
        return { earlierChains: checkedChainCount, isComplete: false };
      try {
        if (await this.#checkChainBefore(fullBackup, onProgress)) checkedChainCount += 1;
      } catch (error) {
        if (hasErrorCode(error, CORRUPTION_CODES)) this.#checkedFullBackupIds.add(fullBackup.id);
        this.#markChainUnusable([], error);
        throw error;
      }
      this.#checkedFullBackupIds.add(fullBackup.id);
    }
    return { earlierChains: checkedChainCount, isComplete: true };
  }

  /**
   * Verifies the backup chain that ends just before `fullBackup`.
   *
   * @returns False if nothing was restored, because there is no such chain or the chain already includes a
   *   member's hash.
   */
  async #checkChainBefore(fullBackup: BackupRecord, onProgress: () => void): Promise<boolean> {
    const { backups } = this.dependencies.catalog;
    const { revision, appliedIndex: index, compactRevision } = fullBackup;
    const chain = chainInStream(
      backups.filter(({ id }) => id !== fullBackup.id),
      fullBackup,
      index,
    );
    if (chain !== undefined) {
      if (chain.length > 1) await this.#restore({ chain, revision, index }, fullBackup.hashKv, onProgress);
      return chain.length > 1;
    }
    const earlierBackups = backups.slice(
      0,
      backups.findIndex(({ id }) => id === fullBackup.id),
    );
    const previousBackup = earlierBackups.at(-1);
    const chainLinks = chainLinksById(backups);
    // Looks for a gap in the continuous backup. Retention can't cause a gap, because it removes a chain's
    // backups newest first. So if incremental backups exist after a gap, a backup was lost.
    const previousFullBackup = earlierBackups.findLast(
      (backup) => backup.kind === "full" && isSameStream(backup, fullBackup),
    );
    const firstBackupAfterGap =
      previousFullBackup &&
      earlierBackups
        .slice(earlierBackups.indexOf(previousFullBackup))
        .find((backup) => isSameStream(backup, fullBackup) && !chainLinks.has(backup.id));
    if (firstBackupAfterGap)
      throw new BackupCorruptError(
        firstBackupAfterGap.id,
        `the changes before it, up to revision ${firstBackupAfterGap.sinceRevision}, are missing`,
      );
    if (
      previousBackup?.clusterId !== fullBackup.clusterId ||
      previousBackup.kind === "full" ||
      previousBackup.hashKv !== undefined
    )
      return false;
    if (!chainLinks.has(previousBackup.id)) return false;
    // A full backup includes old revisions, back to its compact revision. So the full backup is restored at
    // the earlier chain's last revision. That gives the hash which the earlier chain must have.
    const hash =
      compactRevision <= previousBackup.revision && previousBackup.revision <= revision
        ? await this.#restore(
            { chain: [fullBackup], revision: previousBackup.revision, index },
            undefined,
            onProgress,
          )
        : undefined;
    const expectedHash =
      hash === undefined ? undefined : { hash, revision: previousBackup.revision, compactRevision };
    await this.#restore(requireChain(backups, previousBackup.id), expectedHash, onProgress);
    return true;
  }

  #restore(
    chainToVerify: ChainToVerify,
    expectedHash: MemberHash | undefined,
    onProgress: () => void,
  ): Promise<number> {
    const { repository, signal, restore = hashInScratchDirectory } = this.dependencies;
    return restore({
      scratchDirectory: this.scratchDirectory,
      backups: readChain(repository, chainToVerify).map(({ kind, chunks }) => ({
        kind,
        chunks: unlessAborted(chunks, signal),
      })),
      revision: chainToVerify.revision,
      expected: expectedHash,
      progress: onProgress,
    });
  }
}
