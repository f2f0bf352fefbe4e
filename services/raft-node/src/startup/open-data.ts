import { randomInt } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { systemClock, systemScheduler, type ActorRef } from "@quorate/base";
import { missingRecoveryEntry } from "@quorate/lineage";
import { LOG_DIRECTORY, ensureDirectoryId } from "@quorate/member-directory";
import type { EntryId } from "@quorate/raft";
import type { LogBootstrap, LogStart } from "@quorate/storage";
import { DatabaseReadLock } from "@quorate/storage-rocksdb";
import type { Logger } from "@quorate/telemetry";
import { ReaderFallback } from "../responses/reader-fallback";
import { lastLogPosition } from "../log/log-end";
import type { LogWriterMessage, LogWriterReport } from "../messages/log-writer-messages";
import { announceCorruption } from "./connect-to-broker";
import { CorruptStateError, isCorruption } from "../disk/corruption";
import type { ThreadMeters } from "../meters/thread-meters";
import type { NodeOptions } from "../options";
import type { OpenedLog } from "../threads/log-writer-port";
import {
  startApplier,
  startLogWriter,
  startReader,
  type OpenedState,
  type ApplierThread,
  type LogWriterThread,
} from "../threads/start-threads";
import { decideStart, type StartDecision } from "./start-up";
import type { ApplierMessage, ApplierReport } from "../messages/applier-messages";
import type { ThreadPulse } from "../threads/thread-watchdog";

export interface OpenDataDependencies {
  /** Directory of the compiled thread files. */
  readonly threadDirectory: string;
  readonly logger: Logger;
  /** Receives each message that the log writer or the applier sends to the main thread. */
  readonly report: (report: LogWriterReport | ApplierReport) => void;
  /** Called when the log writer or the applier thread has died. The process must then exit. */
  readonly failed: (thread: "log writer" | "applier", error: Error) => void;
  /**
   * Called once the log has been read. It gets a function that tells the other members about corruption, and
   * that works although the node isn't running yet.
   */
  readonly logRead: (announce: (why: string) => Promise<void>) => void;
  /** The metrics that the worker threads record. */
  readonly meters: ThreadMeters;
}

/** A member's opened log and applied state, each accessed through its own worker thread. */
export interface OpenData extends OpenedState {
  readonly logWriter: ActorRef<LogWriterMessage>;
  readonly applier: ActorRef<ApplierMessage>;
  /** The counters that show whether the log writer and the applier are alive, by thread name. */
  readonly pulses: Readonly<Record<string, ThreadPulse>>;
  /** The contents of the log when it was opened. */
  readonly start: LogStart;
  /**
   * The entry that the log must reach before the member may serve. It is either the newest entry that the log
   * has lost, or the entry that records a recovery of the cluster. `undefined` if the log lacks neither.
   */
  readonly repairUntil: EntryId | undefined;
  /** A random 32-bit number that identifies this start of the process. */
  readonly bootNonce: number;
  /**
   * Persists the incarnation number of this start. Nothing may be sent to other members before the promise
   * resolves.
   */
  begin(): Promise<void>;
}

/**
 * Opens the log and then the state, and checks that they are consistent. The threads are closed when `stack`
 * is disposed of.
 *
 * @throws {CorruptStateError} The state can't be opened. The other members have been notified.
 * @throws The errors of `decideStart`.
 */
export async function openData(
  options: NodeOptions,
  stack: AsyncDisposableStack,
  dependencies: OpenDataDependencies,
): Promise<OpenData> {
  const { logger } = dependencies;
  const incarnationPersisted = Promise.withResolvers<void>();
  const logWriter = openLog(options, incarnationPersisted, dependencies);
  stack.defer(() => logWriter.close());
  const logState = await logWriter.started();
  logCorruption(logState, logger);
  const bootNonce = randomInt(2 ** 32);
  const notifyOfCorruption = (why: string): Promise<void> =>
    announceCorruption(options, logState.start, why, { logger, bootNonce });
  dependencies.logRead(notifyOfCorruption);

  const { thread, applier } = openState(options, logState.start, stack, dependencies);
  const state = await thread.started().catch(async (error: unknown) => {
    const { message } = error as Error;
    if (!isCorruption(error)) throw error;
    await notifyOfCorruption(message);
    const isOnlyVoter = logState.start.configuration.incoming.length <= 1;
    throw new CorruptStateError(message, isOnlyVoter && logState.start.compacted.index > 0);
  });
  const decision: StartDecision = decideStart(options.dataDir, { ...logState, ...state });
  const { incarnation, hardState, repairTarget } = decision;
  const recoveryEntry =
    options.lineage &&
    (missingRecoveryEntry(options.lineage, lastLogPosition(logState.start).at) as EntryId | undefined);
  const isRecoveryEntryLater =
    recoveryEntry !== undefined && recoveryEntry.term > (repairTarget?.at.term ?? 0);
  return {
    ...state,
    logWriter,
    applier,
    pulses: { "log writer": logWriter.pulse, applier: thread.pulse },
    start: { ...logState.start, incarnation, hardState },
    repairUntil: isRecoveryEntryLater ? recoveryEntry : repairTarget?.at,
    bootNonce,
    begin: () => {
      logWriter.tell({ kind: "begin", ...decision });
      return incarnationPersisted.promise;
    },
  };
}

