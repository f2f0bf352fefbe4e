import { EtcdMembers } from "../../harness/etcd-members";
import { MemberCluster, type MemberPlan } from "../../harness/member-cluster";
import { processTree } from "../../harness/process-tree";
import { serviceMain } from "../../harness/repository";

export interface StoreOptions {
  readonly name: string;
  /** The directory of a built checkout of Quorate. `undefined`: the store is etcd. */
  readonly checkout: string | undefined;
  readonly members: number;
  /** Only Quorate has one. */
  readonly memoryLimit: string | undefined;
}

const FLAGS = ["--quota-backend-bytes", `${8 * 1024 ** 3}`, "--log-level", "error"];

/** A cluster of Quorate or etcd on the loopback interface, without TLS. */
export class Store implements AsyncDisposable {
  readonly name: string;
  readonly checkout: string | undefined;
  /** The revision of the last transaction of the fill. */
  filledRevision = 0;
  /** Whether a fifth of the objects have been replaced since the fill. */
  isChurned = false;
  readonly #cluster: MemberCluster;
  readonly #etcd: EtcdMembers | undefined;
  #isDisposed = false;

  private constructor({ name, checkout }: StoreOptions, cluster: MemberCluster) {
    this.name = name;
    this.checkout = checkout;
    this.#cluster = cluster;
    this.#etcd = checkout === undefined ? new EtcdMembers(cluster) : undefined;
  }

  /** Chooses ports and directories, and starts nothing. */
  static async plan(options: StoreOptions): Promise<Store> {
    const { checkout, members, memoryLimit } = options;
    const limit = checkout === undefined || memoryLimit === undefined ? [] : ["--memory-limit", memoryLimit];
    const program = serviceMain("quorate", checkout);
    return new Store(options, await MemberCluster.plan({ members, program, flags: [...FLAGS, ...limit] }));
  }

  get isEtcd(): boolean {
    return this.#etcd !== undefined;
  }

  get clusterName(): string {
    return this.#cluster.name;
  }

  get members(): readonly MemberPlan[] {
    return this.#cluster.plans;
  }

  /** Returns the processes of all members, with their brokers. */
  pids(): readonly number[] {
    return this.members.flatMap(({ name }) => processTree((this.#etcd ?? this.#cluster).pidOf(name)!));
  }

  /** Resolves when the members have a leader. */
  async start(): Promise<void> {
    for (const { name } of this.members) (this.#etcd ?? this.#cluster).start(name);
    await this.#cluster.leader();
  }

  /**
   * Kills all members and starts them again. In a graceful shutdown the leader would wait seconds for a
   * successor. The kernel keeps their files in its page cache.
   */
  async restart(): Promise<void> {
    await Promise.all(
      this.members.map(({ name }) => this.#etcd?.end(name, "SIGKILL") ?? this.#cluster.kill(name)),
    );
    if (!this.#isDisposed) await this.start();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    await this.#etcd?.[Symbol.asyncDispose]();
    await this.#cluster[Symbol.asyncDispose]();
  }
}
