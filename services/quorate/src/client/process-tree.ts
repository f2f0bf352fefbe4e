/**
 * Finds every process that a command has started, so that all of them can be stopped.
 *
 * A separate process group would be simpler. But Node creates one only together with a new session, which has
 * no terminal: password prompts and Ctrl-Z would fail. And `timeout`, `sudo` and shells with job control
 * leave such a group. So the command stays in this process's group, and its processes are found through their
 * parents. On Linux this process is a subreaper: it adopts their orphans, so that none is missed.
 */
import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import type * as koffi from "koffi";

export interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  /** The session id. `undefined` where the system doesn't report it. */
  readonly session?: number;
  readonly isZombie: boolean;
  /** Whether the process is in its terminal's foreground group, and so receives Ctrl-C. */
  readonly isInForeground: boolean;
}

const PR_SET_CHILD_SUBREAPER = 36;
const WNOHANG = 1;

/**
 * A shell script that waits for a line. If its input ends first, it kills the processes that have the
 * environment variable `$0`, and those that they start meanwhile.
 */
const WATCHDOG_SCRIPT = `read -r line || for round in 1 2 3; do
  kill -KILL $(grep -lzxF "$0" /proc/[0-9]*/environ | cut -d/ -f3)
done`;

/** The processes that this one starts from now on, with all their descendants. */
export class ProcessTree implements Disposable {
  /**
   * Variables to add to the command's environment. The watchdog finds the command's processes by them,
   * because they have no common parent once this process is killed.
   */
  readonly environment: Readonly<Record<string, string>>;
  readonly #cleanUp = new DisposableStack();
  /** Children that aren't the command's: the watchdog, and the `tee` of a shell's `> >(tee log)`. */
  readonly #unrelatedChildren: ReadonlySet<number>;
  /** The last result of `running`. It is needed on systems other than Linux, where `init` adopts orphans. */
  #lastScan: readonly ProcessEntry[] = [];
  #self: ProcessEntry | undefined;
  #reap: ((pid: number) => void) | undefined;

  constructor() {
    const markerVariable = `_QUORATE_LOCK_${randomBytes(8).toString("hex")}`;
    this.environment = { [markerVariable]: "1" };
    if (hasOwnProc()) {
      this.#adoptOrphans();
      this.#startWatchdog(`${markerVariable}=1`);
    }
    const children = listProcesses().filter(({ parent }) => parent === process.pid);
    this.#unrelatedChildren = new Set(children.map(({ pid }) => pid));
  }

  /** This process, as of the last call of `running`. */
  get self(): ProcessEntry | undefined {
    return this.#self;
  }

  /**
   * Returns the processes that are still running, parents before their children, and reaps the orphans that
   * have exited.
   *
   * @param command The pid of the child that Node reaps itself.
   */
  running(command: number | undefined): readonly ProcessEntry[] {
    const all = listProcesses();
    this.#self = all.find(({ pid }) => pid === process.pid);
    const childrenOf = Map.groupBy(all, ({ parent }) => parent);
    const children = (childrenOf.get(process.pid) ?? []).filter(
      ({ pid }) => !this.#unrelatedChildren.has(pid),
    );
    const remembered = new Set(this.#reap === undefined ? this.#lastScan.map(({ pid }) => pid) : []);
    const descendants = new Set([...children, ...all.filter(({ pid }) => remembered.has(pid))]);
    for (const { pid } of descendants) for (const child of childrenOf.get(pid) ?? []) descendants.add(child);
    for (const { pid, isZombie } of children) if (isZombie && pid !== command) this.#reap?.(pid);
    this.#lastScan = [...descendants].filter(({ isZombie }) => !isZombie);
    return this.#lastScan;
  }

  [Symbol.dispose](): void {
    this.#cleanUp.dispose();
  }

  #adoptOrphans(): void {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- a signal must not arrive between getting the lock and starting the command
    const libc = (require("koffi") as typeof koffi).load(null);
    const waitpid = libc.func("int waitpid(int, void *, int)");
    const prctl = libc.func("int prctl(int, unsigned long, unsigned long, unsigned long, unsigned long)");
    if (prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) === 0)
      this.#reap = (pid) => void waitpid(pid, null, WNOHANG);
  }

  /**
   * Starts a watchdog that kills the command if this process is killed. This process can't react to SIGKILL,
   * and its lock would expire while the command keeps running.
   */
  #startWatchdog(variable: string): void {
    const watchdog = spawn("/bin/sh", ["-c", WATCHDOG_SCRIPT, variable], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
      env: { PATH: `/usr/bin:/bin:${process.env.PATH ?? ""}` },
    });
    // An image without a shell has no watchdog. There, the command stops when the container does.
    for (const source of [watchdog, watchdog.stdin]) source.on("error", () => undefined);
    this.#cleanUp.defer(() => void watchdog.stdin.end("\n"));
  }
}

/**
 * Returns true if /proc exists and belongs to this PID namespace. In that of another namespace, the pids mean
 * other processes.
 */
function hasOwnProc(): boolean {
  try {
    return readlinkSync("/proc/self") === `${process.pid}`;
  } catch {
    return false;
  }
}

function listProcesses(): ProcessEntry[] {
  if (hasOwnProc())
    return readdirSync("/proc").flatMap((name) => (/^\d+$/.test(name) ? readProcStat(name) : []));
  if (process.platform === "linux") return [];
  return execFileSync("ps", ["-A", "-o", "pid=,ppid=,stat=,ucomm="], { encoding: "utf8" })
    .trim()
    .split("\n")
    .map((line) => line.trim().split(/\s+/))
    .filter(([, parent, , name]) => name !== "ps" || Number(parent) !== process.pid)
    .map(([pid, parent, state = ""]) => ({
      pid: Number(pid),
      parent: Number(parent),
      isZombie: state.startsWith("Z"),
      isInForeground: state.includes("+"),
    }));
}

function readProcStat(pid: string): ProcessEntry | [] {
  let stat: string;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  } catch {
    return []; // the process has just exited
  }
  // The program's name comes before these fields, and may hold any character.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const [state, parent, group, session, , foregroundGroup] = fields;
  const threads = Number(fields[17]);
  return {
    pid: Number(pid),
    parent: Number(parent),
    session: Number(session),
    // The state is that of the first thread, which may end before the others.
    isZombie: state === "Z" && threads <= 1,
    isInForeground: group === foregroundGroup,
  };
}
