import { everyKey, QuorateClient, QuorateError } from "@quorate/client";
import { isMajority } from "@quorate/quorum";
import type { ControlledMember, ProcessGroup } from "./controlled-member";
import { TestClusterError } from "./errors";
import { isReady, leasesOf, namesOf, statusOf } from "./member-requests";
import type { ServiceKind, TestServices } from "./test-cluster";
import { until } from "./until";

/** The maximum wait for a leader, or for members to serve again after a fault. */
const SERVING_TIMEOUT_MS = 60_000;
/** The timeout of each attempt of the write that tests readiness. */
const PROBE_TIMEOUT_MS = 1000;
/** A key that never exists. Deleting it needs a quorum, but creates no revision. */
const ABSENT_KEY = "quorate/testcontainers/ready";

type MemberState = "running" | "killed" | "paused" | "partitioned";

/**
 * The error message for a call that isn't allowed in a member's current state, by state. Each message names
 * the method that ends the state.
 */
const STATE_MESSAGES = {
  running: "runs without a failure",
  killed: "is killed: call startMember first",
  paused: "is paused: call unpause first",
  partitioned: "is cut off: call reconnect first",
} as const;

/** The members and the name of a started test cluster, and the function that ends it. */
export interface ClusterFields {
  readonly members: readonly ControlledMember[];
  /** The cluster's name. */
  readonly cluster: string;
  /** Stops the members and deletes their data. The client is closed already. */
  readonly end: () => Promise<void>;
}

/** Controls a test cluster and injects faults, whether its members are containers or local processes. */
export class ClusterControls implements TestServices {
  readonly #memberStates: Map<string, MemberState>;
  #stopPromise: Promise<void> | undefined;

  private constructor(
    private readonly fields: ClusterFields,
    private readonly client: QuorateClient,
  ) {
    this.#memberStates = new Map(fields.members.map(({ name }) => [name, "running"]));
  }

  /** Returns once the cluster takes writes over NATS. All members must be ready. */
  static async connect(fields: ClusterFields): Promise<ClusterControls> {
    const { members, cluster } = fields;
    const servers = members.map(({ natsUrl }) => natsUrl);
    const client = await QuorateClient.connect(
      { servers, cluster, name: "@quorate/testcontainers" },
      { changesSharedLeases: true },
    );
    try {
      await untilWritable(client);
      return new ClusterControls(fields, client);
    } catch (error) {
      await client.close();
      throw error;
    }
  }

  getClient(): QuorateClient {
    return this.client;
  }

  getClusterName(): string {
    return this.fields.cluster;
  }

  getNatsUrls(): string[] {
    return this.fields.members.map(({ natsUrl }) => natsUrl);
  }

  getClientEndpoints(): string[] {
    return this.fields.members.map(({ clientEndpoint }) => clientEndpoint);
  }

  getMembers(): string[] {
    return this.fields.members.map(({ name }) => name);
  }

