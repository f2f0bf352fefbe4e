import { randomBytes } from "node:crypto";
import { readdir } from "node:fs/promises";
import { hexId, isDiskFull, asError, pause, systemClock } from "@quorate/base";
import { synchronousCheck, ProbeServer, probeServerOptions, type HealthCheck } from "@quorate/http-server";
import { markRetired, retirementText, type RetirementCause, type Run } from "@quorate/lifecycle";
import {
  explainFence,
  type FenceMarker,
  readFence,
  writeFence,
  changeRecord,
} from "@quorate/member-directory";
import { enforceMemoryLimit, tuneV8 } from "@quorate/memory";
import { explainError } from "@quorate/options";
import { DivergedError } from "@quorate/raft";
import { onStopSignals, onUnexpectedError } from "@quorate/service";
import { loadEngine } from "@quorate/storage-rocksdb";
import type { Logger, Tracing } from "@quorate/telemetry";
import type { DirectLinkProvider } from "@quorate/transport";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { deleteBallast } from "./startup/ballast";
import { EXIT } from "./exit-codes";
import { FORMATS } from "./formats";
import { CorruptStateError, isCorruption, OnlyCopyError, type DetectedCorruption } from "./disk/corruption";
import { createEndpointMetrics } from "./monitoring/endpoint-metrics";
import type { ParsedNodeOptions, NodeOptions } from "./options";
import { collectStartAdvice } from "./startup/start-advice";
import { isBuildTooOld, startExitCode, describeFatalError } from "./startup/exit-reasons";
import { repairOverlaidData } from "./startup/overlaid-data";
import { startNode, type NodeEnvironment, type RunningNode } from "./wiring";
import { resolveNodeOptions } from "./lifecycle/node-flags";
import { toApplicant, NodeHost } from "./lifecycle/node-host";
import { ScaleIn } from "./membership/scale-in";
import { parsePodName, readReplicas } from "./membership/stateful-set";
import { restartProcess } from "./lifecycle/restart-process";

/** A service that runs in the same process as the raft-node, and that the raft-node stops at shutdown. */
export interface StoppableService {
  /** Stops the service. The promise resolves once the service has stopped. */
  stop(): Promise<void>;
}

/**
 * The result of the start-up lifecycle, which decides how a member starts (such as bootstrap, join or
 * restart).
 */
interface LifecycleResult {
  /** The object that has performed the lifecycle's disk and network operations. */
  readonly host: NodeHost;
  /** The lifecycle's final decision: under which identity, and with which data, the member runs. */
  readonly run: Run;
}

export interface NodeProcessDependencies extends Pick<NodeEnvironment, "quarantined"> {
  /**
   * Set by `quorate member`, which has already run the start-up lifecycle in order to start its broker.
   * Default: `NodeProcess` runs the lifecycle itself.
   */
  readonly lifecycleResult?: LifecycleResult;
  readonly logger: Logger;
  readonly tracing: Tracing;
  /** Provides direct connections between processes, which carry some of the messages without the broker. */
  readonly directLink?: DirectLinkProvider | undefined;
  /**
   * Starts the services that depend on the raft-node: the member's watch fan-out and gateway. These services
   * are stopped before the raft-node. If they fail to start, the process exits.
   */
  readonly startDependents?: (node: RunningNode) => Promise<StoppableService>;
  /**
   * The broker of `quorate member`. The raft-node needs this broker. So the broker starts before the
   * raft-node, and stops after it.
   */
  readonly broker?: StoppableService;
}

/**
 * How long a member that has fenced itself (stopped voting and serving) may spend notifying the other members
 * before it exits or restarts, in milliseconds.
 */
const ANNOUNCE_TIMEOUT_MS = 5000;

/**
 * The process of a member. It stops gracefully on a signal, or when the member must leave. It exits at once
 * when its data or its memory can't be trusted any more. See {@link EXIT}.
 */
