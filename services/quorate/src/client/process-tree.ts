/**
 * Finds every process that the command of `quorate lock` has started, so that all of them can be stopped.
 *
 * A separate process group would be simpler. But Node creates a process group only together with a new
 * session, which has no terminal, so password prompts and Ctrl-Z would fail. Also, `timeout`, `sudo` and
 * shells with job control would leave such a group. So the command stays in this process's group, and its
 * processes are found through their parent pids. On Linux, this process is a subreaper: it adopts orphaned
 * descendants, so that none is missed.
 */
import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import type * as koffi from "koffi";

export interface ProcessEntry {
  readonly pid: number;
  readonly parentPid: number;
  /** The session id. `undefined` where the system doesn't report it. */
  readonly session?: number;
  readonly isZombie: boolean;
  /** Whether the process is in its terminal's foreground group, and so receives Ctrl-C. */
  readonly isInForeground: boolean;
}

/** The Linux `prctl` option that makes a process adopt its orphaned descendants. */
const PR_SET_CHILD_SUBREAPER = 36;
/** The `waitpid` flag for returning at once if the child hasn't exited. */
const WNOHANG = 1;

/**
 * The shell script of the watchdog, a helper process that kills the locked command if `quorate lock` itself
 * is killed. The script waits for a line on standard input. If the input ends without a line, `quorate lock`
 * has been killed. The script then kills all processes that have the environment variable given in `$0`. It
 * does so three times, to catch processes that were started meanwhile.
 */
const WATCHDOG_SCRIPT = `read -r line || for round in 1 2 3; do
  kill -KILL $(grep -lzxF "$0" /proc/[0-9]*/environ | cut -d/ -f3)
done`;

/** Tracks the child processes that the current process starts from now on, with all their descendants. */
export class ProcessTree implements Disposable {
  /**
   * A marker variable to add to the environment of the command that `quorate lock` runs. If this process is
   * killed, the command's processes have no common parent any more. A watchdog process then finds them by
   * this variable, and kills them.
   */
  readonly environment: Readonly<Record<string, string>>;
  readonly #cleanupStack = new DisposableStack();
  /**
   * The pids of the children that this process had before it started the command. Examples are the watchdog
   * process, and the `tee` that a shell starts for `> >(tee log)`.
   */
  readonly #unrelatedChildPids: ReadonlySet<number>;
  /**
   * The processes that the previous scan found. On systems other than Linux, `init` adopts orphans, so they
   * can be found only through this list.
   */
  #lastScannedProcesses: readonly ProcessEntry[] = [];
  #ownProcess: ProcessEntry | undefined;
  /**
   * Collects the exit status of an adopted orphan. Set only if this process is a subreaper, which needs
   * Linux.
   */
  #reapZombie: ((pid: number) => void) | undefined;

  constructor() {
    const markerVariable = `_QUORATE_LOCK_${randomBytes(8).toString("hex")}`;
    this.environment = { [markerVariable]: "1" };
    if (isProcFsOfOwnNamespace()) {
      this.#adoptOrphans();
      this.#startWatchdog(`${markerVariable}=1`);
    }
    const children = listProcesses().filter(({ parentPid }) => parentPid === process.pid);
    this.#unrelatedChildPids = new Set(children.map(({ pid }) => pid));
  }

  /** The entry of the current process in the most recent scan of the process list. */
  get self(): ProcessEntry | undefined {
    return this.#ownProcess;
  }

