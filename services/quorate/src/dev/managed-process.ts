import { brokerEnvironment, BrokerWatchdog } from "@quorate/broker";
import { RestartPolicy, SupervisedProcess, type Exit, type LaunchOptions } from "@quorate/programs";
import type { ClusterProcess } from "../connection/cluster-file";
import type { ProcessLog } from "./process-log";
import type { ProcessPlan } from "./process-plan";

export interface ManagedProcessDependencies {
  readonly log: ProcessLog;
  /** The address on which the broker itself listens, behind the NATS proxy for applications. */
  readonly brokerUrl: string;
  /** Called after each change of status, pid or member id. */
  readonly onChange: () => void;
  /** The command line that the user can run to start the process again. It is shown in messages. */
  readonly startHint: string;
  /** Prints a message for the user. */
  readonly report: (message: string) => void;
}

/**
 * The exit codes after which a raft-node isn't restarted. They mean that the node has fenced itself (stopped
 * serving until an operator intervenes), or that it was removed from the cluster.
 */
const NO_RESTART_EXIT_CODES: readonly (number | null)[] = [74, 77];
/** How long a process may take to exit after SIGTERM before it is killed. */
const STOP_GRACE_MS = 5_000;

/**
 * One process of a development cluster. The process is restarted if it exits by itself, but not after the
 * user has killed it with `quorate dev kill`.
 */
export class ManagedProcess {
  readonly process: SupervisedProcess;
  readonly log: ProcessLog;
  readonly #restartPolicy = new RestartPolicy();
  /** The command line with which the process was last started. `plan` may have changed since then. */
  #command: readonly string[] = [];
  /** Only for a broker process: detects that the broker hangs, and has it replaced. */
  #watchdog: BrokerWatchdog | undefined;

  /**
   * @param plan How to start the process. If this property is changed, the new plan takes effect at the next
   *   start.
   */
  constructor(
    public plan: ProcessPlan,
    private readonly dependencies: ManagedProcessDependencies,
  ) {
    this.log = dependencies.log;
    this.process = new SupervisedProcess({
      launch: () => this.#launch(),
      exited: (exit) => this.#onExit(exit),
      changed: dependencies.onChange,
    });
  }

  describe(): ClusterProcess {
    const { command: _program, args: _args, currentMemberId, ...planFields } = this.plan;
    const { pid, status } = this.process;
    return {
      ...planFields,
      ...(currentMemberId && { memberId: currentMemberId() }),
      ...(pid !== undefined && { pid }),
      status,
      command: this.#command,
    };
  }

  start(): void {
    this.#restartPolicy.reset();
    this.process.start();
    if (this.plan.service === "nats-server") this.#watchdog ??= this.#watchBroker();
  }

  /** Stops the process with SIGTERM, and kills it if it hasn't exited after 5 seconds. */
  async stop(): Promise<void> {
    this.#watchdog?.[Symbol.dispose]();
    this.#watchdog = undefined;
    if (!(await this.process.stop({ signal: "SIGTERM", graceMs: STOP_GRACE_MS })))
      this.dependencies.report(`${this.plan.name} did not stop within ${STOP_GRACE_MS / 1000} s: killed.`);
    await this.log.close();
  }

  /** Starts a watchdog that replaces a hanging broker. A broker that the user has paused stays paused. */
  #watchBroker(): BrokerWatchdog {
    return new BrokerWatchdog(this.dependencies.brokerUrl, {
      isExpected: () => this.process.status === "running",
      pid: () => this.process.pid,
      replace: () => {
        this.dependencies.report(`${this.plan.name} hangs: replacing it.`);
        this.process.abort();
      },
    });
  }

  #launch(): LaunchOptions {
    const { service, command, args, currentMemberId } = this.plan;
    this.#command = [command, ...args];
    // The child processes don't inherit the metrics address, because they can't all listen on one port. The
    // gateways serve the metrics of the whole cluster.
    const { QUORATE_LISTEN_METRICS_URLS: _metricsUrls, ...inheritedEnv } = process.env;
    const env = service === "nats-server" ? brokerEnvironment() : inheritedEnv;
    let memberId = currentMemberId?.();
    const onOutputLine = (line: string): void => {
      this.log.write(line);
      // A member that has lost its data rejoins under a new id (auto-heal). Check for a new id after each log
      // line, because the member logs something after it has stored the id.
      const previousMemberId = memberId;
      memberId = currentMemberId?.();
      if (memberId !== previousMemberId) this.dependencies.onChange();
    };
    return { command: this.#command, env, output: onOutputLine, isDetached: true };
  }

  /**
   * Handles an exit of the process. Returns the delay before the restart in milliseconds, or `undefined` if
   * the process isn't restarted.
   */
  #onExit({ code, reason: exitReason }: Exit): number | undefined {
    const { report, startHint } = this.dependencies;
    const exitText = `${this.plan.name} ended (${exitReason})`;
    const restartDecision = this.#restartPolicy.exited(performance.now());
    if (restartDecision.kind === "give-up" || NO_RESTART_EXIT_CODES.includes(code))
      return void report(
        `${exitText} and is not started again. See ${this.log.path}, then run \`${startHint}\`.`,
      );
    report(`${exitText}: starting it again in ${restartDecision.delayMs} ms.`);
    return restartDecision.delayMs;
  }
}
