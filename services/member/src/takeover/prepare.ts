/* eslint-disable quorate/no-blocking-calls -- runs only in a command */
import { mkdirSync, rmSync, statSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { messageOf, pause } from "@quorate/base";
import { CorruptLogError, type LogBookmark } from "@quorate/etcd-data";
import { RESTORED_TERM } from "@quorate/lifecycle";
import {
  StoredMemberError,
  configuredDataDir,
  hasTakenOver,
  TAKEOVER_SUBDIRECTORY,
  isEtcdDirectory,
  memberDirectory,
} from "@quorate/member-directory";
import { inspectFileSystem, formatMebibytes } from "@quorate/options";
import { StorageCorruptionError, StorageOpenError } from "@quorate/storage";
import { tryLock } from "../data-directory/file-lock";
import { lockHolder } from "../data-directory/lock-holder";
import type { MemberOptions } from "../options/member-options";
import { EtcdDirectory, etcdPaths } from "./etcd-directory";
import { requestEtcdHash } from "./etcd-hash";
import {
  COPY_STEP_BYTES,
  UnusableCopyError,
  type CopyProgress,
  type HistoryCopy,
  type AfterStep,
  type CopyPhase,
} from "./history-copy";
import { takeoverRefusals } from "./left-by-etcd";
import { openCopy, type OpenCopy } from "./open-copy";
import {
  checkPreparedData,
  preparedBookmark,
  preparedDirectory,
  preparedLock,
  whyUnusable,
  writePrepared,
} from "./prepared-record";
import { Throttle } from "./throttle";
import { verifyCopy } from "./verify-copy";

/**
 * The settings of `quorate takeover prepare`, which copies a running etcd's data ahead of the switch to
 * Quorate.
 */
export interface PrepareSettings {
  /**
   * The rate at which etcd's database is read. `Infinity`: no limit. `undefined`: an automatic rate that
   * doesn't slow down etcd's writers.
   */
  readonly bytesPerSecond: number | undefined;
  /** If true, the command keeps copying etcd's changes until etcd stops. */
  readonly follows: boolean;
  /**
   * If true, the copy is verified against etcd's HashKV, even if the database is large or the copy was
   * verified before.
   */
  readonly forcesHashCheck: boolean;
}

export interface PrepareDependencies {
  readonly print: (text: string) => void;
  /**
   * Reports progress.
   *
   * @param fraction From 0 to 1; 0 if it is unknown.
   */
  readonly progress: (phase: CopyPhase, fraction: number) => void;
  /** Aborting this signal stops the copying gracefully. */
  readonly signal: AbortSignal;
}

/**
 * The maximum database size for which etcd's HashKV is requested by default. etcd commits no writes while it
 * hashes, which takes about a quarter of a second at this size.
 */
export const HASHKV_DATABASE_BYTES_MAX = 256 * 1024 * 1024;
/** How often the command copies etcd's new writes, while it waits for etcd to stop. */
const FOLLOW_INTERVAL_MS = 1000;
const FREE_SPACE_CHECK_INTERVAL_MS = 200;
/**
 * How often the copy process checks whether a Quorate member has started in the directory. A starting member
 * may have to wait this long until the process releases the copied data.
 */
const POLL_INTERVAL_MS = 25;
/**
 * If the lock on etcd's database is free, it is checked again after this time before etcd counts as stopped.
 * A running etcd releases that lock for a moment when it defragments.
 */
const LOCK_RECHECK_MS = 100;
/** The maximum number of catch-up rounds, each of which copies what etcd wrote during the round before. */
const CATCH_UP_ROUNDS_MAX = 5;
/**
 * The copy's RocksDB store is closed and reopened after this many new bytes. Opening a store replays its
 * unflushed writes. Reopening does that work now, so that it doesn't delay the member's start.
 */
const REOPEN_AFTER_BYTES = 16 * 1024 * 1024;
/**
 * The bookmark is the position from which a later start reads etcd's WAL. It is set this far before the last
 * copied log entry. If this member's log is chosen for the new cluster, it can then send these entries to
 * members whose etcd stopped a moment earlier.
 */
const BOOKMARK_MARGIN = { entries: 5000, bytes: 8 * 1024 * 1024 };
/**
 * How many times reading a running etcd's WAL is attempted. A read can fail because etcd is just writing the
 * last record or deleting the oldest file.
 */
const WAL_READ_ATTEMPTS = 5;

/** The disk space that must stay free for etcd's next WAL files. etcd exits if the disk is full. */
export const FREE_BYTES_MIN = 256 * 1024 * 1024;

class PreparationStopped extends Error {}
class DiskSpaceLow extends Error {}

/**
 * Returns the configured data directory, after checking that it holds etcd data that Quorate hasn't taken
 * over.
 *
 * @throws {StoredMemberError} The directory has no such data.
 */
export function directoryToTakeOver(options: MemberOptions): string {
  const directory = configuredDataDir(options);
  // Throws if this user may not read the directory. The checks below would only return a misleading `false`.
  statSync(join(directory, "member", "snap"), { throwIfNoEntry: false });
  if (hasTakenOver(directory))
    throw new StoredMemberError(
      `A member of Quorate has started in ${directory} already. To begin again with the data of etcd, stop all members, and move ` +
        `${join(directory, TAKEOVER_SUBDIRECTORY)} away on each. That drops what was written to Quorate.`,
    );
  if (!isEtcdDirectory(directory) || memberDirectory(options) === directory)
    throw new StoredMemberError(
      `${directory} holds no data of etcd. Give the flags, variables or configuration file of the etcd on this machine.`,
    );
  return directory;
}

/**
 * Returns whether an etcd process holds the lock on its database file, even if etcd runs in another
 * container.
 */
export async function isEtcdRunning(databasePath: string): Promise<boolean> {
  if (lockHolder(databasePath) !== undefined) return true;
  using lock = await tryLock(databasePath, "shared");
  return lock === undefined;
}

/**
 * Reads the data directory of an etcd that may be running. Retries errors that etcd's concurrent writes can
 * cause.
 */
export async function readRunningEtcd(
  options: MemberOptions,
  bookmark: LogBookmark | undefined,
): Promise<EtcdDirectory> {
  const paths = etcdPaths(configuredDataDir(options), options.walDir);
  for (let attempt = 1; ; attempt += 1) {
    try {
      return EtcdDirectory.read(paths, bookmark);
    } catch (error) {
      const mayBeTransient =
        error instanceof CorruptLogError || (error as NodeJS.ErrnoException).code === "ENOENT";
      if (!mayBeTransient || attempt === WAL_READ_ATTEMPTS) throw error;
      await pause(POLL_INTERVAL_MS);
    }
  }
}

/**
 * Copies the key history of a running etcd into `quorate/prepared` in etcd's data directory, or updates an
 * earlier copy. The process may be killed at any moment: the next run resumes or replaces the copy.
 *
 * @returns Whether the copy is complete.
 * @throws {StoredMemberError} The error message tells the operator what to do.
 */
export async function prepareTakeover(
  options: MemberOptions,
  settings: PrepareSettings,
  dependencies: PrepareDependencies,
): Promise<boolean> {
  const directory = directoryToTakeOver(options);
  mkdirSync(join(directory, TAKEOVER_SUBDIRECTORY), { recursive: true, mode: 0o700 });
  using lock = await tryLock(preparedLock(directory), "exclusive");
  if (lock === undefined) throw new StoredMemberError(`Another process prepares ${directory} already.`);
  // Check again: a Quorate member may have started since the first check, and it would not notice this lock.
  directoryToTakeOver(options);
  const etcd = await readRunningEtcd(options, preparedBookmark(directory));
  for (const refusalReason of takeoverRefusals(etcd))
    dependencies.print(`Warning: a member would refuse this directory: ${refusalReason}`);
  return await new Preparation({ options, settings, directory }, etcd, dependencies).run();
}

/**
 * One run of `quorate takeover prepare`: copies etcd's data, verifies the copy, and optionally keeps it up to
 * date.
 */
class Preparation {
  #etcdData: EtcdDirectory;
  /** The position in etcd's WAL from which the next read of the WAL starts. */
  #walBookmark: LogBookmark | undefined;
  #openedCopy: OpenCopy | undefined;
  readonly #throttle: Throttle;
  #nextDiskCheckAt = 0;
  /**
   * True once the first copy is complete, and the command keeps copying etcd's new writes until etcd stops.
   */
  #isFollowing = false;

  constructor(
    private readonly context: {
      readonly options: MemberOptions;
      readonly settings: PrepareSettings;
      readonly directory: string;
    },
    etcd: EtcdDirectory,
    private readonly dependencies: PrepareDependencies,
  ) {
    this.#etcdData = etcd;
    this.#throttle = new Throttle(
      { bytesPerSecond: context.settings.bytesPerSecond, processors: availableParallelism() },
      { now: () => performance.now(), cpuTimeMs },
    );
  }

  async run(): Promise<boolean> {
    try {
      return await this.#resumeOrRestartCopy();
    } catch (error) {
      if (!(error instanceof DiskSpaceLow)) throw error;
      this.#removePreparedData();
      throw new StoredMemberError(
        `Less than ${formatMebibytes(FREE_BYTES_MIN)} were free for etcd in ${this.context.directory}, so the prepared data were removed. ` +
          "`quorate takeover check` tells how much room they need.",
      );
    }
  }

  async #resumeOrRestartCopy(): Promise<boolean> {
    const { directory } = this.context;
    const earlierCopyVerdict = checkPreparedData(directory, this.#etcdData);
    let unusableReason = earlierCopyVerdict.kind === "unusable" ? earlierCopyVerdict.why : undefined;
    if ("record" in earlierCopyVerdict) {
      this.#walBookmark = earlierCopyVerdict.record.bookmark;
      try {
        return await this.#runCopy(earlierCopyVerdict.record.progress);
      } catch (error) {
        if (!isCopyError(error)) throw error;
        unusableReason = whyUnusable(error);
      }
    }
    if (unusableReason !== undefined)
      this.dependencies.print(
        `The data that were prepared earlier are not used: ${unusableReason}. Beginning anew.`,
      );
    this.#removePreparedData();
    try {
      this.#advanceWalBookmark(this.#etcdData.withStore((store) => store.consistentIndex));
      return await this.#runCopy(undefined);
    } catch (error) {
      if (!(error instanceof UnusableCopyError)) throw error;
      this.#removePreparedData();
      throw new StoredMemberError(
        `The prepared data were removed, because ${error.message}. etcd is as it was.`,
      );
    }
  }

  async #runCopy(expectedProgress: CopyProgress | undefined): Promise<boolean> {
    try {
      await this.#openCopy(expectedProgress);
      try {
        await this.#copyAndVerify();
        if (this.context.settings.follows) await this.#followEtcd();
      } catch (error) {
        if (!(error instanceof PreparationStopped)) throw error;
      }
      if (hasTakenOver(this.context.directory))
        this.dependencies.print("A member has started, and takes the prepared data.");
      return (await this.#close()).wholeAt !== undefined;
    } finally {
      await this.#openedCopy?.[Symbol.asyncDispose]();
      this.#openedCopy = undefined;
    }
  }

  async #copyAndVerify(): Promise<void> {
    const { print } = this.dependencies;
    const startRevision = this.#copy.progress.revision;
    await this.#catchUpInRounds();
    if (!this.#copy.progress.wasCompared || this.context.settings.forcesHashCheck) {
      await this.#verify();
      await this.#catchUpInRounds();
    }
    await this.#reopen();
    const { revision } = this.#copy.progress;
    const newRevisionsText = startRevision === 0 ? "" : ` (${revision - startRevision} revisions were new)`;
    print(
      `Prepared ${String(this.#etcdData)} up to revision ${revision}${newRevisionsText}, in ${preparedDirectory(this.context.directory)}.`,
    );
  }

  async #catchUpInRounds(): Promise<void> {
    for (let round = 0, previousRoundBytes = Infinity; round < CATCH_UP_ROUNDS_MAX; round += 1) {
      const bytes = await this.#runCatchUpRound();
      if (bytes < COPY_STEP_BYTES || bytes > previousRoundBytes / 2) return;
      previousRoundBytes = bytes;
    }
  }

  async #followEtcd(): Promise<void> {
    const { print } = this.dependencies;
    const isRunning = (): Promise<boolean> => isEtcdRunning(this.#etcdData.databasePath);
    this.#isFollowing = true;
    if (await isRunning()) print("Following etcd until it stops.");
    for (let unflushedBytes = 0, hasStopped = false; !hasStopped;) {
      // Wait in short steps, to notice early that etcd has stopped. The copy should be closed before a
      // Quorate member starts.
      for (
        const deadline = performance.now() + FOLLOW_INTERVAL_MS;
        performance.now() < deadline && (await isRunning());
      )
        await this.#sleepUnlessStopped(LOCK_RECHECK_MS);
      if (!(await isRunning()))
        hasStopped = await this.#sleepUnlessStopped(LOCK_RECHECK_MS).then(async () => !(await isRunning()));
      const consistentIndex = this.#copy.database.read((store) => store.consistentIndex);
      if (consistentIndex !== this.#copy.progress.wholeAt) unflushedBytes += await this.#runCatchUpRound();
      if (unflushedBytes < REOPEN_AFTER_BYTES || hasStopped) continue;
      await this.#reopen();
      unflushedBytes = 0;
    }
    print(`etcd has stopped. Prepared up to revision ${this.#copy.progress.revision}.`);
  }

  /** Copies what etcd has written since the last round, and returns the number of copied bytes. */
  async #runCatchUpRound(): Promise<number> {
    const copy = this.#copy;
    const bytes = await copy.catchUp(async () => (await this.#rereadEtcd()).log);
    await this.#rereadEtcd();
    this.#advanceWalBookmark(copy.progress.wholeAt!);
    this.#saveProgress();
    await copy.compact();
    return bytes;
  }

  async #verify(): Promise<void> {
    const { options, settings } = this.context;
    const { print } = this.dependencies;
    const { databasePath } = this.#etcdData;
    const { revision } = this.#copy.progress;
    let hashSkipReason: string | undefined;
    if (!(await isEtcdRunning(databasePath))) hashSkipReason = "etcd doesn't run";
    else if (!settings.forcesHashCheck && statSync(databasePath).size > HASHKV_DATABASE_BYTES_MAX)
      hashSkipReason =
        "etcd would hold back writes while it hashes this much. --hash-kv asks it all the same";
    const etcdHash =
      hashSkipReason === undefined
        ? await requestEtcdHash(this.#etcdData, revision, options).catch(
            (error: unknown) => void (hashSkipReason = messageOf(error)),
          )
        : undefined;
    const verificationResult = await verifyCopy(this.#copy, etcdHash);
    this.#copy.sync({ wasCompared: true });
    if (verificationResult === "overtaken")
      return print("Not verified, because etcd has compacted meanwhile. --hash-kv tries again.");
    print(
      verificationResult === "hash"
        ? `Verified: the hash at revision ${revision} is ${etcdHash!.hash}, as etcd's HashKV.`
        : `Verified against etcd's database at revision ${revision}, without its HashKV: ${hashSkipReason ?? "it covers other revisions"}.`,
    );
  }

  /**
   * Reads etcd's data directory again.
   *
   * @throws {UnusableCopyError} etcd's WAL was replaced since the last read.
   */
  async #rereadEtcd(): Promise<EtcdDirectory> {
    const bookmark = this.#walBookmark!;
    const etcd = await readRunningEtcd(this.context.options, bookmark);
    const isSameLog =
      String(etcd) === String(this.#etcdData) && (etcd.hasPurged(bookmark) || etcd.hasBookmark(bookmark));
    if (!isSameLog) throw new UnusableCopyError("etcd's log was replaced meanwhile");
    this.#etcdData = etcd;
    return etcd;
  }

  #advanceWalBookmark(index: number): void {
    const { log, snapshotIndex } = this.#etcdData;
    this.#walBookmark =
      log.createBookmark({ index, margin: BOOKMARK_MARGIN, outlineAfter: snapshotIndex }) ??
      this.#walBookmark;
    if (this.#walBookmark === undefined || this.#walBookmark.witness.term <= RESTORED_TERM)
      throw new StoredMemberError(
        `etcd has not served from ${this.context.directory} yet. Start it first, or start Quorate there without a preparation.`,
      );
  }

  get #copy(): HistoryCopy {
    return this.#openedCopy!.copy;
  }

  async #openCopy(expectedProgress: CopyProgress | undefined): Promise<void> {
    const { directory } = this.context;
    const preparedPath = preparedDirectory(directory);
    // Opening the store changes its files, so first record in `prepared.json` that the copy is open.
    if (expectedProgress !== undefined)
      writePrepared(directory, { bookmark: this.#walBookmark!, progress: expectedProgress, isClosed: false });
    const afterStep: AfterStep = (finishedStep) => this.#afterStep(finishedStep);
    this.#openedCopy = await openCopy({
      directory: preparedPath,
      databasePath: this.#etcdData.databasePath,
      expected: expectedProgress,
      afterStep,
    });
    if (expectedProgress === undefined) this.#saveProgress();
  }

  async #reopen(): Promise<void> {
    await this.#openCopy(await this.#close());
  }

  async #close(): Promise<CopyProgress> {
    const openedCopy = this.#openedCopy!;
    openedCopy.copy.sync();
    this.#openedCopy = undefined;
    await openedCopy[Symbol.asyncDispose]();
    const { progress } = openedCopy.copy;
    writePrepared(this.context.directory, { bookmark: this.#walBookmark!, progress, isClosed: true });
    return progress;
  }

  #saveProgress(): void {
    this.#copy.sync();
    writePrepared(this.context.directory, {
      bookmark: this.#walBookmark!,
      progress: this.#copy.progress,
      isClosed: false,
    });
  }

  #removePreparedData(): void {
    rmSync(preparedDirectory(this.context.directory), { recursive: true, force: true });
  }

  async #afterStep({ phase, bytes, fraction }: Parameters<AfterStep>[0]): Promise<void> {
    if (!this.#isFollowing) this.dependencies.progress(phase, fraction);
    const now = performance.now();
    if (now >= this.#nextDiskCheckAt) {
      this.#nextDiskCheckAt = now + FREE_SPACE_CHECK_INTERVAL_MS;
      if (inspectFileSystem(this.context.directory).freeBytes < FREE_BYTES_MIN) throw new DiskSpaceLow();
    }
    const consistentIndex = this.#copy.database.read((store) => store.consistentIndex);
    // After the first copy, the command may keep following etcd's writes. It must keep up with them, so its
    // CPU use isn't throttled then. That does no harm, because the work is only proportional to etcd's
    // writes.
    await this.#sleepUnlessStopped(
      this.#throttle.pauseAfter({ bytes, index: consistentIndex, isUrgent: this.#isFollowing }),
    );
  }

  /**
   * Sleeps, and checks meanwhile whether the copy process must stop.
   *
   * @throws {PreparationStopped} The operator has interrupted the process, or a Quorate member has started.
   */
  async #sleepUnlessStopped(milliseconds: number): Promise<void> {
    const deadline = performance.now() + milliseconds;
    do {
      await pause(Math.min(Math.max(deadline - performance.now(), 0), POLL_INTERVAL_MS));
      if (this.dependencies.signal.aborted || hasTakenOver(this.context.directory))
        throw new PreparationStopped();
    } while (performance.now() < deadline);
  }
}

function cpuTimeMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

function isCopyError(error: unknown): boolean {
  return [UnusableCopyError, StorageCorruptionError, StorageOpenError].some((kind) => error instanceof kind);
}
