import { spawn, type ChildProcess } from "node:child_process";

import { killAndWait } from "./child-process";
import { etcdProgram } from "./etcd-server";
import type { MemberCluster } from "./member-cluster";

/** Runs etcd with the command lines of a cluster's members. */
export class EtcdMembers implements AsyncDisposable {
  readonly #running = new Map<string, ChildProcess>();

  /** @param flags For etcd only. */
  constructor(
    private readonly members: MemberCluster,
    private readonly flags: readonly string[] = [],
  ) {}

  /** @param dataDir Default: the member's own. */
  start(name: string, dataDir = this.members.planOf(name).dataDir): void {
    const { flags } = this.members.planOf(name);
    const own = flags.filter((flag, at) => !`${flag} ${flags[at - 1]}`.includes("--listen-nats-url"));
    const child = spawn(etcdProgram() ?? "etcd", [...own, ...this.flags, "--data-dir", dataDir], {
      stdio: "ignore",
    });
    this.#running.set(name, child);
  }

  async end(name: string, signal: NodeJS.Signals): Promise<void> {
    await killAndWait(this.#running.get(name)!, signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.values()].map((child) => killAndWait(child)));
  }
}
