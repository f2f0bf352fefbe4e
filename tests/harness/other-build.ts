import { spawn, type ChildProcess } from "node:child_process";
import { join } from "node:path";

import { CapturedOutput, killAndWait, run, type ProcessResult } from "./child-process";
import type { QuorateCluster } from "./quorate-cluster";

/**
 * Runs processes of a cluster with another version than the cluster's own. Each one replaces a killed process
 * and uses its options and data. The cluster's supervisor doesn't know them. `cluster.tell("start", …)`
 * starts the original version again.
 */
export class OtherBuild implements AsyncDisposable {
  readonly #children = new Map<string, { readonly child: ChildProcess; readonly output: CapturedOutput }>();

  /**
   * @param root A workspace with compiled services.
   * @param flagsOf Returns further flags of a process.
   */
  constructor(
    private readonly root: string,
    private readonly cluster: QuorateCluster,
    private readonly flagsOf: (name: string) => readonly string[] = () => [],
  ) {}

  start(name: string): void {
    const [program = "", ...args] = this.#command(name);
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
    this.#children.set(name, { child, output: new CapturedOutput(child) });
  }

  /** Runs a process until it ends by itself. */
  run(name: string): Promise<ProcessResult> {
    const [program = "", ...args] = this.#command(name);
    return run(program, args, { timeoutMs: 20_000 });
  }

  /**
   * Ends a process that this object has started.
   *
   * @returns Its output.
   */
  async end(name: string, signal: "SIGKILL" | "SIGTERM"): Promise<string> {
    const running = this.#children.get(name);
    if (running === undefined) throw new Error(`${name} does not run from ${this.root}`);
    await killAndWait(running.child, signal);
    this.#children.delete(name);
    return running.output.stdout + running.output.stderr;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const name of [...this.#children.keys()]) await this.end(name, "SIGKILL");
  }

  #command(name: string): string[] {
    const { service, command } = this.cluster.process(name);
    const main = join("services", service, "dist", "main.js");
    return [...command, ...this.flagsOf(name)].map((arg) =>
      arg.endsWith(main) ? join(this.root, main) : arg,
    );
  }
}
