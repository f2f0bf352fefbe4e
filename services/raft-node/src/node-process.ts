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

/** Another service in the same process. */
export interface StoppableService {
  /** Resolves once it has stopped. */
  stop(): Promise<void>;
}

/** The result of the lifecycle: the decision to run, and the host that reached it. */
interface LifecycleResult {
  readonly host: NodeHost;
  readonly run: Run;
}

export interface NodeProcessDependencies extends Pick<NodeEnvironment, "quarantined"> {
  /**
   * `quorate member` has run the lifecycle already, to start its broker. Default: this process runs it now.
   */
  readonly lifecycleResult?: LifecycleResult;
  readonly logger: Logger;
  readonly tracing: Tracing;
  /** Carries some of the messages without the broker. */
  readonly directLink?: DirectLinkProvider | undefined;
  /**
   * Starts the services that need the node: a member's fan-out and gateway. They stop before the node. An
   * error ends the process.
   */
  readonly startDependents?: (node: RunningNode) => Promise<StoppableService>;
  /** The broker of `quorate member`, which the node needs. It runs already, and is stopped last. */
  readonly broker?: StoppableService;
}

/** How long a member that has fenced itself may take to tell the others, in milliseconds. */
const ANNOUNCE_TIMEOUT_MS = 5000;

/**
 * The process of a member. It stops gracefully on a signal, or when the member must leave. It exits at once
 * when its data or its memory can't be trusted any more. See {@link EXIT}.
 */
export class NodeProcess {
  /** The options as the lifecycle has resolved them. Set before the data are opened. */
  #resolvedOptions: NodeOptions | undefined;
  #running: RunningNode | undefined;
  #scaleIn: ScaleIn | undefined;
  #dependents: StoppableService | undefined;
  #httpServer: ProbeServer | undefined;
  #isStopping = false;
  #isFencing = false;
  /** Tells the other members of corruption that is found before the node is up. */
  #announce: ((why: string) => Promise<void>) | undefined;

  constructor(
    private readonly options: ParsedNodeOptions,
    private readonly dependencies: NodeProcessDependencies,
  ) {}

