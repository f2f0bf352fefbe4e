import { spawn, type ChildProcess } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { startTimer, type Timer } from "@quorate/base";

/** How a process is started. */
export interface Launch {
  /** The program and its arguments. */
  readonly command: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** Gets the output: a file to append to, or a function for each line. */
  readonly output: string | ((line: string) => void);
  /** Gives it a process group of its own. Ctrl-C then reaches only this process, which can stop its children in order. */
  readonly isDetached?: boolean;
  /** Lets this process end although the program runs. */
  readonly isBackground?: boolean;
  /**
   * Without a guard, the program is killed when this process exits, but survives if this process is killed. A guard is a shell that
   * notices both. It sends `signal`, and deletes `folder`. `pid` is then that of the shell.
   */
  readonly guard?: { readonly signal: "INT" | "KILL"; readonly folder?: string };
}

/** The end of a process that nobody has asked for. */
export interface Exit {
  /** `null` after a signal. */
  readonly code: number | null;
  /** For messages: the exit code, the signal, or why it could not start. */
  readonly how: string;
}

/** "restarting": the process ended by itself and will be started again. "failed": it is not started again. */
export type ProcessStatus = "running" | "paused" | "killed" | "restarting" | "failed";

export interface Supervision {
  /** Asked before each start. */
  readonly launch: () => Launch;
  /** Returns the milliseconds until the next start. With `undefined`, or without this function, the process stays down. */
  readonly exited?: (exit: Exit) => number | undefined;
  /** Called after each change of status or pid. */
  readonly changed?: () => void;
}

/** Standard input closes whenever this process ends, even if it was killed. Until then each line on it is a signal for the program. */
const GUARD =
  'last=$1; folder=$2; shift 2; exec 3<&0; "$@" 3<&- & child=$!; ' +
  '{ while read -r signal <&3; do kill -"$signal" "$child"; done; ' +
  'trap "" TERM; kill -"$last" "$child"; [ -z "$folder" ] || rm -rf "$folder"; } >/dev/null 2>&1 & guard=$!; ' +
  'wait "$child"; code=$?; kill "$guard" 2>/dev/null; exit "$code"';

/** Time for a guard to pass a signal on, in milliseconds. */
const GUARD_MS = 1000;

/** Runs a program as a child of this process, and starts it again as its owner decides. */
export class SupervisedProcess {
  #child: ChildProcess | undefined;
  #ended: Promise<void> = Promise.resolve();
  #status: ProcessStatus = "killed";
  #timer: Timer | undefined;
  /** `start` was called while a stopped process was still there. */
  #startsAgain = false;

  constructor(private readonly supervision: Supervision) {}

  /** `undefined` once the process is gone. */
  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get status(): ProcessStatus {
    return this.#status;
  }

  /** Does nothing if the process runs. */
  start(): void {
    this.#timer?.cancel();
    this.#startsAgain = this.#child !== undefined && this.#status === "killed";
    if (this.#child !== undefined) return;
    const child = (this.#child = launched(this.supervision.launch()));
    let failure: string | undefined;
    child.on("error", (error) => (failure ??= error.message)); // "close" follows
    this.#ended = new Promise((resolve) => {
      child.once("close", (code, signal) => {
        resolve();
        this.#exited({ code, how: failure ?? signal ?? `exit code ${code}` });
      });
    });
    this.#become("running");
  }

  /** Does nothing if the process doesn't run. */
  signal(name: NodeJS.Signals): void {
    const guard = this.#child?.stdin;
    if (guard) guard.write(`${name.slice("SIG".length)}\n`);
    else this.#child?.kill(name);
  }

  /** Suspends the process, like a host that hangs. */
  pause(): void {
    this.signal("SIGSTOP");
    if (this.#status === "running") this.#become("paused");
  }

  resume(): void {
    this.signal("SIGCONT");
    if (this.#status === "paused") this.#become("running");
  }

  /** Kills a process that hangs. Its end counts as one that nobody has asked for. */
  abort(): void {
    const child = this.#child;
    if (child === undefined) return;
    this.signal("SIGKILL");
    // The guard goes first, because only it can reap the program.
    const timer = startTimer(GUARD_MS, () => killWithGuard(child));
    child.once("close", () => timer.cancel());
  }

  /** Sends the signal at once, and waits for the end. The process is not started again. */
  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    await this.stop({ signal });
  }

  /**
   * Waits for the end of the process, which is not started again.
   *
   * @param how Without `signal`, it is expected to end by itself. After `graceMs` it is killed.
   * @returns False if it had to be killed.
   */
  async stop({
    signal,
    graceMs,
  }: {
    readonly signal?: NodeJS.Signals;
    readonly graceMs?: number;
  }): Promise<boolean> {
    this.#timer?.cancel();
    this.#startsAgain = false;
    const child = this.#child;
    if (child === undefined) {
      if (this.#status !== "killed") this.#become("killed");
      return true;
    }
    this.#status = "killed";
    child.ref(); // Node must not end before the caller goes on
    if (signal !== undefined) {
      this.signal(signal);
      this.signal("SIGCONT"); // a paused process handles a signal only after it continues
    }
    let isInTime = true;
    const killLate = (): void => {
      isInTime = false;
      killWithGuard(child);
    };
    const timer = graceMs === undefined ? undefined : startTimer(graceMs, killLate);
    await this.#ended;
    timer?.cancel();
    return isInTime;
  }

  #exited(exit: Exit): void {
    this.#child = undefined;
    if (this.#startsAgain) return this.start();
    if (this.#status === "killed") return this.#become("killed");
    const delayMs = this.supervision.exited?.(exit);
    if (delayMs !== undefined) this.#timer = startTimer(delayMs, () => this.start());
    this.#become(delayMs === undefined ? "failed" : "restarting");
  }

  #become(status: ProcessStatus): void {
    this.#status = status;
    this.supervision.changed?.();
  }
}

/* eslint-disable quorate/no-blocking-calls -- only commands and tests give a file as the output */
function launched({ command, env, output, isDetached = false, isBackground, guard }: Launch): ChildProcess {
  const shell = guard === undefined ? [] : ["/bin/sh", "-c", GUARD, "sh", guard.signal, guard.folder ?? ""];
  const [program = "", ...args] = [...shell, ...command];
  const log = typeof output === "string" ? openSync(output, "a") : "pipe";
  const child = spawn(program, args, {
    stdio: [guard === undefined ? "ignore" : "pipe", log, log],
    env,
    detached: isDetached || guard !== undefined, // a guard must outlive Ctrl-C
  });
  if (typeof log === "number") closeSync(log);
  for (const input of [child.stdout, child.stderr])
    if (input && typeof output !== "string")
      createInterface({ input, crlfDelay: Infinity }).on("line", output);
  child.stdin?.on("error", () => undefined); // the program has ended, which "close" tells
  if (guard === undefined) killOnExit(child);
  if (isBackground === true) for (const handle of [child, child.stdin as Socket | null]) handle?.unref();
  return child;
}

/** A guard may hang, too, so its whole process group is killed. */
function killWithGuard(child: ChildProcess): void {
  try {
    process.kill(child.stdin ? -child.pid! : child.pid!, "SIGKILL");
  } catch {
    // It has ended just now.
  }
}

const unguarded = new Set<ChildProcess>();

function killUnguarded(): void {
  for (const child of unguarded) child.kill("SIGKILL");
}

function killOnExit(child: ChildProcess): void {
  if (unguarded.add(child).size === 1) process.on("exit", killUnguarded);
  child.once("close", () => {
    unguarded.delete(child);
    if (unguarded.size === 0) process.off("exit", killUnguarded);
  });
}