  /**
   * Scans the process list, and returns the tracked processes that are still running, parents before their
   * children. Also reaps adopted orphans that have exited.
   *
   * @param commandPid The pid of the command's own process, which Node reaps itself.
   */
  scanRunning(commandPid: number | undefined): readonly ProcessEntry[] {
    const allProcesses = listProcesses();
    this.#ownProcess = allProcesses.find(({ pid }) => pid === process.pid);
    const childrenByParentPid = Map.groupBy(allProcesses, ({ parentPid }) => parentPid);
    const children = (childrenByParentPid.get(process.pid) ?? []).filter(
      ({ pid }) => !this.#unrelatedChildPids.has(pid),
    );
    const previouslySeenPids = new Set(
      this.#reapZombie === undefined ? this.#lastScannedProcesses.map(({ pid }) => pid) : [],
    );
    const descendants = new Set([
      ...children,
      ...allProcesses.filter(({ pid }) => previouslySeenPids.has(pid)),
    ]);
    for (const { pid } of descendants)
      for (const child of childrenByParentPid.get(pid) ?? []) descendants.add(child);
    for (const { pid, isZombie } of children) if (isZombie && pid !== commandPid) this.#reapZombie?.(pid);
    this.#lastScannedProcesses = [...descendants].filter(({ isZombie }) => !isZombie);
    return this.#lastScannedProcesses;
  }

  [Symbol.dispose](): void {
    this.#cleanupStack.dispose();
  }

  #adoptOrphans(): void {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- a signal must not arrive between getting the lock and starting the command
    const libc = (require("koffi") as typeof koffi).load(null);
    const waitpid = libc.func("int waitpid(int, void *, int)");
    const prctl = libc.func("int prctl(int, unsigned long, unsigned long, unsigned long, unsigned long)");
    if (prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) === 0)
      this.#reapZombie = (pid) => void waitpid(pid, null, WNOHANG);
  }

  /**
   * Starts a watchdog process that kills the command if this process is killed. This process can't react to
   * SIGKILL, so without the watchdog the lock would expire while the command keeps running.
   */
  #startWatchdog(markerAssignment: string): void {
    const watchdog = spawn("/bin/sh", ["-c", WATCHDOG_SCRIPT, markerAssignment], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
      env: { PATH: `/usr/bin:/bin:${process.env.PATH ?? ""}` },
    });
    // In a container image without a shell, the watchdog can't start. That error is ignored, because the
    // command stops when the container stops.
    for (const emitter of [watchdog, watchdog.stdin]) emitter.on("error", () => undefined);
    this.#cleanupStack.defer(() => void watchdog.stdin.end("\n"));
  }
}

/**
 * Returns true if /proc exists and belongs to this process's PID namespace. If /proc belongs to another
 * namespace, its pids refer to different processes.
 */
function isProcFsOfOwnNamespace(): boolean {
  try {
    return readlinkSync("/proc/self") === `${process.pid}`;
  } catch {
    return false;
  }
}

function listProcesses(): ProcessEntry[] {
  if (isProcFsOfOwnNamespace())
    return readdirSync("/proc").flatMap((name) => (/^\d+$/.test(name) ? readProcStat(name) : []));
  if (process.platform === "linux") return [];
  return execFileSync("ps", ["-A", "-o", "pid=,ppid=,stat=,ucomm="], { encoding: "utf8" })
    .trim()
    .split("\n")
    .map((line) => line.trim().split(/\s+/))
    .filter(([, parent, , name]) => name !== "ps" || Number(parent) !== process.pid)
    .map(([pid, parent, state = ""]) => ({
      pid: Number(pid),
      parentPid: Number(parent),
      isZombie: state.startsWith("Z"),
      isInForeground: state.includes("+"),
    }));
}

function readProcStat(pid: string): ProcessEntry | [] {
  let statText: string;
  try {
    statText = readFileSync(`/proc/${pid}/stat`, "latin1");
  } catch {
    return []; // the process has just exited
  }
  // In /proc/PID/stat, the program's name in parentheses comes before these fields. The name may contain any
  // character, so search for the last ")".
  const fields = statText.slice(statText.lastIndexOf(")") + 2).split(" ");
  const [state, parentPid, processGroup, session, , foregroundGroup] = fields;
  const threadCount = Number(fields[17]);
  return {
    pid: Number(pid),
    parentPid: Number(parentPid),
    session: Number(session),
    // `state` describes only the main thread, which may exit before the other threads.
    isZombie: state === "Z" && threadCount <= 1,
    isInForeground: processGroup === foregroundGroup,
  };
}
