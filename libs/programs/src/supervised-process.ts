import { spawn, type ChildProcess } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import { startTimer, type Timer } from "@quorate/base";

/** How a process is started. */
export interface LaunchOptions {
  /** The program and its arguments. */
  readonly command: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** Where the output goes: a file to append to, or a callback for each line. */
  readonly output: string | ((line: string) => void);
  /**
   * Puts the child in its own process group. Ctrl-C then reaches only this process, which can stop its
   * children gracefully.
   */
  readonly isDetached?: boolean;
  /** Lets this process exit while the child still runs. */
  readonly isBackground?: boolean;
  /**
   * Runs the program under a guard: a wrapper shell that notices when this parent process exits or is killed.
   * The guard then sends `signal` to the program, and deletes `directory`. The reported `pid` is the shell's.
   *
   * Without a guard, the program is killed when the parent exits normally, but survives if the parent is
   * killed.
   */
  readonly guard?: { readonly signal: "INT" | "KILL"; readonly directory?: string };
}

/** An unexpected exit of a process. */
export interface Exit {
  /** The exit code, or `null` if a signal has killed the process. */
  readonly code: number | null;
  /** A description for messages: the exit code, the signal, or why the process could not start. */
  readonly reason: string;
}

/**
 * The state of a supervised process. "restarting": it has exited unexpectedly, and will be started again.
 * "failed": it has exited unexpectedly, and stays down.
 */
export type ProcessStatus = "running" | "paused" | "killed" | "restarting" | "failed";

export interface SupervisionHooks {
  /** Returns the command and the options to launch the process with. Called before each start. */
  readonly launch: () => LaunchOptions;
  /**
   * Called after an unexpected exit. Returns the milliseconds until the restart. With `undefined`, or without
   * this hook, the process stays down.
   */
  readonly exited?: (exit: Exit) => number | undefined;
  /** Called after each change of status or pid. */
  readonly changed?: () => void;
}

/**
 * The script of the guard, a wrapper shell that stops the program when this parent process dies. The shell's
 * standard input closes when the parent exits, even if the parent was killed. Until then, each input line
 * names a signal to forward to the program.
 */
const GUARD_SCRIPT =
  'last=$1; folder=$2; shift 2; exec 3<&0; "$@" 3<&- & child=$!; ' +
  '{ while read -r signal <&3; do kill -"$signal" "$child"; done; ' +
  'trap "" TERM; kill -"$last" "$child"; [ -z "$folder" ] || rm -rf "$folder"; } >/dev/null 2>&1 & guard=$!; ' +
  'wait "$child"; code=$?; kill "$guard" 2>/dev/null; exit "$code"';

/** How long the guard (the wrapper shell) gets to forward a signal to the program, in milliseconds. */
const GUARD_TIMEOUT_MS = 1000;

/**
 * Runs a program as a child of this process. After an unexpected exit, the `exited` hook decides whether and
 * when it is restarted.
 */
export class SupervisedProcess {
  #child: ChildProcess | undefined;
  #exitPromise: Promise<void> = Promise.resolve();
  #status: ProcessStatus = "killed";
  #restartTimer: Timer | undefined;
  /**
   * True if `start` was called while the child was being stopped, but had not exited yet. The child is
   * started again after its exit.
   */
  #isStartPending = false;

  constructor(private readonly supervision: SupervisionHooks) {}

  /** The child's process id; `undefined` once it has exited. */
  get pid(): number | undefined {
    return this.#child?.pid;
  }

  get status(): ProcessStatus {
    return this.#status;
  }

