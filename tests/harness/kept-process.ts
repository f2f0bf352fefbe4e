import { spawn, type ChildProcess } from "node:child_process";
import { closeSync, openSync } from "node:fs";

import { killAndWait } from "./child-process";

export interface ProcessPlan {
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** The file for the output of all starts. */
  readonly logPath: string;
  /** Added to the environment. */
  readonly environment?: Readonly<Record<string, string>>;
}

/**
 * Exit codes after which a raft-node is not restarted, because that would not help: damaged, fenced, removed, version
 * too old (see its README).
 */
const LASTING_EXIT_CODES = [73, 74, 77, 78];
const RESTART_AFTER_MS = 300;

/** Processes that must be killed when this process ends, for any reason. */
const children = new Set<ChildProcess>();
process.once("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});

/** A process that is restarted when it ends by itself, as by a service manager. After `kill` it stays down. */
export class KeptProcess {
  #plan: ProcessPlan;
  #child: ChildProcess | undefined;
  #shouldRun = false;
  /** The last process that `kill` has ended. `start` may be called before it is gone. */
  #killed: ChildProcess | undefined;
  #timer: NodeJS.Timeout | undefined;
  #exitCode: number | undefined;
  #isPaused = false;
  /** The exit codes of all times when it ended by itself; `null` for a signal. */
  readonly ownExits: (number | null)[] = [];

  constructor(plan: ProcessPlan) {
    this.#plan = plan;
  }

  get command(): readonly string[] {
    return this.#plan.command;
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** The last exit code, if the process will not be restarted. */
  get lastingExitCode(): number | undefined {
    return this.#exitCode;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** Changes the plan for all later starts. */
  replan(change: Partial<ProcessPlan>): void {
    this.#plan = { ...this.#plan, ...change };
  }

  /** Does nothing if the process is running. */
  start(): void {
    this.#shouldRun = true;
    clearTimeout(this.#timer);
    if (this.#child === undefined) this.#spawn();
  }

  /** Kills the process, keeps it down, and returns after it has ended. */
  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    this.#shouldRun = false;
    clearTimeout(this.#timer);
    const child = (this.#killed = this.#child);
    if (child !== undefined) await killAndWait(child, signal);
  }

  /** Does nothing if the process isn't running. */
  pause(): void {
    this.#isPaused = this.#child?.kill("SIGSTOP") ?? false;
  }

  resume(): void {
    this.#isPaused = false;
    this.#child?.kill("SIGCONT");
  }

  #spawn(): void {
    const { command, logPath, environment } = this.#plan;
    const [program, ...args] = command as [string, ...string[]];
    const log = openSync(logPath, "a");
    const child = spawn(program, args, {
      stdio: ["ignore", log, log],
      env: { ...process.env, ...environment },
    });
    closeSync(log);
    this.#child = child;
    children.add(child);
    this.#exitCode = undefined;
    child.once("error", () => undefined); // "exit" follows, or the log stays empty; the caller waits for an effect of the process
    child.once("exit", (code) => {
      children.delete(child);
      this.#child = undefined;
      this.#isPaused = false;
      if (!this.#shouldRun) return;
      if (child !== this.#killed) this.ownExits.push(code);
      if (code !== null && LASTING_EXIT_CODES.includes(code)) this.#exitCode = code;
      else this.#timer = setTimeout(() => this.#spawn(), RESTART_AFTER_MS);
    });
  }
}
