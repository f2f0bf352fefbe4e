/**
 * Finds every process that a command has started, so that all of them can be ended.
 *
 * A process group of the command's own would be simpler. But Node makes one only together with a new session, which has no terminal: prompts
 * for passwords and Ctrl-Z would fail. And `timeout`, `sudo` and shells with job control leave such a group. So the command stays in our
 * group, and its processes are found by their parents. On Linux this process adopts their orphans, so that none gets out of sight.
 */
import { execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import type * as koffi from "koffi";

export interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  /** `undefined` where the system doesn't tell. */
  readonly session?: number;
  readonly isZombie: boolean;
  /** Whether its terminal sends it Ctrl-C. */
  readonly isInForeground: boolean;
}

const PR_SET_CHILD_SUBREAPER = 36;
const WNOHANG = 1;

/** Waits for a line. If its input ends first, it kills the processes that have the variable `$0`, and those that they start meanwhile. */
const WATCHDOG = `read -r line || for round in 1 2 3; do
  kill -KILL $(grep -lzxF "$0" /proc/[0-9]*/environ | cut -d/ -f3)
done`;

/** The processes that this one starts from now on, with all their descendants. */
export class ProcessTree implements Disposable {
  /** The command needs these variables. The watchdog finds its processes by them, because they have no common parent once this one is killed. */
  readonly environment: Readonly<Record<string, string>>;
  readonly #cleanUp = new DisposableStack();
  /** Children that aren't the command's: the watchdog, and the `tee` of a shell's `> >(tee log)`. */
  readonly #foreign: ReadonlySet<number>;
  /** The last result of `running`. Other systems than Linux give orphans to `init`. */
  #known: readonly ProcessEntry[] = [];
  #own: ProcessEntry | undefined;
  #reap: ((pid: number) => void) | undefined;

  constructor() {
    const mark = `_QUORATE_LOCK_${randomBytes(8).toString("hex")}`;
    this.environment = { [mark]: "1" };
    if (hasOwnProc()) {
      this.#adoptOrphans();
      this.#startWatchdog(`${mark}=1`);
    }
    const children = listProcesses().filter(({ parent }) => parent === process.pid);
    this.#foreign = new Set(children.map(({ pid }) => pid));
  }

  /** This process, as of the last call of `running`. */
  get own(): ProcessEntry | undefined {
    return this.#own;
  }

  /**
   * Returns the processes that haven't ended, parents before their children, and reaps the orphans that have.
   *
   * @param command The child that Node reaps itself.
   */
  running(command: number | undefined): readonly ProcessEntry[] {
    const all = listProcesses();
    this.#own = all.find(({ pid }) => pid === process.pid);
    const childrenOf = Map.groupBy(all, ({ parent }) => parent);
    const children = (childrenOf.get(process.pid) ?? []).filter(({ pid }) => !this.#foreign.has(pid));
    const remembered = new Set(this.#reap === undefined ? this.#known.map(({ pid }) => pid) : []);
    const found = new Set([...children, ...all.filter(({ pid }) => remembered.has(pid))]);
    for (const { pid } of found) for (const child of childrenOf.get(pid) ?? []) found.add(child);
    for (const { pid, isZombie } of children) if (isZombie && pid !== command) this.#reap?.(pid);
    this.#known = [...found].filter(({ isZombie }) => !isZombie);
    return this.#known;
  }

  [Symbol.dispose](): void {
    this.#cleanUp.dispose();
  }

  #adoptOrphans(): void {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- a signal must not arrive between getting the lock and starting the command
    const c = (require("koffi") as typeof koffi).load(null);
    const waitpid = c.func("int waitpid(int, void *, int)");
    const prctl = c.func("int prctl(int, unsigned long, unsigned long, unsigned long, unsigned long)");
    if (prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) === 0)
      this.#reap = (pid) => void waitpid(pid, null, WNOHANG);
  }

  /** This process can't act on SIGKILL, and its lock would expire while the command runs on. */
  #startWatchdog(variable: string): void {
    const watchdog = spawn("/bin/sh", ["-c", WATCHDOG, variable], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
      env: { PATH: `/usr/bin:/bin:${process.env.PATH ?? ""}` },
    });
    // An image without a shell has no watchdog. There the end of the container ends the command.
    for (const source of [watchdog, watchdog.stdin]) source.on("error", () => undefined);
    this.#cleanUp.defer(() => void watchdog.stdin.end("\n"));
  }
}

/** False also if /proc belongs to another PID namespace, whose numbers mean other processes. */
function hasOwnProc(): boolean {
  try {
    return readlinkSync("/proc/self") === `${process.pid}`;
  } catch {
    return false;
  }
}

function listProcesses(): ProcessEntry[] {
  if (hasOwnProc()) return readdirSync("/proc").flatMap((name) => (/^\d+$/.test(name) ? entryOf(name) : []));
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

function entryOf(pid: string): ProcessEntry | [] {
  let stat: string;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  } catch {
    return []; // it has just ended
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
