import { randomBytes } from "node:crypto";
import { readdir } from "node:fs/promises";
import { hexId, isDiskFull, asError, pause, systemClock } from "@quorate/base";
import { instantCheck, PageServer, pageServerOptions, type HealthCheck } from "@quorate/http-server";
import { markRetired, retirementText, type RetirementCause, type Run } from "@quorate/lifecycle";
import { explainFence, type FenceMark, fenceOf, putFence, changeRecord } from "@quorate/member-folder";
import { keepMemoryLimit, tuneV8 } from "@quorate/memory";
import { explained } from "@quorate/options";
import { DivergedError } from "@quorate/raft";
import { onStopSignals, onUnexpectedError } from "@quorate/service";
import { loadEngine } from "@quorate/storage-rocksdb";
import type { Logger, Tracing } from "@quorate/telemetry";
import type { ShortWay } from "@quorate/transport";
import type { BrokerDeniedError } from "@quorate/transport-nats";
import { giveUpBallast } from "./startup/ballast";
import { EXIT } from "./exit-codes";
import { FORMATS } from "./formats";
import { DamagedStateError, isDamage, OnlyCopyError, type FoundDamage } from "./disk/damage";
import { pageMetrics } from "./monitoring/page-metrics";
import type { GivenNodeOptions, NodeOptions } from "./options";
import { startAdvice } from "./startup/start-advice";
import { isTooOld, startExitCode, unexpectedEnd } from "./startup/exit-reasons";
import { repairOverlaidData } from "./startup/overlaid-data";
import { startNode, type NodeEnvironment, type RunningNode } from "./wiring";
import { decidedOptions } from "./lifecycle/node-flags";
import { applicantOf, NodeHost } from "./lifecycle/node-host";
import { ScaleIn } from "./membership/scale-in";
import { podOf, readReplicas } from "./membership/stateful-set";
import { restartProcess } from "./lifecycle/restart-process";

/** Another service in the same process. */
export interface StoppableService {
  /** Resolves once it has stopped. */
  stop(): Promise<void>;
}

interface Decided {
  readonly host: NodeHost;
  readonly run: Run;
}

export interface NodeProcessDependencies extends Pick<NodeEnvironment, "quarantined"> {
  /** `quorate member` has run the lifecycle already, to start its broker. Default: this process runs it now. */
  readonly decided?: Decided;
  readonly logger: Logger;
  readonly tracing: Tracing;
  /** Carries some of the messages without the broker. */
  readonly shortWay?: ShortWay | undefined;
  /** Starts the services that need the node: a member's fan-out and gateway. They stop before the node. An error ends the process. */
  readonly above?: (node: RunningNode) => Promise<StoppableService>;
  /** A service that the node needs: a member's broker. It runs already, and is stopped last. */
  readonly below?: StoppableService;
}

/** How long a member that has fenced itself may take to tell the others, in milliseconds. */
const ANNOUNCE_MS = 5000;

/**
 * The process of a member. It stops gracefully on a signal, or when the member must leave. It exits at once when its
 * data or its memory can't be trusted any more. See {@link EXIT}.
 */
export class NodeProcess {
  /** Set before the data are opened. */
  #decided: NodeOptions | undefined;
  #running: RunningNode | undefined;
  #scaleIn: ScaleIn | undefined;
  #above: StoppableService | undefined;
  #pages: PageServer | undefined;
  #isStopping = false;
  #isFencing = false;
  /** Tells the other members of corruption that is found before the node is up. */
  #announce: ((why: string) => Promise<void>) | undefined;

  constructor(
    private readonly options: GivenNodeOptions,
    private readonly dependencies: NodeProcessDependencies,
  ) {}