/** The advice that is logged when another program has changed the database files. */
const CHANGED_FILES_REMEDY =
  "Exclude the data directory from cleanup jobs and logrotate: its *.log files hold the newest writes.";

function openLog(
  options: NodeOptions,
  incarnationPersisted: PromiseWithResolvers<void>,
  { threadDirectory, logger, report, failed, meters }: OpenDataDependencies,
): LogWriterThread {
  const newLogContents = options.initialClusterState === "existing" ? undefined : initialLogContents(options);
  return startLogWriter(
    threadDirectory,
    options,
    { create: newLogContents, meters },
    {
      begun: incarnationPersisted.resolve,
      filesChanged: (text) => logger.warn(text, { remedy: CHANGED_FILES_REMEDY }),
      report,
      failed: (error) => {
        incarnationPersisted.reject(error);
        failed("log writer", error);
      },
    },
  );
}

/**
 * Returns the first contents of a new member's log. A member that joins has no initial members, and reads the
 * other members from the log.
 */
function initialLogContents({
  cluster,
  clusterId,
  memberId,
  name,
  initialCluster,
  dataDir,
}: NodeOptions): LogBootstrap {
  const logDirectory = join(dataDir, LOG_DIRECTORY);
  // An earlier start may have crashed while RocksDB created its first files. Without the file CURRENT there
  // is no database yet, so remove the leftovers.
  // eslint-disable-next-line quorate/no-blocking-calls -- at the start
  if (!existsSync(join(logDirectory, "CURRENT"))) rmSync(logDirectory, { recursive: true, force: true });
  return {
    identity: {
      clusterId,
      clusterName: cluster,
      memberId,
      memberName: name,
      directoryId: ensureDirectoryId(dataDir),
    },
    configuration: { incoming: initialCluster.map(({ id }) => id), outgoing: [], learners: [] },
  };
}

/**
 * How long the exiting process waits for the reader thread to finish its current read. Without a limit it
 * could wait for ever, if that thread has just been killed.
 */
const READER_EXIT_WAIT_MS_MAX = 60_000;

/**
 * Opens the applied state. Missing entries come from the log, or from a snapshot if the log does not go back
 * that far.
 */
function openState(
  options: NodeOptions,
  logStart: LogStart,
  stack: AsyncDisposableStack,
  { threadDirectory, logger, report, failed, meters }: OpenDataDependencies,
): { readonly thread: ApplierThread; readonly applier: ReaderFallback } {
  const readLock = new DatabaseReadLock();
  // If the process exits without an orderly stop, its threads end one after another. The reader must not use
  // the database after the applier thread has ended, because native code would crash.
  const closeReadLock = (): void => readLock.close(READER_EXIT_WAIT_MS_MAX);
  process.on("exit", closeReadLock);
  stack.defer(() => void process.off("exit", closeReadLock));
  const applier = startApplier(
    threadDirectory,
    options,
    { start: logStart, share: readLock, meters },
    {
      report: (message) => {
        applierWithReaderFallback.onApplierReport(message);
        report(message);
      },
      failed: (error) => failed("applier", error),
      filesChanged: (text) => logger.warn(text, { remedy: CHANGED_FILES_REMEDY }),
    },
  );
  stack.defer(() => applier.close());
  const reader = startReader(threadDirectory, options, readLock, { report, logger });
  stack.defer(() => reader.close());
  const applierWithReaderFallback = new ReaderFallback({
    applier,
    reader,
    clock: systemClock,
    scheduler: systemScheduler,
  });
  return { thread: applier, applier: applierWithReaderFallback };
}

/** Logs corruption in the write-ahead log or the anchor file, which would otherwise be skipped silently. */
function logCorruption({ corruptWal, anchor }: OpenedLog, logger: Logger): void {
  for (const corruption of corruptWal) {
    if (corruption.kind === "rot")
      logger.error("the write-ahead log is corrupt: intact records after a corrupt one are dropped", {
        ...corruption,
      });
    else
      logger.warn("the write-ahead log ends in the middle of a record, as after a crash", { ...corruption });
  }
  if (anchor.record !== undefined && anchor.corruptSlots > 0)
    logger.warn("one of the two copies of the anchor is corrupt, as after a crash; the other one is used");
}
