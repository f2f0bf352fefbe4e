import { dirname, join } from "node:path";
import { SupervisedProcess } from "@quorate/programs";
import { parseClusterName } from "@quorate/protocol";
import { brokerAccess } from "@quorate/transport-nats";
import { brokerUserOptions } from "@quorate/wire";

import { EtcdClient, etcdMethods } from "../../../harness/etcd-client";
import { eventually } from "../../../harness/eventually";
import { HttpCaller } from "../../../harness/http-caller";
import { MemberCluster, SMALL_BALLAST } from "../../../harness/member-cluster";
import { NatsCaller } from "../../../harness/nats-caller";
import type { AddressedCluster, ClusterProcess } from "../../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../../harness/repository";

const RESTART_AFTER_MS = 1000;
const RESPONSE_TIMEOUT_MS = 3000;
/** The timeout for a hash. A member hashes its whole history in the pauses of its other work. */
const HASH_MS = 15_000;
/** The flags for healing. A run heals the same member far more often than the default limit allows. */
const HEALING_FLAGS = ["--auto-heal", "--auto-heal-limit", "100"];

/**
 * A cluster of `quorate member --auto-heal`. A process that ends is started again with the same command, as
 * by Kubernetes. Nothing else helps it.
 */
export class SupervisedMembers implements AddressedCluster, AsyncDisposable {
  /** The exits that the test did not cause. */
  readonly unrequestedExits: { readonly name: string; readonly code: number | null }[] = [];
  readonly #processes = new Map<string, SupervisedProcess>();
  /** The members' ids in hexadecimal, as they were when the cluster was last healthy. */
  #ids: ReadonlyMap<string, string> = new Map();
  #clusterId: string | undefined;

  private constructor(private readonly plan: MemberCluster) {}

  static async start(members: number, flags: readonly string[]): Promise<SupervisedMembers> {
    return SupervisedMembers.supervise(
      await MemberCluster.plan({ members, flags: [...HEALING_FLAGS, ...flags] }),
    );
  }

  /**
   * Starts and supervises the initial members of any plan.
   *
   * @param wrapCommand Returns the command that runs a member's command on its host.
   */
  static supervise(
    plan: MemberCluster,
    wrapCommand = (_name: string, command: string[]) => command,
  ): SupervisedMembers {
    const cluster = new SupervisedMembers(plan);
    for (const name of cluster.members) {
      const supervised = new SupervisedProcess({
        launch: () => ({
          command: wrapCommand(name, cluster.#commandOf(name)),
          env: process.env,
          output: join(cluster.dataDir, `${name}.log`),
        }),
        exited: ({ code }) => {
          cluster.unrequestedExits.push({ name, code });
          return RESTART_AFTER_MS;
        },
      });
      cluster.#processes.set(name, supervised);
      supervised.start();
    }
    return cluster;
  }

  get name(): string {
    return this.plan.name;
  }

  get members(): readonly string[] {
    return this.plan.initialMembers;
  }

  /** The directory with all data directories and logs. */
  get dataDir(): string {
    return dirname(this.memberDir(this.members[0]!));
  }

  get brokerUrl(): string {
    return this.plan.plans.map(({ natsUrl }) => natsUrl).join();
  }

  /** Each member is listed as the gateway that clients see. */
  get processes(): readonly ClusterProcess[] {
    return this.members.map((name) => this.process(name));
  }

  process(name: string): ClusterProcess {
    return {
      service: "kv-gateway",
      name,
      command: this.#commandOf(name),
      memberId: this.#ids.get(name) ?? "0",
    };
  }

  address(name = this.members[0]!): string {
    return this.plan.planOf(name).address;
  }

  memberDir(name: string): string {
    return this.plan.planOf(name).dataDir;
  }

  supervisorOf(name: string): SupervisedProcess {
    return this.#processes.get(name)!;
  }

  async connectAsAdmin(name: string): Promise<NatsCaller> {
    const { natsUrl, dataDir } = this.plan.planOf(name);
    const brokerCredentials = join(dataDir, "broker", "admin.nkey");
    const { authenticator, login } = brokerAccess({ natsUrl: [natsUrl], brokerCredentials });
    const { inboxPrefix } = brokerUserOptions(parseClusterName(this.name), { roles: ["admin"], user: login });
    return await NatsCaller.logIn(natsUrl, { authenticator: authenticator!, inboxPrefix });
  }

  /**
   * Waits until every member is ready, is a voter of the original cluster, and has the same hash as the
   * others.
   *
   * @throws {NotInTimeError}
   */
  async untilHealthy(withinMs: number): Promise<void> {
    await eventually("the full number of sound voters", { withinMs, everyMs: 500 }, async () => {
      for (const name of this.members) {
        const { status, text } = await new HttpCaller(this.address(name)).get("/readyz");
        if (status !== 200) throw new Error(`${name} is not ready: ${text.match(/^\[-\].*/gm)?.join("; ")}`);
      }
      const { members, header } = await this.withClient(this.members[0]!, (client) => client.memberList());
      const listed = members.map(({ name, isLearner }) => `${name}${isLearner ? " (learner)" : ""}`).sort();
      if (listed.join() !== this.members.join()) throw new Error(`the members are ${listed.join()}`);
      this.#clusterId ??= String(header?.clusterId);
      await this.#compareHashes();
      this.#ids = new Map(members.map(({ name, ID }) => [name ?? "", BigInt(String(ID)).toString(16)]));
      return true;
    });
  }

  async withClient<Result>(name: string, call: (client: EtcdClient) => Promise<Result>): Promise<Result> {
    const client = new EtcdClient({ address: this.address(name), deadlineMs: RESPONSE_TIMEOUT_MS });
    try {
      return await call(client);
    } finally {
      client.close();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#processes.values()].map((supervised) => supervised.kill()));
    await this.plan[Symbol.asyncDispose]();
  }

  /** A hash reads all of a member's state, so it also finds corruption that nothing else has touched yet. */
  async #compareHashes(): Promise<void> {
    const revision = Number(
      (await this.withClient(this.members[0]!, (client) => client.status())).header?.revision,
    );
    const hashes = new Set<number>();
    for (const name of this.members) {
      const { header, hash } = await this.withClient(name, (client) =>
        client.call(etcdMethods.hashKv, { revision }, HASH_MS),
      );
      if (String(header?.clusterId) !== this.#clusterId) throw new Error(`${name} is in another cluster`);
      hashes.add(hash);
    }
    if (hashes.size > 1) throw new Error(`the hashes of revision ${revision} differ`);
  }

  #commandOf(name: string): string[] {
    return [
      nodeExecutable,
      serviceMain("quorate"),
      "member",
      ...SMALL_BALLAST,
      ...this.plan.planOf(name).flags,
    ];
  }
}