  async run(): Promise<void> {
    const { options } = this;
    const { logger, tracing, above, shortWay, quarantined } = this.dependencies;
    keepMemoryLimit(options.memoryLimit, logger);
    const bug = "a bug, or unforeseen corruption";
    onUnexpectedError((error) => this.#die(bug, error));
    onStopSignals(logger, (signal) => {
      if (!this.#isStopping) logger.info("stopping", { signal });
      void this.#end(0);
    });
    try {
      // The health and metrics pages come first, so that a supervisor sees that the process is starting. In `quorate member` the
      // node has no addresses for them, and the gateway serves them.
      this.#pages = await PageServer.listen(pageServerOptions(options), {
        logger,
        ready: this.#readiness(),
        live: [
          {
            name: "threads",
            run: (verdict) => (this.#running ? this.#running.threadCheck.run(verdict) : verdict(undefined)),
          },
        ],
        registry: pageMetrics(() => this.#running),
      });
      loadEngine(); // before the threads, which then neither choose nor compile it
      repairOverlaidData(options.dataDir, logger);
      const { host, run } = this.dependencies.decided ?? (await this.#decide());
      const decided = (this.#decided = decidedOptions(options, run));
      this.#running = await startNode(decided, {
        logger,
        tracer: tracing.tracer,
        shortWay,
        host,
        quarantined,
        failed: (what, error) => {
          if (isDamage(error))
            this.#damaged({ part: what === "applier" ? "state" : "log", why: error.message });
          else this.#die(`the ${what} thread ended`, error);
        },
        logRead: (announce) => {
          this.#announce = announce;
        },
        damaged: (damage) => this.#damaged(damage),
        removed: (why) => void this.#leaveRemoved(why),
        outdated: (why) => this.#leaveOutdated(why),
        rolledBack: () => void this.#retire({ state: "rolled-back" }),
        restart: () => {
          if (this.#isStopping) return;
          logger.warn("this member starts again, because of quorate recover or a failover");
          void this.#restart();
        },
        refused: (text) => {
          logger.error(`ending: ${text}`);
          void this.#end(EXIT.dataDirectory);
        },
        denied: (error) => this.denied(error),
      });
      if (this.#isFencing) return; // the process ends once the other members have been told
      await host[Symbol.asyncDispose](); // from now on the raft-node answers the other initial members
      tuneV8(options.memoryLimit);
      logger.info("member is up", {
        member: hexId(decided.memberId),
        cluster: decided.cluster,
        dataDir: options.dataDir,
        incarnation: this.#running.incarnation,
        formats: FORMATS,
      });
      this.#advise(decided, this.#running);
      if (!this.#isStopping) await host.noteRunning(run);
      if (!this.#isStopping) this.#scaleIn = this.#followScale(this.#running);
      if (!this.#isStopping) this.#above = await above?.(this.#running);
    } catch (error) {
      if (this.#isFencing) return;
      return this.#refuse(asError(error));
    }
    if (this.#isStopping) await this.#stopAll();
  }

  async #decide(): Promise<Decided> {
    const host = new NodeHost(this.options, {
      logger: this.dependencies.logger,
      denied: (error) => this.denied(error),
    });
    return { host, run: await host.start() };
  }

  #followScale(node: RunningNode): ScaleIn | undefined {
    const { memberFiles, kubernetesAccount: account, autoHeal, name } = this.options;
    if (!autoHeal || memberFiles === undefined) return undefined;
    return new ScaleIn(name, {
      status: () => node.status(),
      files: () => readdir(memberFiles),
      replicas: account === undefined ? undefined : () => readReplicas(podOf(name).set, account, process.env),
      remove: (request) => node.ask({ kind: "leave", ...request }, 0),
      clock: systemClock,
      logger: this.dependencies.logger,
    });
  }

  /** The member's id for logs and marks. Corruption may be found before the id is known. */
  get #shownId(): string {
    const ids = this.#decided ?? this.dependencies.decided?.run.identity ?? this.options.givenIds;
    return ids === undefined ? "unknown" : hexId(ids.memberId);
  }

  /** Runs in the background, because it sends requests to brokers. */
  #advise(options: NodeOptions, node: RunningNode): void {
    const { logger } = this.dependencies;
    void startAdvice(options, node.status()).then((found) => {
      for (const { text, remedy } of found) logger.warn(text, { remedy });
    });
  }

  /** Also called for other services of this process that log in to the broker. */
  denied(error: BrokerDeniedError): void {
    if (this.#isStopping) return;
    this.dependencies.logger.error(`ending: ${error.message}`);
    void this.#end(EXIT.brokerDenied);
  }

  /** Stops everything in order, and ends the process. A second call does nothing. */
  async #end(code: number): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    await this.#stopAll();
    await this.dependencies.tracing.shutdown();
    process.exit(code);
  }

  async #stopAll(): Promise<void> {
    this.#running?.announceStop();
    await this.#above?.stop();
    await this.#scaleIn?.[Symbol.asyncDispose]();
    await this.#running?.stop();
    await this.dependencies.below?.stop();
    await this.#pages?.[Symbol.asyncDispose]();
  }

  /** Returns the checks of this process, and those of the member once it runs. */
  #readiness(): HealthCheck[] {
    const names = ["broker_connection", "serving", "caught_up", "disk"];
    const checks = (): readonly HealthCheck[] => {
      const { broker, member = [] } = this.#running?.readiness ?? {};
      return broker === undefined ? [] : [broker, ...member, this.#running!.diskCheck];
    };
    return [
      instantCheck("not_stopping", () => (this.#isStopping ? "this process ends" : undefined)),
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

  /** Ends the process after the removal of this member. One that healing has replaced comes back under a new id. */
  async #leaveRemoved(why: string): Promise<void> {
    if (this.#isStopping) return;
    const { memberId, clusterId, requestedRole, dataDir, autoHeal } = this.#decided!;
    const request = {
      id: randomBytes(8).readBigUInt64BE() | 1n,
      formerId: memberId,
      clusterId,
      requestedRole,
    };
    const applicant = applicantOf(this.options, request);
    const verdict = autoHeal
      ? await this.#running?.ask({ kind: "admit", applicant, isTrial: true }, Infinity)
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
    void this.#end(EXIT.memberRemoved);
  }

  /** Gives up data that are whole, but that this member must not vote with. The next start heals, or tells the operator what to do. */
  async #retire(cause: RetirementCause): Promise<void> {
    if (this.#isFencing) return;
    this.#isFencing = this.#isStopping = true;
    const { dataDir, clusterId } = this.#decided!;
    const { logger } = this.dependencies;
    logger.warn(`this member stops voting: ${retirementText(cause)}`);
    const told = this.#running?.retire(cause.state === "diverged").catch(() => undefined);
    try {
      changeRecord(dataDir, (record) => markRetired(record, cause, clusterId));
    } catch (error) {
      logger.error("ending: the record of this member could not be written", { error: asError(error) });
      process.exit(EXIT.storageFailed);
    }
    await Promise.race([told, pause(ANNOUNCE_MS)]);
    await this.#restart();
  }

  /** Starts again in the same process. If that is not possible, the process ends with a code after which a supervisor starts it. */
  async #restart(): Promise<never> {
    this.#isFencing = this.#isStopping = true;
    try {
      await this.dependencies.below?.stop();
      restartProcess();
    } catch (error) {
      this.dependencies.logger.error("cannot start again", { error: asError(error) });
    }
    process.exit(EXIT.storageFailed);
  }

  /** Ends the process because the cluster has a version that this build can't apply. */
  #leaveOutdated(why: string): void {
    if (this.#isStopping) return;
    this.dependencies.logger.error(`ending: this build is too old for its cluster: ${why}`);
    void this.#end(EXIT.unsupportedVersion);
  }

  /**
   * The fence is written before anything else, so that after a restart the member neither serves the corrupt data nor
   * votes with them.
   */
  #damaged({ part, why }: FoundDamage): void {
    if (this.#isFencing) return;
    this.#isFencing = true;
    this.#isStopping = true;
    const mark = this.#fence({ part, why }, this.#running?.isOnlyCopy() ?? false);
    const { dataDir } = this.options;
    const text =
      this.options.autoHeal && !mark.isOnlyCopy
        ? `the data are corrupt: ${why}`
        : `ending: ${explainFence(dataDir, mark)}`;
    this.dependencies.logger.error(text, {
      member: this.#shownId,
      part,
    });
    const announced = this.#running?.leaveDamaged(why) ?? this.#announce?.(why) ?? Promise.resolve();
    const end = (): Promise<never> => this.#healOrExit(EXIT.fenced);
    Promise.race([announced, pause(ANNOUNCE_MS)]).then(end, end);
  }

  /** The next start finds the fence, and heals. Without a fence it would only fail in the same way. */
  async #healOrExit(code: number): Promise<never> {
    const { autoHeal, dataDir } = this.options;
    try {
      if (autoHeal && fenceOf(dataDir)?.isOnlyCopy === false) {
        this.dependencies.logger.warn("healing: this member starts again, to quarantine its data");
        return await this.#restart();
      }
    } catch (error) {
      this.dependencies.logger.error("cannot start again", { error: asError(error) });
    }
    process.exit(code);
  }

  /** Never throws. The disk that can't store the mark may be the corrupt one, and the process must end in any case. */
  #fence({ part, why }: FoundDamage, isOnlyCopy: boolean): FenceMark {
    const { dataDir, name } = this.options;
    const at = new Date().toISOString();
    const mark: FenceMark = { part, why, at, memberName: name, memberId: this.#shownId, isOnlyCopy };
    try {
      putFence(dataDir, mark);
    } catch (error) {
      this.dependencies.logger.error(
        "the fence could not be written: check its disk before you start this member again",
        { error: asError(error) },
      );
    }
    return mark;
  }

  /** Ends the process after a failed start. Logs one clear line. The exit code tells whether a restart makes sense. */
  async #refuse(error: Error): Promise<never> {
    // A state that can't be opened is fenced like one that fails later. Both can be fetched from another member.
    if (error instanceof DamagedStateError)
      this.#fence({ part: "state", why: error.message }, error.isOnlyCopy);
    else if (this.options.autoHeal && isDamage(error))
      this.#fence({ part: "log", why: error.message }, error instanceof OnlyCopyError);
    if (isDiskFull(error)) giveUpBallast(this.options.dataDir, this.dependencies.logger);
    this.dependencies.logger.error(`cannot start: ${explained(error)}`, {
      code: (error as { code?: string }).code,
    });
    if (!isDamage(error)) process.exit(startExitCode(error));
    this.#isFencing = this.#isStopping = true;
    return this.#healOrExit(startExitCode(error));
  }

  /** Ends a running process after an error. */
  #die(what: string, error: Error): void {
    if (this.#isFencing) return; // the process is ending, and must still tell the other members
    if (error instanceof DivergedError)
      return void this.#retire({ state: "diverged", fromIndex: error.fromIndex });
    if (isDamage(error)) return this.#damaged({ part: "state", why: error.message });
    const { logger } = this.dependencies;
    if (isTooOld(error)) {
      logger.error(`ending: this build is too old for its cluster: ${error.message}`);
      process.exit(EXIT.unsupportedVersion);
    }
    const { text, code } = unexpectedEnd(what, error);
    logger.error(`ending: ${text}`, { error });
    process.exit(code);
  }
}
