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
  STEP_BYTES,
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

export interface PrepareSettings {
  /**
   * The rate at which etcd's database is read. `Infinity`: no limit. `undefined`: an automatic rate that
   * doesn't slow down etcd's writers.
   */
  readonly bytesPerSecond: number | undefined;
  /** Keeps following etcd's changes until etcd stops. */
  readonly follows: boolean;
  /** Asks etcd for its HashKV whatever its size, also if the copy was verified before. */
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
  /** Stops the work gracefully. */
  readonly signal: AbortSignal;
}

/** etcd commits nothing while it hashes, which takes about a quarter of a second at this size. */
export const HASHED_BYTES_MAX = 256 * 1024 * 1024;
const FOLLOW_MS = 1000;
const DISK_CHECK_MS = 200;
/**
 * How often the preparation checks whether a member has started. A starting member waits this long for the
 * prepared data.
 */
const POLL_MS = 25;
/** etcd gives up the lock of its database for a moment when it defragments. */
const RELOCK_MS = 100;
/** The maximum number of catch-up rounds, each of which copies what etcd wrote during the round before. */
const ROUNDS_MAX = 5;
/**
 * The store is reopened after this many bytes. Opening a store replays its last writes, which the member
 * should not have to do.
 */
const REOPEN_BYTES = 16 * 1024 * 1024;
/**
 * How far before the copied index the log bookmark stays. Members whose etcd stopped a moment earlier get
 * these entries from the source.
 */
const BOOKMARK_MARGIN = { entries: 5000, bytes: 8 * 1024 * 1024 };
/** etcd may be writing the last record of its log, or deleting its first file. */
const READ_ATTEMPTS = 5;

/** etcd needs this much for the next files of its log. It ends if the disk is full. */
export const FREE_BYTES_MIN = 256 * 1024 * 1024;

class PreparationStopped extends Error {}
class DiskSpaceLow extends Error {}

/** @throws {StoredMemberError} The directory has no data of etcd that wait for a takeover. */
export function directoryToTakeOver(options: MemberOptions): string {
  const directory = configuredDataDir(options);
  // An error says more than `false` if this user may not look into the directory.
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

/** Also works if etcd runs in another container. */
export async function isEtcdRunning(databasePath: string): Promise<boolean> {
  if (lockHolder(databasePath) !== undefined) return true;
  using lock = await tryLock(databasePath, "shared");
  return lock === undefined;
}

/** Reads a directory in which etcd may run. */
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
      if (!mayBeTransient || attempt === READ_ATTEMPTS) throw error;
      await pause(POLL_MS);
    }
  }
}

