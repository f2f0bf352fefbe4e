import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { eventually } from "../../harness/eventually";

/**
 * A control group with a memory limit, below that of this process. It needs root, and version 1 of control
 * groups.
 */
export class ControlGroup implements AsyncDisposable {
  readonly #path: string;

  constructor(limitMib: number) {
    const own = /^\d+:memory:(.*)$/m.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
    if (own === undefined || process.getuid?.() !== 0) throw new Error("This test needs root and cgroup v1.");
    this.#path = join("/sys/fs/cgroup/memory", own, `quorate-${process.pid}`);
    mkdirSync(this.#path);
    writeFileSync(join(this.#path, "memory.limit_in_bytes"), `${limitMib}M`);
    writeFileSync(join(this.#path, "memory.swappiness"), "0");
  }

  /** The processes that the kernel has killed for want of memory. */
  get kills(): number {
    return Number(/oom_kill (\d+)/.exec(readFileSync(join(this.#path, "memory.oom_control"), "utf8"))![1]);
  }

  /** The processes that `start` spawns belong to the group from their first instruction on. */
  spawnInside(start: () => void): void {
    writeFileSync(join(this.#path, "cgroup.procs"), `${process.pid}`);
    try {
      start();
    } finally {
      writeFileSync(join(this.#path, "../cgroup.procs"), `${process.pid}`);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const isEmpty = () => readFileSync(join(this.#path, "tasks"), "utf8") === "";
    await eventually("the processes of the group to end", { withinMs: 30_000 }, isEmpty);
    rmdirSync(this.#path);
  }
}
