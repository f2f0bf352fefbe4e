import { SupervisedProcess } from "@quorate/programs";
import { inheritedEnvironment } from "./child-process";

export interface ProcessPlan {
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** The file for the output of all starts. */
  readonly logPath: string;
  /** Added to the environment. */
  readonly environment?: Readonly<Record<string, string>>;
}

/**
 * Exit codes after which a raft-node is not restarted, because that would not help: corrupt, fenced, removed,
 * version too old (see its README).
 */
const FATAL_EXIT_CODES = [73, 74, 77, 78];
const RESTART_AFTER_MS = 300;

/**
 * A process that is restarted when it ends by itself, as by a service manager. After `kill` it stays down.
 */
export class ManagedProcess extends SupervisedProcess {
  /** The exit codes of all times when it ended by itself; `null` for a signal. */
  readonly unrequestedExits: (number | null)[] = [];
  /** The last exit code, if the process will not be restarted. */
  fatalExitCode: number | undefined;

  constructor(private plan: ProcessPlan) {
    super({
      launch: () => {
        const { command, logPath, environment } = this.plan;
        this.fatalExitCode = undefined;
        return { command, env: { ...inheritedEnvironment(), ...environment }, output: logPath };
      },
      exited: ({ code }) => {
        this.unrequestedExits.push(code);
        // A negative code says that the program could not be started.
        if (code === null || (code >= 0 && !FATAL_EXIT_CODES.includes(code))) return RESTART_AFTER_MS;
        this.fatalExitCode = code;
        return undefined;
      },
    });
  }

  get command(): readonly string[] {
    return this.plan.command;
  }

  /** Changes the plan for all later starts. */
  replan(change: Partial<ProcessPlan>): void {
    this.plan = { ...this.plan, ...change };
  }
}
