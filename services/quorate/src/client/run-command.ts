import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { messageOf, pause } from "@quorate/base";
import type { HeldLock } from "@quorate/client";
import { describeFileError } from "@quorate/options";
import { CommandError } from "../terminal/command-error";
import { signalExitCode } from "../terminal/interruption";
import { ProcessTree } from "./process-tree";

const FORWARDED_SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
const CHECK_EVERY_MS = 50;
const BACKGROUND_SCAN_MS = 200;
/**
 * Time between SIGTERM and SIGKILL for the processes that an interrupted command leaves behind. The lock is
 * held meanwhile.
 */
const LEFTOVER_GRACE_MS = 5000;
/** Longest time between SIGTERM and SIGKILL if the lock is lost, or about to expire. */
const LOST_GRACE_MS_MAX = 1000;

type Lock = Pick<HeldLock, "keyText" | "lost" | "remainingMs">;

export interface RunOptions {
  readonly environment: Readonly<Record<string, string>>;
  /**
   * Whether to wait for the background processes of a command that has exited by itself. Daemons, which have
   * left the session, are never waited for.
   */
  readonly awaitsBackground: boolean;
}

/**
 * Runs the command of `quorate lock` in this terminal, and returns when the lock may be released. Signals are
 * forwarded to all processes of the command. If the lock is lost, or can't be renewed in time, they are
 * terminated.
 *
 * @returns The exit code, or 128 plus the number of the signal that killed the command.
 * @throws {CommandError} The command can't be started, or was terminated because of the lock.
 */
export async function runCommand(
  [program, ...args]: readonly [string, ...string[]],
  lock: Lock,
  { environment, awaitsBackground }: RunOptions,
): Promise<number> {
  using tree = new ProcessTree();
  const env = { ...process.env, ...environment, ...tree.environment };
  const child = spawn(program, args, { stdio: "inherit", env });
  using command = new RunningCommand(child, tree, lock);
  try {
    await once(child, "exit");
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    const reason = code === "ENOENT" ? "there is no such program" : describeFileError(cause);
    throw new CommandError(`Cannot run ${program}: ${reason}.`, 1, { cause });
  }
  const signal = await command.waitForDescendants(awaitsBackground);
  // A command whose background work was interrupted hasn't succeeded.
  if (child.exitCode === 0 && signal !== undefined) return signalExitCode(signal);
  return child.exitCode ?? signalExitCode(child.signalCode ?? "SIGKILL");
}

/**
 * Supervises a command that runs under a lock: forwards signals to it, and terminates it before the lock can
 * pass to another holder.
 */
class RunningCommand implements Disposable {
  readonly #cleanUp = new DisposableStack();
  readonly #lostGraceMs: number;
  /** The last signal that this process got. */
  #signal: NodeJS.Signals | undefined;
  #hasSentTerm = false;
  /** The monotonic time from which every process gets SIGKILL. */
  #killAt = Infinity;
  /** Why the command was terminated, if that was because of the lock. */
  #failure: string | undefined;

  constructor(
    private readonly child: ChildProcess,
    private readonly tree: ProcessTree,
    private readonly lock: Lock,
  ) {
    // A lease is renewed with two thirds of its TTL left. Most of that time remains for a failover.
    this.#lostGraceMs = Math.min(LOST_GRACE_MS_MAX, lock.remainingMs / 6);
    for (const signal of FORWARDED_SIGNALS) this.#listen(signal, () => this.#forward(signal));
    this.#listen("SIGCHLD", () => void tree.running(child.pid));
    this.#cleanUp.use(setInterval(() => this.#check(), CHECK_EVERY_MS));
  }

