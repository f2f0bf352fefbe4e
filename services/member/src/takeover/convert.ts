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
 * The cluster version of a converted state, until the first leader raises it. All members of a takeover must
 * begin with the same one, and those of 0.4.0 begin with this.
 */
const CLUSTER_VERSION = 5;

export interface ConversionOptions extends LoggedCommandsOptions {
  readonly directory: EtcdDirectory;
  /** Quorate's directory inside the directory of etcd. */
  readonly dataDir: string;
  /** The raft-node's directory in it. */
  readonly nodeDir: string;
  /**
   * Keeps the revision of a restored directory instead of bumping it. Only the source member's setting
   * counts.
   */
  readonly keepRevisions?: boolean | undefined;
}

/** A state in the raft-node's directory. It is on disk, and has no log yet. */
export interface ConvertedState extends Pick<SourceState, "hash" | "rows"> {
  readonly position: AppliedPosition;
  readonly membership: Membership;
}

const LOG_PARTS = ["raft", "anchor"];
const ENTRIES_PER_BATCH = 200;
/**
 * How long to wait for the lock on the prepared data. `quorate takeover prepare` ends within one step when it
 * sees that a member has started.
 */
const LOCK_WAIT_MS = 10_000;
const LOCK_PAUSE_MS = 10;
const REPORT_MS = 5000;

/**
 * Converts the data of a stopped etcd into a member's state. It starts at once with the database, whose
 * entries are all committed, and resumes from prepared data if it can. The rest of the log is applied once it
 * is known whose log counts.
 */
export class Conversion implements AsyncDisposable {
  /** The directory of etcd. */
  readonly #etcdDirectory: string;
  readonly #copying: Promise<void>;
  #open: OpenCopy | undefined;
  #lock: Disposable | undefined;
  #isPrepared = false;
  #isDisposed = false;
  #isDone = false;
  #reportAt = performance.now() + REPORT_MS;

  constructor(
    private readonly options: ConversionOptions,
    private readonly dependencies: { readonly logger: Logger },
  ) {
    this.#etcdDirectory = dirname(options.dataDir);
    // An earlier start may have been interrupted. Nothing has used its log, and its state may be worth
    // resuming from.
    this.#removeParts(LOG_PARTS);
    this.#copying = this.#copy();
    this.#copying.catch(() => undefined); // whoever needs the copy gets the error
  }

  /** Waits until the database is copied, and returns the index of the last entry whose effects it has. */
  async awaitCopiedIndex(): Promise<number> {
    await this.#copying;
    return this.options.directory.withStore(({ consistentIndex }) => consistentIndex);
  }

  /**
   * Applies all later entries of the log. Those that etcd had not committed yet count, too, as a new leader
   * would commit them.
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
   * Applies the source's entries.
   *
   * @returns `undefined` if the result differs from the source's.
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

  /** The member begins without data. Prepared data are of no use any more. */
  async discard(): Promise<void> {
    await this[Symbol.asyncDispose]();
    this.#removeParts();
    this.#removePrepared();
  }

