import { brokerEnvironment, BrokerWatchdog } from "@quorate/broker";
import { RestartPolicy, SupervisedProcess, type Exit, type LaunchOptions } from "@quorate/programs";
import type { ClusterProcess } from "../connection/cluster-file";
import type { ProcessLog } from "./process-log";
import type { ProcessPlan } from "./process-plan";

export interface ManagedProcessDependencies {
  readonly log: ProcessLog;
  /** Where the broker itself listens. */
  readonly brokerUrl: string;
  /** Called after each change of status, pid or member id. */
  readonly changed: () => void;
  /** The command by which the user starts the process again. */
  readonly startHint: string;
  /** Prints a message for the user. */
  readonly report: (message: string) => void;
}

/**
 * The exit codes after which a raft-node isn't restarted: it has fenced itself and waits for an operator, or
 * was removed from the cluster.
 */
const NO_RESTART_EXIT_CODES: readonly (number | null)[] = [74, 77];
const STOP_GRACE_MS = 5_000;

/**
 * One process of a development cluster. It is restarted if it exits by itself, but not after it was killed on
 * request.
 */
export class ManagedProcess {
  readonly process: SupervisedProcess;
  readonly log: ProcessLog;
  readonly #restarts = new RestartPolicy();
  /** Command line of the current or last process. The plan may be newer. */
  #command: readonly string[] = [];
  #watchdog: BrokerWatchdog | undefined;

  /** @param plan How to start the process. A replaced plan takes effect at the next start. */
  constructor(
    public plan: ProcessPlan,
    private readonly dependencies: ManagedProcessDependencies,
  ) {
    this.log = dependencies.log;
    this.process = new SupervisedProcess({
      launch: () => this.#launch(),
      exited: (exit) => this.#onExit(exit),
      changed: dependencies.changed,
    });
  }

  describe(): ClusterProcess {
    const { command: _program, args: _args, currentMemberId: presentId, ...planFields } = this.plan;
    const { pid, status } = this.process;
    return {
      ...planFields,
      ...(presentId && { memberId: presentId() }),
      ...(pid !== undefined && { pid }),
      status,
      command: this.#command,
    };
  }

  start(): void {
    this.#restarts.reset();
    this.process.start();
    if (this.plan.service === "nats-server") this.#watchdog ??= this.#watchBroker();
  }

  /** Stops the process, and kills it after 5 seconds. */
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
    const { service, command, args, currentMemberId: presentId } = this.plan;
    this.#command = [command, ...args];
    // The metrics address isn't inherited, because the processes can't share it. The gateways serve the
    // cluster's metrics.
    const { QUORATE_LISTEN_METRICS_URLS: _shared, ...inherited } = process.env;
    const env = service === "nats-server" ? brokerEnvironment() : inherited;
    let memberId = presentId?.();
    const output = (line: string): void => {
      this.log.write(line);
      // Healing may give the member a new id. Check for that after each log line, because the member logs
      // something after it has stored the id.
      const before = memberId;
      memberId = presentId?.();
      if (memberId !== before) this.dependencies.changed();
    };
    return { command: this.#command, env, output, isDetached: true };
  }

  /**
   * Handles an exit of the process. Returns the delay before its restart in milliseconds, or `undefined` if
   * it isn't restarted.
   *
   * @returns The milliseconds until the next start, if there is one.
   */
  #onExit({ code, reason: how }: Exit): number | undefined {
    const { report, startHint } = this.dependencies;
    const exitText = `${this.plan.name} ended (${how})`;
    const decision = this.#restarts.exited(performance.now());
    if (decision.kind === "give-up" || NO_RESTART_EXIT_CODES.includes(code))
      return void report(
        `${exitText} and is not started again. See ${this.log.path}, then run \`${startHint}\`.`,
      );
    report(`${exitText}: starting it again in ${decision.delayMs} ms.`);
    return decision.delayMs;
  }
}
