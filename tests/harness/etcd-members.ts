import { spawn, type ChildProcess } from "node:child_process";

import { killAndWait, run } from "./child-process";
import { etcdProgram } from "./etcd-server";
import type { MemberCluster } from "./member-cluster";

/** Runs etcd with the command lines of a cluster's members. */
export class EtcdMembers implements AsyncDisposable {
  readonly #running = new Map<string, ChildProcess>();

  /** @param flags Further flags, which only etcd gets. */
  constructor(
    private readonly members: MemberCluster,
    private readonly flags: readonly string[] = [],
  ) {}

  /**
   * Starts etcd as this member.
   *
   * @param dataDir Default: the member's own.
   */
  start(name: string, dataDir = this.members.planOf(name).dataDir): void {
    this.#running.set(
      name,
      spawn(etcdProgram() ?? "etcd", this.#flagsOf(name, dataDir), { stdio: "ignore" }),
    );
  }

  /**
   * Runs an etcd that is expected to refuse to start.
   *
   * @returns Its exit code, and then its log.
   */
  async runToEnd(name: string): Promise<string> {
    const flags = this.#flagsOf(name, this.members.planOf(name).dataDir);
    const { exitCode, stderr } = await run(etcdProgram() ?? "etcd", flags, { timeoutMs: 20_000 });
    return `${exitCode} ${stderr}`;
  }

  pidOf(name: string): number | undefined {
    return this.#running.get(name)?.pid;
  }

  async end(name: string, signal: NodeJS.Signals): Promise<void> {
    await killAndWait(this.#running.get(name)!, signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map((child) => killAndWait(child)));
  }

  #flagsOf(name: string, dataDir: string): string[] {
    const { flags } = this.members.planOf(name);
    const etcdFlags = flags.filter(
      (flag, index) => !`${flag} ${flags[index - 1]}`.includes("--listen-nats-url"),
    );
    return [...etcdFlags, ...this.flags, "--data-dir", dataDir];
  }
}