export class NodeProcess {
  /**
   * The options, completed with the ids that the start-up lifecycle has determined. Set before the databases
   * are opened.
   */
  #resolvedOptions: NodeOptions | undefined;
  #runningNode: RunningNode | undefined;
  /** Removes the members whose pods a Kubernetes scale-down has ended. */
  #scaleIn: ScaleIn | undefined;
  #dependentServices: StoppableService | undefined;
  #probeServer: ProbeServer | undefined;
  #isStopping = false;
  #isFencingOrRestarting = false;
  /**
   * Notifies the other members that this member is corrupt. It is used if the corruption is found before the
   * raft-node runs.
   */
  #announceCorruption: ((why: string) => Promise<void>) | undefined;

  constructor(
    private readonly options: ParsedNodeOptions,
    private readonly dependencies: NodeProcessDependencies,
  ) {}

  async run(): Promise<void> {
    const { options } = this;
    const { logger, tracing, startDependents, directLink, quarantined } = this.dependencies;
    enforceMemoryLimit(options.memoryLimit, logger);
    const crashCause = "a bug, or unforeseen corruption";
    onUnexpectedError((error) => this.#exitAfterError(crashCause, error));
    onStopSignals(logger, (signal) => {
      if (!this.#isStopping) logger.info("stopping", { signal });
      void this.#shutDown(0);
    });
    try {
      // Start the health and metrics endpoints first, so that a supervisor sees that the process is starting.
      // Inside `quorate member`, the raft-node has no listen addresses for these endpoints, because the
      // gateway serves them.
      this.#probeServer = await ProbeServer.listen(probeServerOptions(options), {
        logger,
        ready: this.#createReadinessChecks(),
        live: [
          {
            name: "threads",
            run: (reportProblem) =>
              this.#runningNode ? this.#runningNode.threadCheck.run(reportProblem) : reportProblem(undefined),
          },
        ],
        registry: createEndpointMetrics(() => this.#runningNode),
      });
      // Load the storage engine once here, so that no worker thread has to choose or compile it.
      loadEngine();
      repairOverlaidData(options.dataDir, logger);
      const { host, run } = this.dependencies.lifecycleResult ?? (await this.#runLifecycle());
      const resolvedOptions = resolveNodeOptions(options, run);
      this.#resolvedOptions = resolvedOptions;
      this.#runningNode = await startNode(resolvedOptions, {
        logger,
        tracer: tracing.tracer,
        directLink,
        host,
        quarantined,
        failed: (threadName, error) => {
          if (isCorruption(error))
            this.#onCorruption({ part: threadName === "applier" ? "state" : "log", why: error.message });
          else this.#exitAfterError(`the ${threadName} thread ended`, error);
        },
        logRead: (announceCorruption) => {
          this.#announceCorruption = announceCorruption;
        },
        onCorrupt: (corruption) => this.#onCorruption(corruption),
        removed: (why) => void this.#exitAfterRemoval(why),
        outdated: (why) => this.#exitOutdated(why),
        rolledBack: () => void this.#retireDataAndRestart({ state: "rolled-back" }),
        restart: () => {
          if (this.#isStopping) return;
          logger.warn("this member starts again, because of quorate recover or a failover");
          void this.#restart();
        },
        refused: (reason) => {
          logger.error(`ending: ${reason}`);
          void this.#shutDown(EXIT.dataDirectory);
        },
        denied: (error) => this.denied(error),
      });
      // Stop here if the member is fencing itself or restarting. The process ends once the other members are
      // notified.
      if (this.#isFencingOrRestarting) return;
      await host[Symbol.asyncDispose](); // from now on the raft-node answers the other initial members
      tuneV8(options.memoryLimit);
      logger.info("member is up", {
        member: hexId(resolvedOptions.memberId),
        cluster: resolvedOptions.cluster,
        dataDir: options.dataDir,
        incarnation: this.#runningNode.incarnation,
        formats: FORMATS,
      });
      this.#logAdvice(resolvedOptions, this.#runningNode);
      if (!this.#isStopping) await host.recordRunning(run);
      if (!this.#isStopping) this.#scaleIn = this.#startScaleIn(this.#runningNode);
      if (!this.#isStopping) this.#dependentServices = await startDependents?.(this.#runningNode);
    } catch (error) {
      if (this.#isFencingOrRestarting) return;
      return this.#failStart(asError(error));
    }
    if (this.#isStopping) await this.#stopAll();
  }

  async #runLifecycle(): Promise<LifecycleResult> {
    const host = new NodeHost(this.options, {
      logger: this.dependencies.logger,
      denied: (error) => this.denied(error),
    });
    return { host, run: await host.start() };
  }

  #startScaleIn(node: RunningNode): ScaleIn | undefined {
    const { memberFiles, kubernetesAccount: serviceAccountDirectory, autoHeal, name } = this.options;
    if (!autoHeal || memberFiles === undefined) return undefined;
    return new ScaleIn(name, {
      status: () => node.status(),
      files: () => readdir(memberFiles),
      replicas:
        serviceAccountDirectory === undefined
          ? undefined
          : () => readReplicas(parsePodName(name).set, serviceAccountDirectory, process.env),
      requestRemoval: (request) => node.requestFromLeader({ kind: "leave", ...request }, 0),
      clock: systemClock,
      logger: this.dependencies.logger,
    });
  }

  /**
   * The member's id as shown in logs and in the fence marker (the file that records corruption). It is
   * "unknown" if corruption is found before the id is known.
   */
  get #displayId(): string {
    const ids =
      this.#resolvedOptions ?? this.dependencies.lifecycleResult?.run.identity ?? this.options.givenIds;
    return ids === undefined ? "unknown" : hexId(ids.memberId);
  }

  /**
   * Logs warnings about the configuration, each with its remedy. The checks run in the background, because
   * they send requests to brokers.
   */
  #logAdvice(options: NodeOptions, node: RunningNode): void {
    const { logger } = this.dependencies;
    void collectStartAdvice(options, node.status()).then((advice) => {
      for (const { text, remedy } of advice) logger.warn(text, { remedy });
    });
  }

  /**
   * Exits because the broker has denied an operation. The other services in this process call this method
   * too, when the broker denies one of their operations.
   */
  denied(error: BrokerDeniedError): void {
    if (this.#isStopping) return;
    this.dependencies.logger.error(`ending: ${error.message}`);
    void this.#shutDown(EXIT.brokerDenied);
  }

  /** Stops everything in order, and ends the process. A second call does nothing. */
  async #shutDown(exitCode: number): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    await this.#stopAll();
    await this.dependencies.tracing.shutdown();
    process.exit(exitCode);
  }

  async #stopAll(): Promise<void> {
    this.#runningNode?.announceStop();
    await this.#dependentServices?.stop();
    await this.#scaleIn?.[Symbol.asyncDispose]();
    await this.#runningNode?.stop();
    await this.dependencies.broker?.stop();
    await this.#probeServer?.[Symbol.asyncDispose]();
  }

  /**
   * Returns the readiness checks. The checks that need the raft-node fail with "starting" until the raft-node
   * runs.
   */
  #createReadinessChecks(): HealthCheck[] {
    const nodeCheckNames = ["broker_connection", "serving", "caught_up", "disk"];
    const currentNodeChecks = (): readonly HealthCheck[] => {
      const { broker: brokerCheck, member: memberChecks = [] } = this.#runningNode?.readiness ?? {};
      return brokerCheck === undefined ? [] : [brokerCheck, ...memberChecks, this.#runningNode!.diskCheck];
    };
    return [
      synchronousCheck("not_stopping", () => (this.#isStopping ? "this process ends" : undefined)),
      ...nodeCheckNames.map((name): HealthCheck => ({
        name,
        run: (reportProblem) => {
          const check = currentNodeChecks().find((candidate) => candidate.name === name);
          if (check === undefined) reportProblem("this process is starting");
          else check.run(reportProblem);
        },
      })),
    ];
  }

  /**
   * Ends the process after this member was removed from the cluster. With `--auto-heal`, the member first
   * asks the leader whether it may rejoin under a new id, and restarts if so.
   */
  async #exitAfterRemoval(why: string): Promise<void> {
    if (this.#isStopping) return;
    const { memberId, clusterId, requestedRole, dataDir, autoHeal } = this.#resolvedOptions!;
    const rejoinRequest = {
      id: randomBytes(8).readBigUInt64BE() | 1n,
      formerId: memberId,
      clusterId,
      requestedRole,
    };
    const applicant = toApplicant(this.options, rejoinRequest);
    const rejoinVerdict = autoHeal
      ? await this.#runningNode?.requestFromLeader({ kind: "admit", applicant, isTrial: true }, Infinity)
      : undefined;
    if (this.#isStopping) return;
    if (rejoinVerdict?.kind === "granted") return await this.#retireDataAndRestart({ state: "removed" });
    if (rejoinVerdict !== undefined)
      this.dependencies.logger.error(`this member does not come back: ${rejoinVerdict.why}`);
    this.dependencies.logger.error(
      "ending: the cluster has removed this member, and its id is never used again. The cluster does not need its data directory: " +
        "delete it once you have checked that the other members serve all your data. If the other members are lost, --force-new-cluster can use this directory",
      { member: hexId(memberId), dataDir, why },
    );
    void this.#shutDown(EXIT.memberRemoved);
  }

  /**
   * Marks this member's data as retired, and restarts. Retired data are intact, but the member must not vote
   * with them, for example after a removal or a rollback. The next start heals the member, or tells the
   * operator what to do.
   */
  async #retireDataAndRestart(cause: RetirementCause): Promise<void> {
    if (this.#isFencingOrRestarting) return;
    this.#isFencingOrRestarting = true;
    this.#isStopping = true;
    const { dataDir, clusterId } = this.#resolvedOptions!;
    const { logger } = this.dependencies;
    logger.warn(`this member stops voting: ${retirementText(cause)}`);
    const peerNotification = this.#runningNode?.retire(cause.state === "diverged").catch(() => undefined);
    try {
      changeRecord(dataDir, (record) => markRetired(record, cause, clusterId));
    } catch (error) {
      logger.error("ending: the record of this member could not be written", { error: asError(error) });
      process.exit(EXIT.storageFailed);
    }
    await Promise.race([peerNotification, pause(ANNOUNCE_TIMEOUT_MS)]);
    await this.#restart();
  }

  /**
   * Restarts the program within the same process. If that is not possible, the process exits with a code that
   * makes a supervisor restart it.
   */
  async #restart(): Promise<never> {
    this.#isFencingOrRestarting = true;
    this.#isStopping = true;
    try {
      await this.dependencies.broker?.stop();
      restartProcess();
    } catch (error) {
      this.dependencies.logger.error("cannot start again", { error: asError(error) });
    }
    process.exit(EXIT.storageFailed);
  }

  /** Ends the process because the cluster has a version that this build can't apply. */
  #exitOutdated(why: string): void {
    if (this.#isStopping) return;
    this.dependencies.logger.error(`ending: this build is too old for its cluster: ${why}`);
    void this.#shutDown(EXIT.unsupportedVersion);
  }

  /**
   * Fences this member and exits after corruption was found. The fence marker file is written first, so that
   * after a restart the member neither serves the corrupt data nor votes with them.
   */
  #onCorruption({ part, why }: DetectedCorruption): void {
    if (this.#isFencingOrRestarting) return;
    this.#isFencingOrRestarting = true;
    this.#isStopping = true;
    const fenceMarker = this.#writeFenceMarker({ part, why }, this.#runningNode?.isOnlyCopy() ?? false);
    const { dataDir } = this.options;
    const logMessage =
      this.options.autoHeal && !fenceMarker.isOnlyCopy
        ? `the data are corrupt: ${why}`
        : `ending: ${explainFence(dataDir, fenceMarker)}`;
    this.dependencies.logger.error(logMessage, {
      member: this.#displayId,
      part,
    });
    const peerNotification =
      this.#runningNode?.leaveAfterCorruption(why) ?? this.#announceCorruption?.(why) ?? Promise.resolve();
    const healOrExit = (): Promise<never> => this.#healOrExit(EXIT.fenced);
    Promise.race([peerNotification, pause(ANNOUNCE_TIMEOUT_MS)]).then(healOrExit, healOrExit);
  }

  /**
   * Restarts the member if `--auto-heal` is on and the corruption is recorded in the fence marker file. The
   * next start finds that file and heals the member. Otherwise the process exits, because without the file a
   * restart would fail in the same way.
   */
  async #healOrExit(exitCode: number): Promise<never> {
    const { autoHeal, dataDir } = this.options;
    try {
      if (autoHeal && readFence(dataDir)?.isOnlyCopy === false) {
        this.dependencies.logger.warn("healing: this member starts again, to quarantine its data");
        return await this.#restart();
      }
    } catch (error) {
      this.dependencies.logger.error("cannot start again", { error: asError(error) });
    }
    process.exit(exitCode);
  }

  /**
   * Writes the fence marker file, which tells the next start that the data are corrupt. This method never
   * throws. The write may fail because the disk itself is faulty, and the process must exit in any case.
   */
  #writeFenceMarker({ part, why }: DetectedCorruption, isOnlyCopy: boolean): FenceMarker {
    const { dataDir, name } = this.options;
    const fencedAt = new Date().toISOString();
    const marker: FenceMarker = {
      part,
      why,
      at: fencedAt,
      memberName: name,
      memberId: this.#displayId,
      isOnlyCopy,
    };
    try {
      writeFence(dataDir, marker);
    } catch (error) {
      this.dependencies.logger.error(
        "the fence could not be written: check its disk before you start this member again",
        { error: asError(error) },
      );
    }
    return marker;
  }

  /**
   * Ends the process after a failed start. Logs one clear line. The exit code tells whether a restart makes
   * sense.
   */
  async #failStart(error: Error): Promise<never> {
    // If corruption keeps the state database from opening, write the same fence marker as for corruption that
    // is found later. In both cases the data can be fetched from another member.
    if (error instanceof CorruptStateError)
      this.#writeFenceMarker({ part: "state", why: error.message }, error.isOnlyCopy);
    else if (this.options.autoHeal && isCorruption(error))
      this.#writeFenceMarker({ part: "log", why: error.message }, error instanceof OnlyCopyError);
    if (isDiskFull(error)) deleteBallast(this.options.dataDir, this.dependencies.logger);
    this.dependencies.logger.error(`cannot start: ${explainError(error)}`, {
      code: (error as { code?: string }).code,
    });
    if (!isCorruption(error)) process.exit(startExitCode(error));
    this.#isFencingOrRestarting = true;
    this.#isStopping = true;
    return this.#healOrExit(startExitCode(error));
  }

  /** Ends a running process after an error. */
  #exitAfterError(cause: string, error: Error): void {
    // The process is already ending, and must first notify the other members.
    if (this.#isFencingOrRestarting) return;
    if (error instanceof DivergedError)
      return void this.#retireDataAndRestart({ state: "diverged", fromIndex: error.fromIndex });
    if (isCorruption(error)) return this.#onCorruption({ part: "state", why: error.message });
    const { logger } = this.dependencies;
    if (isBuildTooOld(error)) {
      logger.error(`ending: this build is too old for its cluster: ${error.message}`);
      process.exit(EXIT.unsupportedVersion);
    }
    const { text, code } = describeFatalError(cause, error);
    logger.error(`ending: ${text}`, { error });
    process.exit(code);
  }
}
