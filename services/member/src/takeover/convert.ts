/* eslint-disable quorate/no-blocking-calls -- runs only at the start */
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { setImmediate as yieldToOthers } from "node:timers/promises";
import { crc32, hexId, pause, utf8 } from "@quorate/base";
import { syncDirectory } from "@quorate/files";
import { listDataDirectory } from "@quorate/options";
import type {
  AppliedPosition,
  CommittedEntry,
  LoadedPosition,
  LoadedState,
  Membership,
} from "@quorate/state-machine";
import type { Logger } from "@quorate/telemetry";
import { generateTokenKey } from "@quorate/tokens";
import { tryLock } from "../data-directory/file-lock";
import type { EtcdDirectory } from "./etcd-directory";
import type { EtcdMember } from "./etcd-members";
import type { Handover, SourceState } from "./handover";
import type { CopyProgress, AfterStep } from "./history-copy";
import { loggedCommand, type EntryWithRequest, type LoggedCommandsOptions } from "./logged-commands";
import { openCopy, type OpenCopy } from "./open-copy";
import {
  INCOMPLETE_REASON,
  checkPreparedData,
  preparedDirectory,
  preparedLock,
  RECORD_FILE,
  whyUnusable,
  writePrepared,
} from "./prepared-record";
import { needsRevisionBump } from "./restored-directory";

/**
 * The cluster version that a state converted from etcd starts with, until the first leader raises it. All
 * members of a takeover must start with the same version, and members of release 0.4.0 start with this value.
 */
const INITIAL_CLUSTER_VERSION = 5;

export interface ConversionOptions extends LoggedCommandsOptions {
  /** The data of the stopped etcd. */
  readonly directory: EtcdDirectory;
  /** The subdirectory that Quorate creates inside etcd's data directory. */
  readonly dataDir: string;
  /** The raft-node's directory, inside `dataDir`. */
  readonly nodeDir: string;
  /**
   * If true, data that come from a restored etcd snapshot keep their revision. Otherwise the revision is
   * bumped. The setting counts only on the member whose log the new cluster continues.
   */
  readonly keepRevisions?: boolean | undefined;
}

/**
 * The result of converting etcd's data: a state that is on disk in the raft-node's directory, and has no Raft
 * log yet.
 */
export interface ConvertedState extends Pick<SourceState, "hash" | "rows"> {
  readonly position: AppliedPosition;
  readonly membership: Membership;
}

/** The files of the Raft log in the raft-node's directory. */
const RAFT_LOG_FILES = ["raft", "anchor"];
const ENTRIES_PER_BATCH = 200;
/**
 * How long to wait for the lock on the data that `quorate takeover prepare` has converted in advance. If that
 * command still runs, it exits after its current step once it sees that a member has started.
 */
const PREPARED_DATA_LOCK_WAIT_MS = 10_000;
const LOCK_RETRY_MS = 10;
const PROGRESS_LOG_INTERVAL_MS = 5000;

/**
 * Converts the data of a stopped etcd into a member's state.
 *
 * The conversion starts at once with etcd's database, which holds only committed entries. If `quorate
 * takeover prepare` has converted part of the database in advance (the "prepared data"), the conversion
 * resumes from there. The log entries that the database lacks are applied later, once the members have chosen
 * whose log to continue.
 */
export class Conversion implements AsyncDisposable {
  /** The path of etcd's data directory. */
  readonly #etcdDirectory: string;
  readonly #databaseCopyFinished: Promise<void>;
  /** The RocksDB database into which etcd's data are being copied, while it is open. */
  #openedCopy: OpenCopy | undefined;
  #preparedDataLock: Disposable | undefined;
  #usesPreparedData = false;
  #isDisposed = false;
  #isConversionFinished = false;
  #nextProgressLogAt = performance.now() + PROGRESS_LOG_INTERVAL_MS;

  constructor(
    private readonly options: ConversionOptions,
    private readonly dependencies: { readonly logger: Logger },
  ) {
    this.#etcdDirectory = dirname(options.dataDir);
    // An earlier start may have been interrupted. Its Raft log is deleted, because nothing has used that log.
    // Its partly converted state is kept, because the conversion may be able to resume from it.
    this.#removeNodeFiles(RAFT_LOG_FILES);
    this.#databaseCopyFinished = this.#copyDatabase();
    this.#databaseCopyFinished.catch(() => undefined); // the error is rethrown to whoever awaits the copy
  }

