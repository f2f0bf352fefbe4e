import { brokerEnvironment, BrokerWatchdog } from "@quorate/broker";
import { RestartPolicy, SupervisedProcess, type Exit, type Launch } from "@quorate/programs";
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

/** Exit codes of a raft-node that is not restarted: it has fenced itself and waits for an operator, or was removed from the cluster. */
const NOT_RESTARTED: readonly (number | null)[] = [74, 77];
const STOP_GRACE_MS = 5_000;

/** One process of the cluster. It is restarted if it ends by itself, but not after it was killed on request. */
export class ManagedProcess {
  readonly process: SupervisedProcess;
  readonly log: ProcessLog;
  readonly #restarts = new RestartPolicy();
  /** Command line of the current or last process. The plan may be newer. */
  #command: readonly string[] = [];
  #watchdog: BrokerWatchdog | undefined;

  /** @param plan A new one counts from the next start. */
  constructor(
    public plan: ProcessPlan,
    private readonly dependencies: ManagedProcessDependencies,
  ) {
    this.log = dependencies.log;
    this.process = new SupervisedProcess({
      launch: () => this.#launch(),
      exited: (exit) => this.#exited(exit),
      changed: dependencies.changed,
    });
  }

  describe(): ClusterProcess {
    const { command: _program, args: _args, presentId, ...facts } = this.plan;
    const { pid, status } = this.process;
    return {
      ...facts,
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

  /** A broker that the user has paused stays paused. */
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

  #launch(): Launch {
    const { service, command, args, presentId } = this.plan;
    this.#command = [command, ...args];
    // One address can't serve all processes. The gateways have the metrics of the cluster.
    const { QUORATE_LISTEN_METRICS_URLS: _shared, ...inherited } = process.env;
    const env = service === "nats-server" ? brokerEnvironment() : inherited;
    let memberId = presentId?.();
    const output = (line: string): void => {
      this.log.write(line);
      // Healing may give the member a new id. The member logs something after it has stored that.
      const before = memberId;
      memberId = presentId?.();
      if (memberId !== before) this.dependencies.changed();
    };
    return { command: this.#command, env, output, isDetached: true };
  }

  /** @returns The milliseconds until the next start, if there is one. */
  #exited({ code, how }: Exit): number | undefined {
    const { report, startHint } = this.dependencies;
    const ended = `${this.plan.name} ended (${how})`;
    const decision = this.#restarts.exited(performance.now());
    if (decision.kind === "give-up" || NOT_RESTARTED.includes(code))
      return void report(
        `${ended} and is not started again. See ${this.log.path}, then run \`${startHint}\`.`,
      );
    report(`${ended}: starting it again in ${decision.delayMs} ms.`);
    return decision.delayMs;
  }
}
