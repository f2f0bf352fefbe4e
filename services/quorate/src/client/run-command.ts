import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { messageOf, pause } from "@quorate/base";
import type { HeldLock } from "@quorate/client";
import { describeFileError } from "@quorate/options";
import { CommandError } from "../terminal/command-error";
import { signalExitCode } from "../terminal/interruption";
import { ProcessTree } from "./process-tree";

const FORWARDED_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
const LOCK_CHECK_INTERVAL_MS = 50;
const BACKGROUND_SCAN_INTERVAL_MS = 200;
/**
 * How long leftover processes get between SIGTERM and SIGKILL. These are the processes that still run after
 * the command was interrupted and has exited. The lock stays held during this time.
 */
const LEFTOVER_PROCESS_GRACE_MS = 5000;
/** The maximum time between SIGTERM and SIGKILL when the lock has been lost or is about to expire. */
const LOCK_LOSS_GRACE_MS_MAX = 1000;

type Lock = Pick<HeldLock, "keyText" | "lost" | "remainingMs">;

export interface RunOptions {
  /** Variables to add to the command's environment. */
  readonly environment: Readonly<Record<string, string>>;
  /**
   * Whether to wait for background processes that the command leaves behind when it exits normally. Daemons
   * are never waited for. They are recognized by having left this process's session.
   */
  readonly awaitsBackground: boolean;
}

/**
 * Runs the command of `quorate lock` in this terminal, and returns when the lock may be released. Signals are
 * forwarded to all processes of the command. If the lock is lost, or can't be renewed in time, these
 * processes are terminated.
 *
 * @returns The exit code, or 128 plus the number of the signal that killed the command.
 * @throws {CommandError} The command can't be started, or was terminated because the lock was lost.
 */
export async function runCommandUnderLock(
  [program, ...args]: readonly [string, ...string[]],
  lock: Lock,
  { environment, awaitsBackground }: RunOptions,
): Promise<number> {
  using processTree = new ProcessTree();
  const env = { ...process.env, ...environment, ...processTree.environment };
  const child = spawn(program, args, { stdio: "inherit", env });
  using runningCommand = new RunningCommand(child, processTree, lock);
  try {
    await once(child, "exit");
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const reason = code === "ENOENT" ? "there is no such program" : describeFileError(cause);
    throw new CommandError(`Cannot run ${program}: ${reason}.`, 1, { cause });
  }
  const interruptingSignal = await runningCommand.waitForDescendants(awaitsBackground);
  // If a signal has interrupted the command's background processes, report a failure even though the command
  // itself exited with 0.
  if (child.exitCode === 0 && interruptingSignal !== undefined) return signalExitCode(interruptingSignal);
  return child.exitCode ?? signalExitCode(child.signalCode ?? "SIGKILL");
}

/**
 * Supervises a command that runs under a lock: forwards signals to it, and terminates it before the lock can
 * pass to another holder.
 */
class RunningCommand implements Disposable {
  readonly #cleanupStack = new DisposableStack();
  /**
   * The time between SIGTERM and SIGKILL if the lock is lost. The command also gets SIGTERM when less than
   * this time of the lease is left.
   */
  readonly #lockLossGraceMs: number;
  /** The last signal that this process got. */
  #receivedSignal: NodeJS.Signals | undefined;
  #hasSentSigterm = false;
  /** The deadline, in `performance.now()` time, after which all processes of the command get SIGKILL. */
  #sigkillDeadline = Infinity;
  /**
   * The error message to report, if the command was terminated because the lock was lost or about to expire.
   */
  #lockLossMessage: string | undefined;

  constructor(
    private readonly child: ChildProcess,
    private readonly tree: ProcessTree,
    private readonly lock: Lock,
  ) {
    // The lock's lease is renewed when two thirds of its TTL are left. A renewal may need retries during a
    // leader failover, and the command must be stopped one grace period before the lease expires. So the
    // grace period is at most a sixth of the TTL, which leaves most of the time for the retries.
    this.#lockLossGraceMs = Math.min(LOCK_LOSS_GRACE_MS_MAX, lock.remainingMs / 6);
    for (const signal of FORWARDED_SIGNALS) this.#onSignal(signal, () => this.#forwardSignal(signal));
    this.#onSignal("SIGCHLD", () => void tree.scanRunning(child.pid));
    this.#cleanupStack.use(setInterval(() => this.#checkLock(), LOCK_CHECK_INTERVAL_MS));
  }