/**
 * Converts the history of a running etcd into `quorate/prepared` in its directory, or brings that up to date.
 * A kill at any moment leaves data with which the next run goes on, or that it replaces.
 *
 * @returns Whether the prepared data are complete.
 * @throws {StoredMemberError} The text says what to do.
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
  // A member that has started since then doesn't look at the lock.
  directoryToTakeOver(options);
  const etcd = await readRunningEtcd(options, preparedBookmark(directory));
  for (const why of takeoverRefusals(etcd))
    dependencies.print(`Warning: a member would refuse this directory: ${why}`);
  return await new Preparation({ options, settings, directory }, etcd, dependencies).run();
}

class Preparation {
  #etcd: EtcdDirectory;
  #bookmark: LogBookmark | undefined;
  #open: OpenCopy | undefined;
  readonly #throttle: Throttle;
  #nextDiskCheckAt = 0;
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
    this.#etcd = etcd;
    this.#throttle = new Throttle(
      { bytesPerSecond: context.settings.bytesPerSecond, processors: availableParallelism() },
      { now: () => performance.now(), cpuTimeMs },
    );
  }

  async run(): Promise<boolean> {
    try {
      return await this.#resumeOrBegin();
    } catch (error) {
      if (!(error instanceof DiskSpaceLow)) throw error;
      this.#remove();
      throw new StoredMemberError(
        `Less than ${formatMebibytes(FREE_BYTES_MIN)} were free for etcd in ${this.context.directory}, so the prepared data were removed. ` +
          "`quorate takeover check` tells how much room they need.",
      );
    }
  }

  async #resumeOrBegin(): Promise<boolean> {
    const { directory } = this.context;
    const verdict = checkPreparedData(directory, this.#etcd);
    let why = verdict.kind === "unusable" ? verdict.why : undefined;
    if ("record" in verdict) {
      this.#bookmark = verdict.record.bookmark;
      try {
        return await this.#work(verdict.record.progress);
      } catch (error) {
        if (!isCopyError(error)) throw error;
        why = whyUnusable(error);
      }
    }
    if (why !== undefined)
      this.dependencies.print(`The data that were prepared earlier are not used: ${why}. Beginning anew.`);
    this.#remove();
    try {
      this.#moveBookmark(this.#etcd.withStore((store) => store.consistentIndex));
      return await this.#work(undefined);
    } catch (error) {
      if (!(error instanceof UnusableCopyError)) throw error;
      this.#remove();
      throw new StoredMemberError(
        `The prepared data were removed, because ${error.message}. etcd is as it was.`,
      );
    }
  }

  async #work(expected: CopyProgress | undefined): Promise<boolean> {
    try {
      await this.#openCopy(expected);
      try {
        await this.#prepare();
        if (this.context.settings.follows) await this.#follow();
      } catch (error) {
        if (!(error instanceof PreparationStopped)) throw error;
      }
      if (hasTakenOver(this.context.directory))
        this.dependencies.print("A member has started, and takes the prepared data.");
      return (await this.#close()).wholeAt !== undefined;
    } finally {
      await this.#open?.[Symbol.asyncDispose]();
      this.#open = undefined;
    }
  }

  async #prepare(): Promise<void> {
    const { print: say } = this.dependencies;
    const from = this.#copy.progress.revision;
    await this.#catchUpInRounds();
    if (!this.#copy.progress.wasCompared || this.context.settings.forcesHashCheck) {
      await this.#verify();
      await this.#catchUpInRounds();
    }
    await this.#reopen();
    const { revision } = this.#copy.progress;
    const added = from === 0 ? "" : ` (${revision - from} revisions were new)`;
    say(
      `Prepared ${String(this.#etcd)} up to revision ${revision}${added}, in ${preparedDirectory(this.context.directory)}.`,
    );
  }

  async #catchUpInRounds(): Promise<void> {
    for (let round = 0, before = Infinity; round < ROUNDS_MAX; round += 1) {
      const bytes = await this.#round();
      if (bytes < STEP_BYTES || bytes > before / 2) return;
      before = bytes;
    }
  }

  async #follow(): Promise<void> {
    const { print: say } = this.dependencies;
    const isRunning = (): Promise<boolean> => isEtcdRunning(this.#etcd.databasePath);
    this.#isFollowing = true;
    if (await isRunning()) say("Following etcd until it stops.");
    for (let unflushed = 0, hasStopped = false; !hasStopped;) {
      // The data should be closed by the time that a member has started.
      for (const end = performance.now() + FOLLOW_MS; performance.now() < end && (await isRunning());)
        await this.#wait(RELOCK_MS);
      if (!(await isRunning()))
        hasStopped = await this.#wait(RELOCK_MS).then(async () => !(await isRunning()));
      const index = this.#copy.database.read((store) => store.consistentIndex);
      if (index !== this.#copy.progress.wholeAt) unflushed += await this.#round();
      if (unflushed < REOPEN_BYTES || hasStopped) continue;
      await this.#reopen();
      unflushed = 0;
    }
    say(`etcd has stopped. Prepared up to revision ${this.#copy.progress.revision}.`);
  }

  /** @returns The bytes that were new. */
  async #round(): Promise<number> {
    const copy = this.#copy;
    const bytes = await copy.catchUp(async () => (await this.#rereadEtcd()).log);
    await this.#rereadEtcd();
    this.#moveBookmark(copy.progress.wholeAt!);
    this.#saveProgress();
    await copy.compact();
    return bytes;
  }

  async #verify(): Promise<void> {
    const { options, settings } = this.context;
    const { print: say } = this.dependencies;
    const { databasePath } = this.#etcd;
    const { revision } = this.#copy.progress;
    let whyNoHash: string | undefined;
    if (!(await isEtcdRunning(databasePath))) whyNoHash = "etcd doesn't run";
    else if (!settings.forcesHashCheck && statSync(databasePath).size > HASHED_BYTES_MAX)
      whyNoHash = "etcd would hold back writes while it hashes this much. --hash-kv asks it all the same";
    const etcdHash =
      whyNoHash === undefined
        ? await requestEtcdHash(this.#etcd, revision, options).catch(
            (error: unknown) => void (whyNoHash = messageOf(error)),
          )
        : undefined;
    const result = await verifyCopy(this.#copy, etcdHash);
    this.#copy.sync({ wasCompared: true });
    if (result === "overtaken")
      return say("Not verified, because etcd has compacted meanwhile. --hash-kv tries again.");
    say(
      result === "hash"
        ? `Verified: the hash at revision ${revision} is ${etcdHash!.hash}, as etcd's HashKV.`
        : `Verified against etcd's database at revision ${revision}, without its HashKV: ${whyNoHash ?? "it covers other revisions"}.`,
    );
  }

  /** @throws {UnusableCopyError} The directory has got another log. */
  async #rereadEtcd(): Promise<EtcdDirectory> {
    const bookmark = this.#bookmark!;
    const etcd = await readRunningEtcd(this.context.options, bookmark);
    const isSame =
      String(etcd) === String(this.#etcd) && (etcd.hasPurged(bookmark) || etcd.hasBookmark(bookmark));
    if (!isSame) throw new UnusableCopyError("etcd's log was replaced meanwhile");
    this.#etcd = etcd;
    return etcd;
  }

  #moveBookmark(index: number): void {
    const { log, snapshotIndex } = this.#etcd;
    this.#bookmark =
      log.bookmark({ index, margin: BOOKMARK_MARGIN, outlineAfter: snapshotIndex }) ?? this.#bookmark;
    if (this.#bookmark === undefined || this.#bookmark.witness.term <= RESTORED_TERM)
      throw new StoredMemberError(
        `etcd has not served from ${this.context.directory} yet. Start it first, or start Quorate there without a preparation.`,
      );
  }

  get #copy(): HistoryCopy {
    return this.#open!.copy;
  }

  async #openCopy(expected: CopyProgress | undefined): Promise<void> {
    const { directory } = this.context;
    const preparedPath = preparedDirectory(directory);
    // Opening changes files.
    if (expected !== undefined)
      writePrepared(directory, { bookmark: this.#bookmark!, progress: expected, isClosed: false });
    const pace: AfterStep = (done) => this.#afterStep(done);
    this.#open = await openCopy({
      directory: preparedPath,
      databasePath: this.#etcd.databasePath,
      expected,
      afterStep: pace,
    });
    if (expected === undefined) this.#saveProgress();
  }

  async #reopen(): Promise<void> {
    await this.#openCopy(await this.#close());
  }

  async #close(): Promise<CopyProgress> {
    const open = this.#open!;
    open.copy.sync();
    this.#open = undefined;
    await open[Symbol.asyncDispose]();
    const { progress } = open.copy;
    writePrepared(this.context.directory, { bookmark: this.#bookmark!, progress, isClosed: true });
    return progress;
  }

  #saveProgress(): void {
    this.#copy.sync();
    writePrepared(this.context.directory, {
      bookmark: this.#bookmark!,
      progress: this.#copy.progress,
      isClosed: false,
    });
  }

  #remove(): void {
    rmSync(preparedDirectory(this.context.directory), { recursive: true, force: true });
  }

  async #afterStep({ phase: what, bytes, fraction: share }: Parameters<AfterStep>[0]): Promise<void> {
    if (!this.#isFollowing) this.dependencies.progress(what, share);
    const now = performance.now();
    if (now >= this.#nextDiskCheckAt) {
      this.#nextDiskCheckAt = now + DISK_CHECK_MS;
      if (inspectFileSystem(this.context.directory).freeBytes < FREE_BYTES_MIN) throw new DiskSpaceLow();
    }
    const index = this.#copy.database.read((store) => store.consistentIndex);
    // Following must keep up with the writers, and costs only as much as they write.
    await this.#wait(this.#throttle.pauseAfter({ bytes, index, isUrgent: this.#isFollowing }));
  }

  /** @throws {Stopped} The operator or a starting member wants this to end. */
  async #wait(milliseconds: number): Promise<void> {
    const end = performance.now() + milliseconds;
    do {
      await pause(Math.min(Math.max(end - performance.now(), 0), POLL_MS));
      if (this.dependencies.signal.aborted || hasTakenOver(this.context.directory))
        throw new PreparationStopped();
    } while (performance.now() < end);
  }
}

function cpuTimeMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

function isCopyError(error: unknown): boolean {
  return [UnusableCopyError, StorageCorruptionError, StorageOpenError].some((kind) => error instanceof kind);
}