  /** Prepared data stay for the next start, unless they were used. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#isDisposed) return;
    this.#isDisposed = true;
    await this.#copying.catch(() => undefined);
    await this.#close().catch(() => undefined);
    this.#lock?.[Symbol.dispose]();
    if (this.#isDone) return;
    // etcd needs the disk space if the operator rolls back. An empty state keeps a raft-node from
    // bootstrapping a cluster here.
    this.#removeParts();
    mkdirSync(join(this.options.nodeDir, "state"));
  }

  async #copy(): Promise<void> {
    const { logger } = this.dependencies;
    const { directory } = this.options;
    if (await this.#resumeInterruptedCopy()) return;
    this.#removeParts();
    if (!existsSync(preparedDirectory(this.#etcdDirectory))) {
      logger.info("converting all data of etcd, because none were prepared");
      return this.#catchUp(this.options.nodeDir, undefined);
    }
    if (!(await this.#takeLock())) return this.#copyFromScratch("another process holds them");
    const verdict = checkPreparedData(this.#etcdDirectory, directory);
    if (verdict.kind !== "usable")
      return this.#copyFromScratch(verdict.kind === "unusable" ? verdict.why : INCOMPLETE_REASON);
    const { bookmark, progress } = verdict.record;
    logger.info("going on from the prepared data", { revision: progress.revision });
    try {
      this.#isPrepared = true;
      writePrepared(this.#etcdDirectory, { bookmark, progress, isClosed: false });
      await this.#catchUp(preparedDirectory(this.#etcdDirectory), progress);
    } catch (error) {
      if (this.#isDisposed) throw error;
      await this.#copyFromScratch(whyUnusable(error));
    }
  }

  /**
   * Resumes the copy of a start that was killed, and returns whether it could. Without this, a supervisor
   * that kills slow starts would never see one finish.
   */
  async #resumeInterruptedCopy(): Promise<boolean> {
    const { nodeDir, directory } = this.options;
    const { logger } = this.dependencies;
    const state = join(nodeDir, "state");
    if (!existsSync(state) || listDataDirectory(state).length === 0) return false;
    try {
      const { copy } = await this.#openCopy(nodeDir, undefined);
      // A state without stored progress may have entries that etcd never commits.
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
    await this.#close().catch(() => undefined);
    return false;
  }

  async #copyFromScratch(why: string): Promise<void> {
    this.dependencies.logger.warn(`the prepared data are not used: ${why}. Converting all data of etcd anew`);
    await this.#close().catch(() => undefined);
    this.#isPrepared = false;
    if (this.#lock !== undefined) this.#removePrepared();
    await this.#catchUp(this.options.nodeDir, undefined);
  }