  /**
   * Waits until etcd's database is copied, and returns the index of the last log entry whose effects the copy
   * has.
   */
  async awaitCopiedIndex(): Promise<number> {
    await this.#databaseCopyFinished;
    return this.options.directory.withStore(({ consistentIndex }) => consistentIndex);
  }

  /**
   * Finishes the conversion on the member whose log the new cluster continues (the source). Applies all
   * entries of etcd's log that the database lacks. That includes entries that etcd had not committed yet,
   * because a new leader would commit them too.
   */
  async finishAsSource(): Promise<ConvertedState> {
    const { directory } = this.options;
    const converted = await this.#finish(
      () => directory.log.changes(directory.unappliedEntries),
      (state) => state.seal(initialEffectHash(directory)),
    );
    return converted!;
  }

  /**
   * Finishes the conversion on a member whose log was not chosen. Applies the log entries that the chosen
   * member (the source) has sent.
   *
   * @returns `undefined` if the resulting state differs from the source's state.
   */
  finishFromHandover({ entries, hash, rows }: Handover): Promise<ConvertedState | undefined> {
    return this.#finish(
      () => entries,
      (state, ownHash) => {
        if (ownHash !== hash) return undefined;
        state.adopt(rows);
        return rows;
      },
    );
  }

  /**
   * Abandons the conversion, so that the member starts without data. Deletes the converted state, and the
   * data that `quorate takeover prepare` converted in advance.
   */
  async discard(): Promise<void> {
    await this[Symbol.asyncDispose]();
    this.#removeNodeFiles();
    this.#removePreparedData();
  }

  /**
   * Stops the conversion. Data that `quorate takeover prepare` converted in advance are kept for the next
   * start. A conversion that has finished has already used them up.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isDisposed) return;
    this.#isDisposed = true;
    await this.#databaseCopyFinished.catch(() => undefined);
    await this.#closeCopy().catch(() => undefined);
    this.#preparedDataLock?.[Symbol.dispose]();
    if (this.#isConversionFinished) return;
    // The unfinished state is deleted, because etcd needs the disk space if the operator goes back to etcd.
    // An empty `state` directory is left, which keeps a raft-node from bootstrapping a new cluster here.
    this.#removeNodeFiles();
    mkdirSync(join(this.options.nodeDir, "state"));
  }

  async #copyDatabase(): Promise<void> {
    const { logger } = this.dependencies;
    const { directory } = this.options;
    if (await this.#resumeInterruptedCopy()) return;
    this.#removeNodeFiles();
    if (!existsSync(preparedDirectory(this.#etcdDirectory))) {
      logger.info("converting all data of etcd, because none were prepared");
      return this.#catchUp(this.options.nodeDir, undefined);
    }
    if (!(await this.#lockPreparedData())) return this.#copyFromScratch("another process holds them");
    const preparedDataVerdict = checkPreparedData(this.#etcdDirectory, directory);
    if (preparedDataVerdict.kind !== "usable")
      return this.#copyFromScratch(
        preparedDataVerdict.kind === "unusable" ? preparedDataVerdict.why : INCOMPLETE_REASON,
      );
    const { bookmark: walResumePoint, progress } = preparedDataVerdict.record;
    logger.info("going on from the prepared data", { revision: progress.revision });
    try {
      this.#usesPreparedData = true;
      writePrepared(this.#etcdDirectory, { bookmark: walResumePoint, progress, isClosed: false });
      await this.#catchUp(preparedDirectory(this.#etcdDirectory), progress);
    } catch (error) {
      if (this.#isDisposed) throw error;
      await this.#copyFromScratch(whyUnusable(error));
    }
  }

  /**
   * Resumes the conversion that an earlier, killed start has left, and returns whether that was possible.
   * Without this, a supervisor that kills slow starts would never let the conversion finish.
   */
  async #resumeInterruptedCopy(): Promise<boolean> {
    const { nodeDir, directory } = this.options;
    const { logger } = this.dependencies;
    const stateDirectory = join(nodeDir, "state");
    if (!existsSync(stateDirectory) || listDataDirectory(stateDirectory).length === 0) return false;
    try {
      const { copy } = await this.#openCopy(nodeDir, undefined);
      // The copy records its progress while it has only the data of etcd's database. Applying log entries
      // removes that record. So a copy without the record may contain entries that etcd never committed, and
      // can't be reused.
      if (copy.loader.progress !== undefined) {
        logger.info("going on from the data that an earlier start has converted", {
          revision: copy.progress.revision,
        });
        await copy.catchUp(() => Promise.resolve(directory.log));
        return true;
      }
    } catch (error) {
      if (this.#isDisposed) throw error;
      logger.warn(`the data that an earlier start has converted are not used: ${whyUnusable(error)}`);
    }
    await this.#closeCopy().catch(() => undefined);
    return false;
  }

  async #copyFromScratch(why: string): Promise<void> {
    this.dependencies.logger.warn(`the prepared data are not used: ${why}. Converting all data of etcd anew`);
    await this.#closeCopy().catch(() => undefined);
    this.#usesPreparedData = false;
    if (this.#preparedDataLock !== undefined) this.#removePreparedData();
    await this.#catchUp(this.options.nodeDir, undefined);
  }

  async #catchUp(directory: string, expectedProgress: CopyProgress | undefined): Promise<void> {
    const { copy } = await this.#openCopy(directory, expectedProgress);
    await copy.catchUp(() => Promise.resolve(this.options.directory.log));
  }

  async #openCopy(directory: string, expectedProgress: CopyProgress | undefined): Promise<OpenCopy> {
    const { databasePath } = this.options.directory;
    const openedCopy = await openCopy({
      directory,
      databasePath,
      expected: expectedProgress,
      afterStep: (step) => this.#afterStep(step),
    });
    this.#openedCopy = openedCopy;
    return openedCopy;
  }

  async #afterStep({ phase, fraction }: Parameters<AfterStep>[0]): Promise<void> {
    if (performance.now() >= this.#nextProgressLogAt) {
      this.#nextProgressLogAt = performance.now() + PROGRESS_LOG_INTERVAL_MS;
      this.#openedCopy?.copy.sync();
      this.dependencies.logger.info("converting the data of etcd", {
        what: phase,
        percent: Math.floor(100 * fraction),
      });
    }
    await yieldToOthers();
    if (this.#isDisposed) throw new Error("the conversion is needed no more");
  }

  async #lockPreparedData(): Promise<boolean> {
    for (
      const deadline = performance.now() + PREPARED_DATA_LOCK_WAIT_MS;
      performance.now() < deadline;
      await pause(LOCK_RETRY_MS)
    ) {
      // Give up if the lock file can't be opened. A user who may not open that file can't use the data in the
      // directory either.
      const lock = await tryLock(preparedLock(this.#etcdDirectory), "exclusive").catch(() => null);
      if (lock === null) return false;
      this.#preparedDataLock = lock;
      if (lock !== undefined) return true;
    }
    return false;
  }

  /**
   * Applies the remaining log entries, and moves the state into the raft-node's directory.
   *
   * @param finalizeState Makes the state durable, and returns the rows that all members must share. Returns
   *   `undefined` if the state can't be used.
   */
  async #finish(
    entries: () => Iterable<EntryWithRequest>,
    finalizeState: (state: LoadedState, hash: number) => SourceState["rows"] | undefined,
  ): Promise<ConvertedState | undefined> {
    await this.#databaseCopyFinished;
    try {
      const { copy, directory } = this.#openedCopy!;
      // From here on, the copy gets entries that etcd may never commit. So the record file of `quorate
      // takeover prepare` is deleted, to keep a later start from resuming from this copy.
      if (this.#usesPreparedData) rmSync(join(directory, RECORD_FILE));
      const state = copy.loader.finish(readNonKeyState(this.options));
      await this.#applyEntries(state, entries());
      const hash = state.hash();
      const rows = finalizeState(state, hash);
      if (rows === undefined) return undefined;
      const { position, membership } = state;
      await this.#closeCopy();
      this.#moveIntoNodeDir(directory);
      return { position, membership, hash, rows };
    } catch (error) {
      if (!this.#usesPreparedData) throw error;
      await this.#copyFromScratch(whyUnusable(error));
      return this.#finish(entries, finalizeState);
    }
  }

  async #applyEntries(state: LoadedState, entries: Iterable<EntryWithRequest>): Promise<void> {
    let batch: CommittedEntry[] = [];
    const flushBatch = (): void => {
      if (batch.length > 0) state.apply(batch);
      batch = [];
    };
    const currentLeases = (): ReturnType<LoadedState["leases"]> => {
      flushBatch();
      return state.leases();
    };
    for (const entry of entries) {
      const committedEntry = loggedCommand(entry, currentLeases, this.options);
      batch.push(committedEntry);
      if (batch.length < ENTRIES_PER_BATCH) continue;
      flushBatch();
      await yieldToOthers();
    }
    flushBatch();
  }

  #moveIntoNodeDir(directory: string): void {
    const { nodeDir } = this.options;
    if (directory !== nodeDir) {
      renameSync(join(directory, "state"), join(nodeDir, "state"));
      for (const changedDirectory of [directory, nodeDir]) syncDirectory(changedDirectory);
    }
    this.#removePreparedData();
    this.#isConversionFinished = true;
  }

  async #closeCopy(): Promise<void> {
    const openedCopy = this.#openedCopy;
    this.#openedCopy = undefined;
    await openedCopy?.[Symbol.asyncDispose]();
  }

  /**
   * Deletes files from the raft-node's directory, by default the Raft log and the state. The log is deleted
   * first, because a member never starts from a state without a log. So a crash in between is safe.
   */
  #removeNodeFiles(fileNames = [...RAFT_LOG_FILES, "state"]): void {
    for (const fileName of fileNames)
      rmSync(join(this.options.nodeDir, fileName), { recursive: true, force: true });
  }

  #removePreparedData(): void {
    try {
      for (const path of [preparedDirectory(this.#etcdDirectory), preparedLock(this.#etcdDirectory)])
        rmSync(path, { recursive: true, force: true });
    } catch (error) {
      this.dependencies.logger.warn("cannot delete the prepared data, which are no longer needed", { error });
    }
  }
}

/**
 * Reads everything in etcd's database except the key history: applied position, members, leases, alarms,
 * users and quotas. These are small, so `quorate takeover prepare` doesn't convert them in advance.
 */
function readNonKeyState({ directory, keepRevisions }: ConversionOptions): LoadedPosition {
  const bumpsRevision = keepRevisions !== true && needsRevisionBump(directory);
  return directory.withStore((store) => ({
    position: {
      index: store.consistentIndex,
      term: store.term ?? directory.last.term,
      revision: store.revision,
      compactRevision: store.compactRevision,
      effectHash: 0,
    } as AppliedPosition,
    membership: { ...membershipOf(directory), ...(bumpsRevision && { jumpAbove: 0 }) },
    leases: store.leases.map(({ id, ttlSeconds, remainingSeconds }) => ({
      id: id as LoadedPosition["leases"][number]["id"],
      ttlSeconds: Number(ttlSeconds),
      remainingSeconds: Number(remainingSeconds),
    })),
    alarms: store.alarms,
    auth: store.auth(generateTokenKey()),
    quotas: store.quotas,
  }));
}

/**
 * Returns the membership of the new cluster, with etcd's member ids. At first only this member has client
 * URLs. The other members publish theirs when they start, so the cluster can tell which members have run.
 */
function membershipOf({ clusterId, memberId, members }: EtcdDirectory): Membership {
  type Id = Membership["members"][number]["id"];
  const allMembers = members.all;
  const idsOf = (etcdMembers: readonly EtcdMember[]): Id[] => etcdMembers.map(({ id }) => id as Id);
  return {
    isBootstrapped: true,
    clusterId,
    clusterVersion: INITIAL_CLUSTER_VERSION,
    members: allMembers.map(({ id, name, peerUrls, clientUrls }) => ({
      id: id as Id,
      name,
      peerUrls,
      clientUrls: id === memberId ? clientUrls : [],
    })),
    removed: members.removed as readonly Id[],
    configuration: {
      incoming: idsOf(allMembers.filter(({ isLearner }) => !isLearner)),
      outgoing: [],
      learners: idsOf(allMembers.filter(({ isLearner }) => isLearner)),
    },
    changes: [],
  };
}

/**
 * Returns the initial value of the new cluster's effect hash, the running hash over all applied changes by
 * which members compare their states.
 */
function initialEffectHash({ clusterId, memberId, last }: EtcdDirectory): number {
  return crc32(utf8([hexId(clusterId), hexId(memberId), last.term, last.index].join()));
}
