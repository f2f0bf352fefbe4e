import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { leaderOf, waitForAppliedIndex } from "../../harness/member-states";
import type { AddressedCluster, ClusterProcess } from "../../harness/quorate-cluster";
import { untilWritable } from "../../harness/until-writable";
import type { ClusterContainer } from "./cluster-container";
import { isToBeKept } from "./docker-objects";
import type { ClusterNetworks } from "./cluster-networks";
import { letThrough } from "./packet-filter";

/** A container and its services. A stacked member runs several services in one container. */
export interface Part {
  readonly container: ClusterContainer;
  readonly processes: readonly Omit<ClusterProcess, "command">[];
}

const WHOLE_WITHIN_MS = 60_000;
/** Milliseconds after which a call without a response goes to another gateway. */
const ORDER_MS = 5000;

/** A cluster in containers, as clients and tests see it. */
export class ContainerCluster implements AddressedCluster, AsyncDisposable {
  #parts: Part[] = [];

  constructor(
    readonly name: string,
    readonly networks: ClusterNetworks,
    /** The endpoints for clients inside the private network. */
    readonly inside: { readonly gateways: readonly string[]; readonly brokerUrls: readonly string[] },
  ) {}

  get containers(): readonly ClusterContainer[] {
    return this.#parts.map(({ container }) => container);
  }

  get processes(): readonly ClusterProcess[] {
    return this.#parts.flatMap(({ container: { command }, processes }) =>
      processes.map((process) => ({ ...process, command })),
    );
  }

  get members(): readonly string[] {
    return this.namesOf("raft-node");
  }

  get brokerUrl(): string {
    return this.processes.flatMap(({ url = [] }) => url).join(",");
  }

  namesOf(service: ClusterProcess["service"]): readonly string[] {
    return this.processes.filter((process) => process.service === service).map(({ name }) => name);
  }

  process(name: string): ClusterProcess {
    const found = this.processes.find((process) => process.name === name);
    if (found === undefined) throw new Error(`The cluster has no process ${name}`);
    return found;
  }

  address(gateway = this.namesOf("kv-gateway")[0]!): string {
    return new URL(this.process(gateway).clientUrl ?? "").host;
  }

  container(name: string): ClusterContainer {
    return this.containers.find((container) => container.name === name)!;
  }

  leader(): Promise<string> {
    return leaderOf(this, WHOLE_WITHIN_MS);
  }

  /** The newest term that the leader knows. */
  async term(): Promise<number> {
    return (await waitForAppliedIndex(this, await this.leader(), 0, WHOLE_WITHIN_MS)).term;
  }

  /** Creates the containers of the cluster, all at once. */
  async add(...parts: readonly Part[]): Promise<void> {
    this.#parts.push(...parts);
    await Promise.all(parts.map(({ container }) => container.create()));
  }

  /** Adds details about the services in a container. */
  describe(name: string, facts: Partial<ClusterProcess>): void {
    this.#parts = this.#parts.map(({ container, processes }) => ({
      container,
      processes: processes.map((one) => (one.name === name ? { ...one, ...facts } : one)),
    }));
  }

  /** Removes a container, and its data unless they are to be kept. */
  async drop(name: string, { keepsVolume = false } = {}): Promise<void> {
    const container = this.container(name);
    this.#parts = this.#parts.filter((part) => part.container !== container);
    await container.remove();
    if (!keepsVolume) await container.wipe();
  }

  /**
   * Ends all faults of containers and networks.
   *
   * @returns The number of dropped packets.
   */
  async heal(names: readonly string[] = this.containers.map(({ name }) => name)): Promise<number> {
    const dropped = await Promise.all(
      names.map(async (name) => {
        const container = this.container(name);
        await container.resume();
        await container.start();
        await container.rejoin();
        return letThrough(container);
      }),
    );
    return dropped.reduce((sum, packets) => sum + packets, 0);
  }

  /**
   * Waits until every gateway acknowledges a write and every member has applied the leader's entries.
   *
   * @throws {NotInTimeError}
   */
  async untilWhole(withinMs = WHOLE_WITHIN_MS): Promise<void> {
    await Promise.all(this.namesOf("kv-gateway").map((name) => untilWritable(this.address(name), withinMs)));
    const { appliedIndex } = await waitForAppliedIndex(this, await this.leader(), 0, withinMs);
    await Promise.all(this.members.map((name) => waitForAppliedIndex(this, name, appliedIndex, withinMs)));
  }

  /**
   * Waits until the cluster has one voter for each container of a member, and no other members.
   *
   * @param without An id that must be gone.
   * @returns The ids by name.
   */
  async untilAllVote(without?: string): Promise<Readonly<Record<string, string>>> {
    const names = this.members.toSorted().join();
    const ids = await this.administer(`${names} to vote`, async (client) => {
      const { members } = await client.memberList();
      const listed = members.map(({ name, ID, isLearner }) => ({
        name: name ?? "",
        id: hexOf(ID),
        isLearner,
      }));
      const listedNames = listed.map(({ name }) => name).sort();
      if (listedNames.join() !== names || listed.some(({ id, isLearner }) => isLearner || id === without))
        throw new Error(`the members are ${JSON.stringify(listed)}`);
      return Object.fromEntries(listed.map(({ name, id }) => [name, id]));
    });
    for (const [name, memberId] of Object.entries(ids)) this.describe(name, { memberId });
    return ids;
  }

  /** Changes the membership through any gateway, and repeats until the cluster accepts it. */
  async administer<T>(what: string, order: (client: EtcdClient) => Promise<T>): Promise<T> {
    const clients = this.namesOf("kv-gateway").map(
      (name) => new EtcdClient({ address: this.address(name), deadlineMs: ORDER_MS }),
    );
    let turn = 0;
    try {
      const done = await eventually(what, { withinMs: WHOLE_WITHIN_MS, everyMs: 100 }, async () => ({
        response: await order(clients[(turn += 1) % clients.length]!),
      }));
      return done.response;
    } finally {
      for (const client of clients) client.close();
    }
  }

  /**
   * Removes the containers, so that they don't use the machine while other tests run. The rest goes at the
   * end of the test run.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    if (!isToBeKept()) await Promise.all(this.containers.map((container) => container.remove()));
  }
}

export function hexOf(id: { toString(): string } | number | null | undefined): string {
  return BigInt(String(id ?? 0)).toString(16);
}