  async #catchUp(directory: string, expected: CopyProgress | undefined): Promise<void> {
    const { copy } = await this.#openCopy(directory, expected);
    await copy.catchUp(() => Promise.resolve(this.options.directory.log));
  }

  async #openCopy(directory: string, expected: CopyProgress | undefined): Promise<OpenCopy> {
    const { databasePath } = this.options.directory;
    const open = await openCopy({
      directory,
      databasePath,
      expected,
      afterStep: (done) => this.#afterStep(done),
    });
    this.#open = open;
    return open;
  }

  async #afterStep({ phase: what, fraction: share }: Parameters<AfterStep>[0]): Promise<void> {
    if (performance.now() >= this.#reportAt) {
      this.#reportAt = performance.now() + REPORT_MS;
      this.#open?.copy.sync();
      this.dependencies.logger.info("converting the data of etcd", {
        what,
        percent: Math.floor(100 * share),
      });
    }
    await yieldToOthers();
    if (this.#isDisposed) throw new Error("the conversion is needed no more");
  }

  async #takeLock(): Promise<boolean> {
    for (const end = performance.now() + LOCK_WAIT_MS; performance.now() < end; await pause(LOCK_PAUSE_MS)) {
      // A user who may not open the file can't use the data either.
      const lock = await tryLock(preparedLock(this.#etcdDirectory), "exclusive").catch(() => null);
      if (lock === null) return false;
      this.#lock = lock;
      if (lock !== undefined) return true;
    }
    return false;
  }

  /**
   * Applies the remaining entries, and moves the state into the raft-node's directory.
   *
   * @param seal Makes the state durable, and returns its shared rows; `undefined` if the state is of no use.
   */
  async #finish(
    entries: () => Iterable<EntryWithRequest>,
    seal: (state: LoadedState, hash: number) => SourceState["rows"] | undefined,
  ): Promise<ConvertedState | undefined> {
    await this.#copying;
    try {
      const { copy, directory } = this.#open!;
      // From here on the copy has entries that etcd may never commit.
      if (this.#isPrepared) rmSync(join(directory, RECORD_FILE));
      const state = copy.loader.finish(readPosition(this.options));
      await this.#apply(state, entries());
      const hash = state.hash();
      const rows = seal(state, hash);
      if (rows === undefined) return undefined;
      const { position, membership } = state;
      await this.#close();
      this.#moveIntoNodeDir(directory);
      return { position, membership, hash, rows };
    } catch (error) {
      if (!this.#isPrepared) throw error;
      await this.#copyFromScratch(whyUnusable(error));
      return this.#finish(entries, seal);
    }
  }

  async #apply(state: LoadedState, entries: Iterable<EntryWithRequest>): Promise<void> {
    let batch: CommittedEntry[] = [];
    const apply = (): void => {
      if (batch.length > 0) state.apply(batch);
      batch = [];
    };
    const leases = (): ReturnType<LoadedState["leases"]> => {
      apply();
      return state.leases();
    };
    for (const entry of entries) {
      const committed = loggedCommand(entry, leases, this.options);
      batch.push(committed);
      if (batch.length < ENTRIES_PER_BATCH) continue;
      apply();
      await yieldToOthers();
    }
    apply();
  }

  #moveIntoNodeDir(directory: string): void {
    const { nodeDir } = this.options;
    if (directory !== nodeDir) {
      renameSync(join(directory, "state"), join(nodeDir, "state"));
      for (const changed of [directory, nodeDir]) syncDirectory(changed);
    }
    this.#removePrepared();
    this.#isDone = true;
  }

  async #close(): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    await open?.[Symbol.asyncDispose]();
  }

  /** The log goes first: no member starts from a state alone. */
  #removeParts(parts = [...LOG_PARTS, "state"]): void {
    for (const part of parts) rmSync(join(this.options.nodeDir, part), { recursive: true, force: true });
  }

  #removePrepared(): void {
    try {
      for (const path of [preparedDirectory(this.#etcdDirectory), preparedLock(this.#etcdDirectory)])
        rmSync(path, { recursive: true, force: true });
    } catch (error) {
      this.dependencies.logger.warn("cannot delete the prepared data, which are no longer needed", { error });
    }
  }
}

/**
 * Reads what etcd's database holds besides the history. All of that is small, so it is never prepared in
 * advance.
 */
function readPosition({ directory, keepRevisions }: ConversionOptions): LoadedPosition {
  const jumps = keepRevisions !== true && needsRevisionBump(directory);
  return directory.withStore((store) => ({
    position: {
      index: store.consistentIndex,
      term: store.term ?? directory.last.term,
      revision: store.revision,
      compactRevision: store.compactRevision,
      effectHash: 0,
    } as AppliedPosition,
    membership: { ...membershipOf(directory), ...(jumps && { jumpAbove: 0 }) },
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
 * The members of the new cluster with etcd's ids. Only this member has a name and client URLs at first. The
 * others publish theirs when they have started, so the cluster knows who has run.
 */
function membershipOf({ clusterId, memberId, members }: EtcdDirectory): Membership {
  type Id = Membership["members"][number]["id"];
  const all = members.all;
  const idsOf = (etcdMembers: readonly EtcdMember[]): Id[] => etcdMembers.map(({ id }) => id as Id);
  return {
    isBootstrapped: true,
    clusterId,
    clusterVersion: CLUSTER_VERSION,
    members: all.map(({ id, name, peerUrls, clientUrls }) => ({
      id: id as Id,
      name,
      peerUrls,
      clientUrls: id === memberId ? clientUrls : [],
    })),
    removed: members.removed as readonly Id[],
    configuration: {
      incoming: idsOf(all.filter(({ isLearner }) => !isLearner)),
      outgoing: [],
      learners: idsOf(all.filter(({ isLearner }) => isLearner)),
    },
    changes: [],
  };
}

/** The first effect hash of the new cluster. */
function initialEffectHash({ clusterId, memberId, last }: EtcdDirectory): number {
  return crc32(utf8([hexId(clusterId), hexId(memberId), last.term, last.index].join()));
}