  async run(): Promise<void> {
    const { options } = this;
    const { logger, tracing, startDependents, directLink, quarantined } = this.dependencies;
    enforceMemoryLimit(options.memoryLimit, logger);
    const crashCause = "a bug, or unforeseen corruption";
    onUnexpectedError((error) => this.#die(crashCause, error));
    onStopSignals(logger, (signal) => {
      if (!this.#isStopping) logger.info("stopping", { signal });
      void this.#shutDown(0);
    });
    try {
      // The health and metrics endpoints come first, so that a supervisor sees that the process is starting.
      // In `quorate member` the node has no addresses for them, and the gateway serves them.
      this.#httpServer = await ProbeServer.listen(probeServerOptions(options), {
        logger,
        ready: this.#readiness(),
        live: [
          {
            name: "threads",
            run: (verdict) => (this.#running ? this.#running.threadCheck.run(verdict) : verdict(undefined)),
          },
        ],
        registry: createEndpointMetrics(() => this.#running),
      });
      loadEngine(); // before the threads, which then neither choose nor compile it
      repairOverlaidData(options.dataDir, logger);
      const { host, run } = this.dependencies.lifecycleResult ?? (await this.#runLifecycle());
      const resolvedOptions = resolveNodeOptions(options, run);
      this.#resolvedOptions = resolvedOptions;
      this.#running = await startNode(resolvedOptions, {
        logger,
        tracer: tracing.tracer,
        directLink,
        host,
        quarantined,
        failed: (what, error) => {
          if (isCorruption(error))
            this.#onCorruption({ part: what === "applier" ? "state" : "log", why: error.message });
          else this.#die(`the ${what} thread ended`, error);
        },
        logRead: (announce) => {
          this.#announce = announce;
        },
        onCorrupt: (corruption) => this.#onCorruption(corruption),
        removed: (why) => void this.#exitAfterRemoval(why),
        outdated: (why) => this.#exitOutdated(why),
        rolledBack: () => void this.#retire({ state: "rolled-back" }),
        restart: () => {
          if (this.#isStopping) return;
          logger.warn("this member starts again, because of quorate recover or a failover");
          void this.#restart();
        },
        refused: (text) => {
          logger.error(`ending: ${text}`);
          void this.#shutDown(EXIT.dataDirectory);
        },
        denied: (error) => this.denied(error),
      });
      if (this.#isFencing) return; // the process ends once the other members have been told
      await host[Symbol.asyncDispose](); // from now on the raft-node answers the other initial members
      tuneV8(options.memoryLimit);
      logger.info("member is up", {
        member: hexId(resolvedOptions.memberId),
        cluster: resolvedOptions.cluster,
        dataDir: options.dataDir,
        incarnation: this.#running.incarnation,
        formats: FORMATS,
      });
      this.#logAdvice(resolvedOptions, this.#running);
      if (!this.#isStopping) await host.recordRunning(run);
      if (!this.#isStopping) this.#scaleIn = this.#startScaleIn(this.#running);
      if (!this.#isStopping) this.#dependents = await startDependents?.(this.#running);
    } catch (error) {
      if (this.#isFencing) return;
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
    const { memberFiles, kubernetesAccount: account, autoHeal, name } = this.options;
    if (!autoHeal || memberFiles === undefined) return undefined;
    return new ScaleIn(name, {
      status: () => node.status(),
      files: () => readdir(memberFiles),
      replicas:
        account === undefined ? undefined : () => readReplicas(parsePodName(name).set, account, process.env),
      remove: (request) => node.requestFromLeader({ kind: "leave", ...request }, 0),
      clock: systemClock,
      logger: this.dependencies.logger,
    });
  }

  /** The member's id for logs and fence markers. Corruption may be found before the id is known. */
  get #displayId(): string {
    const ids =
      this.#resolvedOptions ?? this.dependencies.lifecycleResult?.run.identity ?? this.options.givenIds;
    return ids === undefined ? "unknown" : hexId(ids.memberId);
  }

  /** Logs advice about the setup. It runs in the background, because it sends requests to brokers. */
  #logAdvice(options: NodeOptions, node: RunningNode): void {
    const { logger } = this.dependencies;
    void collectStartAdvice(options, node.status()).then((advice) => {
      for (const { text, remedy } of advice) logger.warn(text, { remedy });
    });
  }

  /**
   * Exits because the broker has denied an operation. Also called for other services of this process that log
   * in to the broker.
   */
  denied(error: BrokerDeniedError): void {
    if (this.#isStopping) return;
    this.dependencies.logger.error(`ending: ${error.message}`);
    void this.#shutDown(EXIT.brokerDenied);
  }

  /** Stops everything in order, and ends the process. A second call does nothing. */
  async #shutDown(code: number): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    await this.#stopAll();
    await this.dependencies.tracing.shutdown();
    process.exit(code);
  }

  async #stopAll(): Promise<void> {
    this.#running?.announceStop();
    await this.#dependents?.stop();
    await this.#scaleIn?.[Symbol.asyncDispose]();
    await this.#running?.stop();
    await this.dependencies.broker?.stop();
    await this.#httpServer?.[Symbol.asyncDispose]();
  }

  /** Returns the checks of this process, and those of the member once it runs. */
  #readiness(): HealthCheck[] {
    const names = ["broker_connection", "serving", "caught_up", "disk"];
    const checks = (): readonly HealthCheck[] => {
      const { broker, member = [] } = this.#running?.readiness ?? {};
      return broker === undefined ? [] : [broker, ...member, this.#running!.diskCheck];
    };
    return [
      synchronousCheck("not_stopping", () => (this.#isStopping ? "this process ends" : undefined)),
      ...names.map((name): HealthCheck => ({
        name,
        run: (verdict) => {
          const check = checks().find((candidate) => candidate.name === name);
          if (check === undefined) verdict("this process is starting");
          else check.run(verdict);
        },
      })),
    ];
  }

  /**
   * Ends the process after the removal of this member. One that healing has replaced comes back under a new
   * id.
   */
  async #exitAfterRemoval(why: string): Promise<void> {
    if (this.#isStopping) return;
    const { memberId, clusterId, requestedRole, dataDir, autoHeal } = this.#resolvedOptions!;
    const request = {
      id: randomBytes(8).readBigUInt64BE() | 1n,
      formerId: memberId,
      clusterId,
      requestedRole,
    };
    const applicant = toApplicant(this.options, request);
    const verdict = autoHeal
      ? await this.#running?.requestFromLeader({ kind: "admit", applicant, isTrial: true }, Infinity)
      : undefined;
    if (this.#isStopping) return;
    if (verdict?.kind === "granted") return await this.#retire({ state: "removed" });
    if (verdict !== undefined)
      this.dependencies.logger.error(`this member does not come back: ${verdict.why}`);
    this.dependencies.logger.error(
      "ending: the cluster has removed this member, and its id is never used again. The cluster does not need its data directory: " +
        "delete it once you have checked that the other members serve all your data. If the other members are lost, --force-new-cluster can use this directory",
      { member: hexId(memberId), dataDir, why },
    );
    void this.#shutDown(EXIT.memberRemoved);
  }

  /**
   * Gives up data that are intact, but that this member must not vote with. The next start heals, or tells
   * the operator what to do.
   */
  async #retire(cause: RetirementCause): Promise<void> {
    if (this.#isFencing) return;
    this.#isFencing = true;
    this.#isStopping = true;
    const { dataDir, clusterId } = this.#resolvedOptions!;
    const { logger } = this.dependencies;
    logger.warn(`this member stops voting: ${retirementText(cause)}`);
    const announced = this.#running?.retire(cause.state === "diverged").catch(() => undefined);
    try {
      changeRecord(dataDir, (record) => markRetired(record, cause, clusterId));
    } catch (error) {
      logger.error("ending: the record of this member could not be written", { error: asError(error) });
      process.exit(EXIT.storageFailed);
    }
    await Promise.race([announced, pause(ANNOUNCE_TIMEOUT_MS)]);
    await this.#restart();
  }

  /**
   * Starts again in the same process. If that is not possible, the process ends with a code after which a
   * supervisor starts it.
   */
  async #restart(): Promise<never> {
    this.#isFencing = true;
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
   * Fences this member and exits after corruption was found. The fence is written before anything else, so
   * that after a restart the member neither serves the corrupt data nor votes with them.
   */
  #onCorruption({ part, why }: DetectedCorruption): void {
    if (this.#isFencing) return;
    this.#isFencing = true;
    this.#isStopping = true;
    const marker = this.#fence({ part, why }, this.#running?.isOnlyCopy() ?? false);
    const { dataDir } = this.options;
    const text =
      this.options.autoHeal && !marker.isOnlyCopy
        ? `the data are corrupt: ${why}`
        : `ending: ${explainFence(dataDir, marker)}`;
    this.dependencies.logger.error(text, {
      member: this.#displayId,
      part,
    });
    const announced = this.#running?.leaveAfterCorruption(why) ?? this.#announce?.(why) ?? Promise.resolve();
    const end = (): Promise<never> => this.#healOrExit(EXIT.fenced);
    Promise.race([announced, pause(ANNOUNCE_TIMEOUT_MS)]).then(end, end);
  }

  /**
   * Restarts with `--auto-heal` if a fence was written, because the next start finds it and heals. Otherwise
   * exits: without a fence a restart would only fail in the same way.
   */
  async #healOrExit(code: number): Promise<never> {
    const { autoHeal, dataDir } = this.options;
    try {
      if (autoHeal && readFence(dataDir)?.isOnlyCopy === false) {
        this.dependencies.logger.warn("healing: this member starts again, to quarantine its data");
        return await this.#restart();
      }
    } catch (error) {
      this.dependencies.logger.error("cannot start again", { error: asError(error) });
    }
    process.exit(code);
  }

  /**
   * Writes the fence marker. It never throws: the disk that can't store the marker may be the corrupt one,
   * and the process must exit in any case.
   */
  #fence({ part, why }: DetectedCorruption, isOnlyCopy: boolean): FenceMarker {
    const { dataDir, name } = this.options;
    const at = new Date().toISOString();
    const marker: FenceMarker = { part, why, at, memberName: name, memberId: this.#displayId, isOnlyCopy };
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
    // A state that can't be opened is fenced like one that fails later. Both can be fetched from another
    // member.
    if (error instanceof CorruptStateError)
      this.#fence({ part: "state", why: error.message }, error.isOnlyCopy);
    else if (this.options.autoHeal && isCorruption(error))
      this.#fence({ part: "log", why: error.message }, error instanceof OnlyCopyError);
    if (isDiskFull(error)) deleteBallast(this.options.dataDir, this.dependencies.logger);
    this.dependencies.logger.error(`cannot start: ${explainError(error)}`, {
      code: (error as { code?: string }).code,
    });
    if (!isCorruption(error)) process.exit(startExitCode(error));
    this.#isFencing = true;
    this.#isStopping = true;
    return this.#healOrExit(startExitCode(error));
  }

  /** Ends a running process after an error. */
  #die(what: string, error: Error): void {
    if (this.#isFencing) return; // the process is ending, and must still tell the other members
    if (error instanceof DivergedError)
      return void this.#retire({ state: "diverged", fromIndex: error.fromIndex });
    if (isCorruption(error)) return this.#onCorruption({ part: "state", why: error.message });
    const { logger } = this.dependencies;
    if (isBuildTooOld(error)) {
      logger.error(`ending: this build is too old for its cluster: ${error.message}`);
      process.exit(EXIT.unsupportedVersion);
    }
    const { text, code } = describeFatalError(what, error);
    logger.error(`ending: ${text}`, { error });
    process.exit(code);
  }
}