  /** Starts the process, unless it is already running. */
  start(): void {
    this.#restartTimer?.cancel();
    this.#isStartPending = this.#child !== undefined && this.#status === "killed";
    if (this.#child !== undefined) return;
    const child = spawnChild(this.supervision.launch());
    this.#child = child;
    let spawnErrorMessage: string | undefined;
    // A "close" event follows, and handles the exit.
    child.on("error", (error) => (spawnErrorMessage ??= error.message));
    this.#exitPromise = new Promise((resolve) => {
      child.once("close", (code, signal) => {
        resolve();
        this.#handleExit({ code, reason: spawnErrorMessage ?? signal ?? `exit code ${code}` });
      });
    });
    this.#setStatus("running");
  }

  /** Sends a signal to the process. Does nothing if the process isn't running. */
  signal(signalName: NodeJS.Signals): void {
    const guardStdin = this.#child?.stdin;
    if (guardStdin) guardStdin.write(`${signalName.slice("SIG".length)}\n`);
    else this.#child?.kill(signalName);
  }

  /** Suspends the process, like a host that hangs. */
  pause(): void {
    this.signal("SIGSTOP");
    if (this.#status === "running") this.#setStatus("paused");
  }

  resume(): void {
    this.signal("SIGCONT");
    if (this.#status === "paused") this.#setStatus("running");
  }

  /** Kills a process that hangs. This counts as an unexpected exit, so the process may be restarted. */
  abort(): void {
    const child = this.#child;
    if (child === undefined) return;
    this.signal("SIGKILL");
    // The guard (the wrapper shell) gets time to forward the signal before it is killed too, because only the
    // guard can reap the program.
    const forceKillTimer = startTimer(GUARD_TIMEOUT_MS, () => killWithGuard(child));
    child.once("close", () => forceKillTimer.cancel());
  }

  /** Sends the signal at once, and waits until the process has exited. The process is not restarted. */
  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    await this.stop({ signal });
  }

  /**
   * Stops the process and waits for its exit. It is not restarted. Without `signal`, it is expected to exit
   * by itself. After `graceMs` it is killed.
   *
   * @returns False if it had to be killed.
   */
  async stop({
    signal,
    graceMs,
  }: {
    readonly signal?: NodeJS.Signals;
    readonly graceMs?: number;
  }): Promise<boolean> {
    this.#restartTimer?.cancel();
    this.#isStartPending = false;
    const child = this.#child;
    if (child === undefined) {
      if (this.#status !== "killed") this.#setStatus("killed");
      return true;
    }
    this.#status = "killed";
    child.ref(); // keeps Node alive until the caller continues
    if (signal !== undefined) {
      this.signal(signal);
      this.signal("SIGCONT"); // a paused process handles a signal only after it continues
    }
    let hasExitedInTime = true;
    const killAfterGrace = (): void => {
      hasExitedInTime = false;
      killWithGuard(child);
    };
    const graceTimer = graceMs === undefined ? undefined : startTimer(graceMs, killAfterGrace);
    await this.#exitPromise;
    graceTimer?.cancel();
    return hasExitedInTime;
  }

  #handleExit(exit: Exit): void {
    this.#child = undefined;
    if (this.#isStartPending) return this.start();
    if (this.#status === "killed") return this.#setStatus("killed");
    const delayMs = this.supervision.exited?.(exit);
    if (delayMs !== undefined) this.#restartTimer = startTimer(delayMs, () => this.start());
    this.#setStatus(delayMs === undefined ? "failed" : "restarting");
  }

  #setStatus(status: ProcessStatus): void {
    this.#status = status;
    this.supervision.changed?.();
  }
}

/* eslint-disable quorate/no-blocking-calls -- only commands and tests give a file as the output */
function spawnChild({
  command,
  env,
  output,
  isDetached = false,
  isBackground,
  guard,
}: LaunchOptions): ChildProcess {
  const guardCommand =
    guard === undefined ? [] : ["/bin/sh", "-c", GUARD_SCRIPT, "sh", guard.signal, guard.directory ?? ""];
  const [program = "", ...args] = [...guardCommand, ...command];
  const outputTarget = typeof output === "string" ? openSync(output, "a") : "pipe";
  const child = spawn(program, args, {
    stdio: [guard === undefined ? "ignore" : "pipe", outputTarget, outputTarget],
    env,
    // The wrapper shell must survive Ctrl-C, so that it can stop the program.
    detached: isDetached || guard !== undefined,
  });
  if (typeof outputTarget === "number") closeSync(outputTarget);
  for (const outputStream of [child.stdout, child.stderr])
    if (outputStream && typeof output !== "string")
      createInterface({ input: outputStream, crlfDelay: Infinity }).on("line", output);
  child.stdin?.on("error", () => undefined); // the program has exited, which "close" reports
  if (guard === undefined) killOnExit(child);
  if (isBackground === true) for (const handle of [child, child.stdin as Socket | null]) handle?.unref();
  return child;
}

/**
 * Kills a child process. If the child runs under a guard (a wrapper shell), the whole process group is
 * killed, because the guard may hang too.
 */
function killWithGuard(child: ChildProcess): void {
  try {
    process.kill(child.stdin ? -child.pid! : child.pid!, "SIGKILL");
  } catch {
    // The process has just exited.
  }
}

/** The running children that have no guard (wrapper shell). This process kills them when it exits. */
const unguardedChildren = new Set<ChildProcess>();

function killUnguarded(): void {
  for (const child of unguardedChildren) child.kill("SIGKILL");
}

function killOnExit(child: ChildProcess): void {
  if (unguardedChildren.add(child).size === 1) process.on("exit", killUnguarded);
  child.once("close", () => {
    unguardedChildren.delete(child);
    if (unguardedChildren.size === 0) process.off("exit", killUnguarded);
  });
}
