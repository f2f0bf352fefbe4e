import { join } from "node:path";

import { run, type ProcessResult } from "./child-process";
import { MemberCluster, type MemberClusterOptions } from "./member-cluster";
import { certificatesDirectory, Operator, type OperatedCluster } from "./operator";
import { nodeExecutable, serviceMain } from "./repository";
import type { TemporaryDirectory } from "./temporary-directory";

export interface SecuredOptions extends Omit<MemberClusterOptions, "isEncrypted"> {
  /** The number of additional members that may join later. */
  readonly spare?: number;
}

/**
 * Members that demand certificates from clients and peers, and their operator. etcd takes the same command
 * lines.
 */
export class SecuredMembers implements OperatedCluster, AsyncDisposable {
  readonly operator: Operator;

  private constructor(
    readonly members: MemberCluster,
    private readonly certificates: TemporaryDirectory,
  ) {
    this.operator = new Operator(this, certificates.path);
  }

  /** The members are not started. */
  static async plan(options: SecuredOptions): Promise<SecuredMembers> {
    const certificates = await certificatesDirectory();
    const flags = ["--election-timeout=500", "--bcrypt-cost=4", ...(options.flags ?? [])];
    const members = await MemberCluster.plan(
      { ...options, flags, certificates: certificates.path },
      options.spare,
    );
    return new SecuredMembers(members, certificates);
  }

  /** Lets all members use a broker that runs already, instead of their own. */
  useBroker(url: string): void {
    // Such a member refuses restrictions for peers, because they would have no effect.
    const isDropped = (arg: string, index: number, all: readonly string[]): boolean =>
      /^--(listen-nats-url|peer-trusted-ca-file|peer-client-cert-auth)/.test(arg) ||
      all[index - 1] === "--listen-nats-url";
    for (const { name, flags, environment } of this.members.plans)
      this.members.replan(name, {
        environment,
        flags: [...flags.filter((...args) => !isDropped(...args)), `--nats-url=${url}`],
      });
  }

  /** Starts the initial members, turns users on, and writes a first key. */
  async bootstrap(): Promise<void> {
    this.members.startInitialMembers();
    await this.operator.enableUsers("m1");
    await this.operator.write("m1");
    await this.operator.untilConverged(this.members.initialMembers);
  }

  get names(): readonly string[] {
    return this.members.plans.map(({ name }) => name);
  }

  addressOf(name: string): string {
    return this.members.planOf(name).address;
  }

  logs(): ReadonlyMap<string, string> {
    return new Map(this.names.map((name) => [name, this.members.logOf(name)]));
  }

  /** Returns a path in the member's data directory. */
  pathOf(name: string, ...parts: readonly string[]): string {
    return join(this.members.planOf(name).dataDir, ...parts);
  }

  async kill(...names: readonly string[]): Promise<void> {
    await Promise.all(names.map((name) => this.members.kill(name)));
  }

  /** Waits until the member has logged this text since its last start. */
  async untilLogged(name: string, text: string): Promise<void> {
    await this.operator.until(`${name} to log "${text}"`, () => this.members.logOf(name).includes(text), 10);
  }

  /** Runs `quorate recover --yes` on the machine of a member. */
  recover(
    name: string,
    program = serviceMain("quorate"),
    ...flags: readonly string[]
  ): Promise<ProcessResult> {
    const args = ["recover", "--yes", "--data-dir", this.pathOf(name), ...this.operator.login, ...flags];
    return run(nodeExecutable, [program, ...args], { timeoutMs: 90_000 });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.operator[Symbol.dispose]();
    await this.members[Symbol.asyncDispose]();
    await this.certificates[Symbol.asyncDispose]();
  }
}
