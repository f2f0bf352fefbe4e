import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { eventually } from "../../harness/eventually";
import { repositoryRoot } from "../../harness/repository";

const V1 = {
  mount: "/sys/fs/cgroup/memory",
  ownPath: /^\d+:memory:(.*)$/m,
  limit: "memory.limit_in_bytes",
  swap: "memory.swappiness",
  events: "memory.oom_control",
  threads: "tasks",
};
const V2 = {
  mount: "/sys/fs/cgroup",
  ownPath: /^0::(.*)$/m,
  limit: "memory.max",
  swap: "memory.swap.max",
  events: "memory.events",
  threads: "cgroup.threads",
};

/** A control group with a memory limit and no swap, in cgroup v1 or v2. It needs root. */
export class ControlGroup implements AsyncDisposable {
  readonly #version: typeof V1;
  readonly #path: string;

  constructor(limitMib: number) {
    const script = join(repositoryRoot, "tests/harness/cgroup-parents.sh");
    const parents = execFileSync(script, ["memory"], { encoding: "utf8", stdio: "pipe" });
    const [, hierarchy, parent] = /^(memory|unified) (.*)$/m.exec(parents)!;
    this.#version = hierarchy === "unified" ? V2 : V1;
    this.#path = join(parent!, `quorate-${process.pid}`);
    mkdirSync(this.#path);
    writeFileSync(join(this.#path, this.#version.limit), `${limitMib}M`);
    // A kernel that was built without swap has no such file.
    const swap = join(this.#path, this.#version.swap);
    if (existsSync(swap)) writeFileSync(swap, "0");
  }

  /** The processes that the kernel has killed for want of memory. */
  get kills(): number {
    return Number(/oom_kill (\d+)/.exec(readFileSync(join(this.#path, this.#version.events), "utf8"))![1]);
  }

  /** The processes that `start` spawns belong to the group from their first instruction on. */
  spawnInside(start: () => void): void {
    const { mount, ownPath } = this.#version;
    const own = join(mount, ownPath.exec(readFileSync("/proc/self/cgroup", "utf8"))![1]!);
    // systemd removes a scope as soon as it is empty. Another process keeps it until this one is back.
    const placeholder = spawn("cat");
    try {
      writeFileSync(join(this.#path, "cgroup.procs"), `${process.pid}`);
      start();
    } finally {
      writeFileSync(join(own, "cgroup.procs"), `${process.pid}`);
      placeholder.kill();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const isEmpty = () => readFileSync(join(this.#path, this.#version.threads), "utf8") === "";
    await eventually("the processes of the group to end", { withinMs: 30_000 }, isEmpty);
    rmdirSync(this.#path);
  }
}
