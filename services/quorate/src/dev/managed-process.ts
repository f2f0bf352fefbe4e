import { spawn, type ChildProcess } from "node:child_process";
import type { Clock, Timer } from "@quorate/base";
import { brokerEnvironment, RestartPolicy } from "@quorate/broker";
import { CommandError } from "../terminal/command-error";
import type { ClusterProcess, ProcessStatus } from "../connection/cluster-file";
import type { ProcessLog } from "./process-log";
import type { ProcessPlan } from "./process-plan";

export interface ManagedProcessDependencies {
  readonly log: ProcessLog;
  readonly clock: Clock;
  /** Called after each change of status or pid. */
  readonly changed: () => void;
  /** The command by which the user starts the process again. */
  readonly startHint: string;
  /** Prints a message for the user. */
  readonly report: (message: string) => void;
}

/** Exit codes of a raft-node that is not restarted: it has fenced itself and waits for an operator, or was removed from the cluster. */
const NOT_RESTARTED: readonly (number | null)[] = [74, 77];
const STOP_GRACE_MS = 5_000;

/** Runs one process of the cluster. The process is restarted if it ends by itself, but not after `kill`. */
export class ManagedProcess {
  readonly #restarts = new RestartPolicy();
  #child: ChildProcess | undefined;
  #status: ProcessStatus = "killed";
  #restartTimer: Timer | undefined;
  #plan: ProcessPlan;
  /** Command line of the current or last process. The plan may be newer. */
  #commandLine: readonly string[] = [];

  constructor(
    plan: ProcessPlan,
    private readonly dependencies: ManagedProcessDependencies,
  ) {
    this.#plan = plan;
  }

  get plan(): ProcessPlan {
    return this.#plan;
  }

  get status(): ProcessStatus {
    return this.#status;
  }

  get log(): ProcessLog {
    return this.dependencies.log;
  }

  describe(): ClusterProcess {
    const { service, name, memberId, clientUrl, url } = this.#plan;
    return {
      service,
      name,
      ...(memberId === undefined ? {} : { memberId }),
      ...(this.#child?.pid === undefined ? {} : { pid: this.#child.pid }),
      ...(clientUrl === undefined ? {} : { clientUrl }),
      ...(url === undefined ? {} : { url }),
      status: this.#status,
      command: this.#commandLine,
    };
  }

  /** Sets the plan for the next start. */
  setPlan(plan: ProcessPlan): void {
    this.#plan = plan;
  }

  /** @throws {CommandError} The process runs already. */
  start(): void {
    if (this.#child !== undefined) throw new CommandError(`${this.plan.name} runs already.`);
    this.#restartTimer?.cancel();
    this.#restarts.reset();
    this.#spawn();
  }

  /** Kills the process, like a crash. It is not restarted. @throws {CommandError} The process doesn't run. */
  async kill(): Promise<void> {
    if (this.#status === "restarting") {
      this.#restartTimer?.cancel();
      return this.#become("killed");
    }
    const child = this.#running();
    this.#status = "killed";
    child.kill("SIGKILL");
    await ended(child);
  }

  /** Kills the process without waiting for its end, because this process may be ending, too. */
  killAtOnce(): void {
    this.#restartTimer?.cancel();
    this.#status = "killed";
    this.#child?.kill("SIGKILL");
  }

  /** Suspends the process, like a host that hangs. @throws {CommandError} The process doesn't run. */
  pause(): void {
    this.#running().kill("SIGSTOP");
    this.#become("paused");
  }

  /** @throws {CommandError} The process is not paused. */
  resume(): void {
    if (this.#status !== "paused") throw new CommandError(`${this.plan.name} is not paused.`);
    this.#running().kill("SIGCONT");
    this.#become("running");
  }

  /** Stops the process, and kills it after 5 seconds. Never throws. */
  async stop(): Promise<void> {
    this.#restartTimer?.cancel();
    const child = this.#child;
    this.#status = "killed";
    if (child === undefined) return this.log.close();
    const timer = this.dependencies.clock.setTimer(STOP_GRACE_MS, () => {
      this.dependencies.report(`${this.plan.name} did not stop within ${STOP_GRACE_MS / 1000} s: killed.`);
      child.kill("SIGKILL");
    });
    child.kill("SIGTERM");
    child.kill("SIGCONT"); // a paused process handles SIGTERM only after it continues
    await ended(child);
    timer.cancel();
    await this.log.close();
  }

  /** Waits until the process ends by itself, and kills it after `graceMs`. It is not restarted. Never throws. */
  async leave(graceMs: number): Promise<void> {
    this.#restartTimer?.cancel();
    const child = this.#child;
    this.#status = "killed";
    if (child !== undefined) {
      const timer = this.dependencies.clock.setTimer(graceMs, () => child.kill("SIGKILL"));
      await ended(child);
      timer.cancel();
    }
    await this.log.close();
  }

  #spawn(): void {
    const { service, command, args } = this.#plan;
    this.#commandLine = [command, ...args];
    // Its own process group, so that Ctrl-C reaches only the supervisor, which then stops all processes in order.
    const env = service === "nats-server" ? brokerEnvironment(process.env) : process.env;
    const child = spawn(command, args, { stdio: ["ignore", "pipe", "pipe"], detached: true, env });
    this.#child = child;
    this.log.follow(child.stdout);
    this.log.follow(child.stderr);
    child.once("error", (error) => {
      // The process did not start, so there is no "exit" event.
      if (child.pid === undefined) this.#exited(child, error.message);
    });
    child.once("exit", (code, signal) => {
      this.#exited(child, signal === null ? `exit code ${code}` : signal, !NOT_RESTARTED.includes(code));
    });
    this.#become("running");
  }

  #exited(child: ChildProcess, how: string, canRestart = true): void {
    if (this.#child !== child) return;
    this.#child = undefined;
    if (this.#status === "killed") return this.#become("killed");
    const decision = this.#restarts.exited(this.dependencies.clock.now());
    if (decision.kind === "give-up" || !canRestart) {
      this.dependencies.report(
        `${this.plan.name} ended (${how}) and is not started again. See ${this.log.path}, then run \`${this.dependencies.startHint}\`.`,
      );
      return this.#become("failed");
    }
    this.dependencies.report(
      `${this.plan.name} ended (${how}): starting it again in ${decision.delayMs} ms.`,
    );
    this.#restartTimer = this.dependencies.clock.setTimer(decision.delayMs, () => this.#spawn());
    this.#become("restarting");
  }

  #running(): ChildProcess {
    if (this.#child === undefined) throw new CommandError(`${this.plan.name} does not run.`);
    return this.#child;
  }

  #become(status: ProcessStatus): void {
    this.#status = status;
    this.dependencies.changed();
  }
}

function ended(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined)
    return Promise.resolve();
  return new Promise((resolve) => void child.once("exit", () => resolve()));
}