  async getLeader(): Promise<string> {
    return (await this.#waitForLeader()).name;
  }

  async killLeader(): Promise<string> {
    const { name } = await this.#waitForLeader();
    await this.killMember(name);
    return name;
  }

  async killMember(name: string): Promise<void> {
    const member = this.#requireMember(name);
    if (this.#memberStates.get(name) === "killed") throw wrongStateError(name, "killed");
    await member.kill();
    this.#memberStates.set(name, "killed");
  }

  async startMember(name: string): Promise<void> {
    await this.#healAndWait("killed", name);
  }

  pause(name?: string): Promise<string> {
    return this.#injectFault("paused", name, (member) => member.pause());
  }

  unpause(name?: string): Promise<void> {
    return this.#healAndWait("paused", name);
  }

  async partition(name?: string): Promise<string> {
    if (this.fields.members.length === 1)
      throw new TestClusterError("usage", "A single member can't be cut off from others: start three.");
    return this.#injectFault("partitioned", name, (member) => member.cutOff());
  }

  reconnect(name?: string): Promise<void> {
    return this.#healAndWait("partitioned", name);
  }

  async stopService(kind: ServiceKind, member?: string): Promise<void> {
    await Promise.all(
      this.#findProcessGroupsWithService(kind, member).map((group) => group.stopService(kind)),
    );
  }

  async startService(kind: ServiceKind, member?: string): Promise<void> {
    await Promise.all(
      this.#findProcessGroupsWithService(kind, member).map((group) => group.startService(kind)),
    );
    await this.#untilServing(this.fields.members);
  }

  async heal(): Promise<void> {
    for (const state of ["paused", "partitioned", "killed"] as const) await this.#removeFault(state);
    for (const { services } of this.fields.members) await services?.startService();
    await this.#untilServing(this.fields.members);
  }

  /**
   * Deletes all keys and leases. Retries, because the client may still be connected to a member that has
   * failed.
   */
  async reset(): Promise<void> {
    await until("all keys and leases to be deleted", SERVING_TIMEOUT_MS, async () => {
      await this.client.deleteRange(everyKey());
      const leader = await this.#waitForLeader();
      const membersWithGateway = this.#membersWithHealthy("kv-gateway");
      const { clientEndpoint } = membersWithGateway.includes(leader) ? leader : membersWithGateway[0]!;
      // A linearizable read makes a follower catch up, so that it lists all leases.
      if (!membersWithGateway.includes(leader)) await namesOf(clientEndpoint);
      const leases = await leasesOf(clientEndpoint);
      await Promise.all(leases.map((id) => this.#revokeLease(id)));
      return true;
    });
  }

  stop(): Promise<void> {
    this.#stopPromise ??= this.#stop();
    return this.#stopPromise;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    await this.client.close();
    await this.#removeFault("paused"); // Docker can't stop a paused container
    for (const { services } of this.fields.members)
      if (services !== undefined) await this.#removeFault("partitioned", services.name);
    await this.fields.end();
  }

  async #injectFault(
    state: MemberState,
    name: string | undefined,
    inject: (member: ControlledMember) => Promise<void>,
  ): Promise<string> {
    const member = name === undefined ? await this.#waitForLeader() : this.#requireMember(name);
    const currentState = this.#memberStates.get(member.name)!;
    if (currentState !== "running") throw wrongStateError(member.name, currentState);
    await inject(member);
    this.#memberStates.set(member.name, state);
    return member.name;
  }

  /**
   * Removes a fault from the named member, or from all members that have this fault, and waits until those
   * members serve.
   */
  async #healAndWait(state: Exclude<MemberState, "running">, name?: string): Promise<void> {
    if (name !== undefined) {
      this.#requireMember(name);
      const currentState = this.#memberStates.get(name)!;
      if (currentState !== state) throw wrongStateError(name, currentState);
    }
    await this.#untilServing(await this.#removeFault(state, name));
  }

  async #removeFault(state: Exclude<MemberState, "running">, name?: string): Promise<ControlledMember[]> {
    const affectedMembers = this.fields.members.filter(
      (member) => this.#memberStates.get(member.name) === state && (name ?? member.name) === member.name,
    );
    await Promise.all(
      affectedMembers.map(async (member) => {
        if (state === "killed") await member.start();
        else if (state === "paused") await member.unpause();
        else await member.reconnect();
        this.#memberStates.set(member.name, "running");
      }),
    );
    return affectedMembers;
  }

  /**
   * Waits until these members serve and the client can write. Returns at once if the running members are too
   * few for a quorum.
   */
  async #untilServing(members: readonly ControlledMember[]): Promise<void> {
    if (!isMajority(this.#membersWithHealthy("raft-node").length, this.fields.members.length)) return;
    const excludedReadinessCheck =
      this.#membersWithHealthy("watch-fanout").length === 0 ? "watch" : undefined;
    for (const { name, clientEndpoint, services } of members) {
      if (this.#memberStates.get(name) !== "running") continue;
      for (const { kind, url } of services?.connected ?? [{ kind: "member", url: clientEndpoint }])
        await until(
          `the ${kind} of ${name} to serve`,
          SERVING_TIMEOUT_MS,
          async () => (await isReady(url, excludedReadinessCheck)) || undefined,
        );
    }
    if (this.#membersWithHealthy("kv-gateway").length > 0) await untilWritable(this.client);
  }

  /** Returns the members whose service of this kind has no failure. */
  #membersWithHealthy(kind: ServiceKind): ControlledMember[] {
    return this.fields.members.filter(
      ({ name, services }) =>
        this.#memberStates.get(name) === "running" &&
        (services?.connected.some((service) => service.kind === kind) ?? true),
    );
  }

  #findProcessGroupsWithService(kind: ServiceKind, member: string | undefined): ProcessGroup[] {
    const members = member === undefined ? this.fields.members : [this.#requireMember(member)];
    const groups = members.flatMap(({ services }) => (services?.find(kind) === undefined ? [] : [services]));
    if (groups.length === 0)
      throw new TestClusterError(
        "usage",
        `${member ?? "The cluster"} was started without a separate ${kind}.`,
      );
    for (const { name } of groups) {
      const state = this.#memberStates.get(name)!;
      if (state !== "running") throw wrongStateError(name, state);
    }
    return groups;
  }

  /**
   * Waits for a leader, and returns it. Only healthy members are asked, because a partitioned member may
   * still believe that it is the leader.
   */
  #waitForLeader(): Promise<ControlledMember> {
    return until("a leader", SERVING_TIMEOUT_MS, async () => {
      const membersWithGateway = this.#membersWithHealthy("kv-gateway");
      const responses = await Promise.all(
        membersWithGateway.map(async (member) => {
          const status = await statusOf(member.clientEndpoint).catch(() => undefined);
          return status === undefined ? [] : [{ member, ...status }];
        }),
      );
      const [highestTermStatus] = responses.flat().sort((a, b) => b.term - a.term);
      if (highestTermStatus?.member.services === undefined)
        return responses.flat().find(({ memberId }) => memberId === highestTermStatus?.leaderId)?.member;
      // The leader is looked up in the member list, because the leader's own gateway may be stopped and so
      // may not have responded.
      const leaderName = (await namesOf(highestTermStatus.member.clientEndpoint)).get(
        highestTermStatus.leaderId,
      );
      return this.#membersWithHealthy("raft-node").find(({ name }) => name === leaderName);
    });
  }

  #requireMember(name: string): ControlledMember {
    const member = this.fields.members.find((candidate) => candidate.name === name);
    if (member !== undefined) return member;
    throw new TestClusterError("usage", `There is no member ${name}, only ${this.getMembers().join(", ")}.`);
  }

  async #revokeLease(id: bigint): Promise<void> {
    try {
      await this.client.revokeLease(id);
    } catch (error) {
      const isLeaseGone = error instanceof QuorateError && error.code === "NOT_FOUND";
      if (!isLeaseGone) throw error;
    }
  }
}

async function untilWritable(client: QuorateClient): Promise<void> {
  await until("a write", SERVING_TIMEOUT_MS, () =>
    client.delete(ABSENT_KEY, { timeoutMs: PROBE_TIMEOUT_MS }),
  );
}

function wrongStateError(name: string, state: MemberState): TestClusterError {
  return new TestClusterError("usage", `${name} ${STATE_MESSAGES[state]}.`);
}