  /**
   * Waits for the processes that outlive the command.
   *
   * @returns The signal that has interrupted this wait, unless one had come before.
   * @throws {CommandError} The command was terminated because of the lock.
   */
  async waitForDescendants(awaitsBackground: boolean): Promise<NodeJS.Signals | undefined> {
    const wasInterrupted = this.#signal !== undefined;
    // A process that forks and exits during a scan can hide its child from that scan, so two in a row must be
    // empty.
    for (let emptyScans = 0, pauses = 0; emptyScans < 2;) {
      if (this.#signal !== undefined || this.child.signalCode !== null) this.#stop(LEFTOVER_GRACE_MS);
      const isStopping = this.#killAt < Infinity;
      const remaining = this.tree
        .running(this.child.pid)
        .filter(({ session }) => isStopping || (awaitsBackground && session === this.tree.self?.session));
      emptyScans = remaining.length === 0 ? emptyScans + 1 : 0;
      if (remaining.length === 0) continue;
      if (pauses === 1 && !isStopping) {
        const pids = remaining.map(({ pid }) => pid).join(", ");
        process.stderr.write(
          `The lock is held until the command's background processes have ended: ${pids}.\n`,
        );
      }
      await pause(isStopping ? CHECK_EVERY_MS : BACKGROUND_SCAN_MS);
      pauses += 1;
    }
    if (this.#failure === undefined) return wasInterrupted ? undefined : this.#signal;
    // Releasing a lock that isn't lost yet would fail without a cluster, and that error would hide this one.
    while (!this.lock.lost.aborted && this.lock.remainingMs < this.#lostGraceMs) await pause(CHECK_EVERY_MS);
    throw new CommandError(this.#failure);
  }

  [Symbol.dispose](): void {
    this.#cleanUp.dispose();
  }

  #listen(signal: NodeJS.Signals, listener: () => void): void {
    process.on(signal, listener);
    this.#cleanUp.defer(() => void process.off(signal, listener));
  }

  /**
   * Forwards a signal to the command. It sets no deadline: the command may take long to clean up, or keep
   * running, as a shell does after Ctrl-C. The lock is held meanwhile.
   */
  #forward(signal: NodeJS.Signals): void {
    this.#signal = signal;
    this.tree.running(this.child.pid);
    // A terminal has sent Ctrl-C to the command too.
    const isFromTerminal =
      signal === "SIGINT" && process.stdin.isTTY && this.tree.self?.isInForeground !== false;
    if (!isFromTerminal) this.#send(signal);
  }

  #check(): void {
    const { lost, remainingMs, keyText } = this.lock;
    if (lost.aborted) {
      this.#failure ??= messageOf(lost.reason);
      this.#stop(this.#lostGraceMs);
    } else if (remainingMs < this.#lostGraceMs) {
      // The next holder may start as soon as the lease has expired, so the command must have exited by then.
      this.#failure ??= `Lost ${keyText}: its lease was not renewed in time`;
      this.#stop(remainingMs - 2 * CHECK_EVERY_MS);
    }
    if (performance.now() >= this.#killAt) this.#send("SIGKILL");
  }

  #stop(graceMs: number): void {
    this.#killAt = Math.min(this.#killAt, performance.now() + graceMs);
    // Many programs give up their clean-up at a second SIGTERM.
    if (!this.#hasSentTerm) this.#send("SIGTERM");
  }

  /**
   * Sends a signal to all processes of the command. Parents get it first, so that a script doesn't continue
   * with its next step when a child exits.
   */
  #send(signal: NodeJS.Signals): void {
    this.#hasSentTerm ||= signal === "SIGTERM";
    const others = this.tree.running(this.child.pid).filter(({ pid }) => pid !== this.child.pid);
    // `child.kill` would report a missing permission as the command's failure to start.
    const isAlive = this.child.exitCode === null && this.child.signalCode === null;
    for (const { pid } of isAlive ? [this.child, ...others] : others) {
      try {
        if (pid !== undefined) process.kill(pid, signal);
      } catch {
        // The process has just exited, or belongs to another user. In that case it is waited for.
      }
    }
  }
}