  /**
   * Waits for the processes that outlive the command.
   *
   * @returns The signal that interrupted this wait. `undefined` if there was none, or if a signal had already
   *   arrived before the wait.
   * @throws {CommandError} The command was terminated because the lock was lost or about to expire.
   */
  async waitForDescendants(awaitsBackground: boolean): Promise<NodeJS.Signals | undefined> {
    const wasInterrupted = this.#receivedSignal !== undefined;
    // A process that forks and exits during a scan of the process list can hide its child from that scan. So
    // wait for two empty scans in a row.
    for (let emptyScansInARow = 0, pauseCount = 0; emptyScansInARow < 2;) {
      if (this.#receivedSignal !== undefined || this.child.signalCode !== null)
        this.#terminateWithin(LEFTOVER_PROCESS_GRACE_MS);
      const isStopping = this.#sigkillDeadline < Infinity;
      const remainingProcesses = this.tree
        .scanRunning(this.child.pid)
        .filter(({ session }) => isStopping || (awaitsBackground && session === this.tree.self?.session));
      emptyScansInARow = remainingProcesses.length === 0 ? emptyScansInARow + 1 : 0;
      if (remainingProcesses.length === 0) continue;
      if (pauseCount === 1 && !isStopping) {
        const pids = remainingProcesses.map(({ pid }) => pid).join(", ");
        process.stderr.write(
          `The lock is held until the command's background processes have ended: ${pids}.\n`,
        );
      }
      await pause(isStopping ? LOCK_CHECK_INTERVAL_MS : BACKGROUND_SCAN_INTERVAL_MS);
      pauseCount += 1;
    }
    if (this.#lockLossMessage === undefined) return wasInterrupted ? undefined : this.#receivedSignal;
    // If the lock is about to expire, the cluster is probably unreachable. So wait until the lock is lost or
    // renewed. Otherwise the caller's attempt to release the lock would fail, and that error would hide the
    // one thrown below.
    while (!this.lock.lost.aborted && this.lock.remainingMs < this.#lockLossGraceMs)
      await pause(LOCK_CHECK_INTERVAL_MS);
    throw new CommandError(this.#lockLossMessage);
  }

  [Symbol.dispose](): void {
    this.#cleanupStack.dispose();
  }

  #onSignal(signal: NodeJS.Signals, listener: () => void): void {
    process.on(signal, listener);
    this.#cleanupStack.defer(() => void process.off(signal, listener));
  }

  /**
   * Forwards a signal to the command, without a deadline for SIGKILL. The command may take long to clean up,
   * or may keep running, as a shell does after Ctrl-C. The lock is held meanwhile.
   */
  #forwardSignal(signal: NodeJS.Signals): void {
    this.#receivedSignal = signal;
    this.tree.scanRunning(this.child.pid);
    // On Ctrl-C, the terminal has already sent SIGINT to the command, so don't send it twice.
    const isFromTerminal =
      signal === "SIGINT" && process.stdin.isTTY && this.tree.self?.isInForeground !== false;
    if (!isFromTerminal) this.#signalAllProcesses(signal);
  }

  #checkLock(): void {
    const { lost, remainingMs, keyText } = this.lock;
    if (lost.aborted) {
      this.#lockLossMessage ??= messageOf(lost.reason);
      this.#terminateWithin(this.#lockLossGraceMs);
    } else if (remainingMs < this.#lockLossGraceMs) {
      // The next holder may start as soon as the lease has expired, so the command must have exited by then.
      this.#lockLossMessage ??= `Lost ${keyText}: its lease was not renewed in time`;
      this.#terminateWithin(remainingMs - 2 * LOCK_CHECK_INTERVAL_MS);
    }
    if (performance.now() >= this.#sigkillDeadline) this.#signalAllProcesses("SIGKILL");
  }

  #terminateWithin(graceMs: number): void {
    this.#sigkillDeadline = Math.min(this.#sigkillDeadline, performance.now() + graceMs);
    // Send SIGTERM only once, because many programs abort their clean-up when they get a second SIGTERM.
    if (!this.#hasSentSigterm) this.#signalAllProcesses("SIGTERM");
  }

  /**
   * Sends a signal to all processes of the command. Parents get it first, so that a script doesn't continue
   * with its next step when a child exits.
   */
  #signalAllProcesses(signal: NodeJS.Signals): void {
    this.#hasSentSigterm ||= signal === "SIGTERM";
    const descendants = this.tree.scanRunning(this.child.pid).filter(({ pid }) => pid !== this.child.pid);
    // Use `process.kill`, because `child.kill` would emit a permission error as an `error` event, which is
    // reported as a failure to start the command.
    const isCommandRunning = this.child.exitCode === null && this.child.signalCode === null;
    for (const { pid } of isCommandRunning ? [this.child, ...descendants] : descendants) {
      try {
        if (pid !== undefined) process.kill(pid, signal);
      } catch {
        // The process has just exited, or belongs to another user. A process of another user can't be
        // signalled, so the lock is held until it exits.
      }
    }
  }
}
