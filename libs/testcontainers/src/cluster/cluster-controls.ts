import { everyKey, QuorateClient, QuorateError } from "@quorate/client";
import { isMajority } from "@quorate/quorum";
import type { ControlledMember, ProcessGroup } from "./controlled-member";
import { TestClusterError } from "./errors";
import { isReady, leasesOf, namesOf, statusOf } from "./member-requests";
import type { ServiceKind, TestServices } from "./test-cluster";
import { until } from "./until";

/** Longest wait for a leader, or for members that serve again. */
const SERVING_TIMEOUT_MS = 60_000;
/** The timeout of each attempt of the write that tests readiness. */
const PROBE_TIMEOUT_MS = 1000;
/** A key that never exists. Deleting it needs a quorum, but creates no revision. */
const ABSENT_KEY = "quorate/testcontainers/ready";

type MemberState = "running" | "killed" | "paused" | "partitioned";

/** For each state of a member, the text of an error message, with the call that ends the state. */
const STATE_MESSAGES = {
  running: "runs without a failure",
  killed: "is killed: call startMember first",
  paused: "is paused: call unpause first",
  partitioned: "is cut off: call reconnect first",
} as const;

export interface ClusterFields {
  readonly members: readonly ControlledMember[];
  readonly cluster: string;
  /** Stops the members and deletes their data. The client is closed already. */
  readonly end: () => Promise<void>;
}

/** Controls a test cluster and injects faults, whether its members are containers or local processes. */
export class ClusterControls implements TestServices {
  readonly #states: Map<string, MemberState>;
  #stopped: Promise<void> | undefined;

  private constructor(
    private readonly fields: ClusterFields,
    private readonly client: QuorateClient,
  ) {
    this.#states = new Map(fields.members.map(({ name }) => [name, "running"]));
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
    return (await this.#leader()).name;
  }

  async killLeader(): Promise<string> {
    const { name } = await this.#leader();
    await this.killMember(name);
    return name;
  }

  async killMember(name: string): Promise<void> {
    const member = this.#member(name);
    if (this.#states.get(name) === "killed") throw wrongState(name, "killed");
    await member.kill();
    this.#states.set(name, "killed");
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
    await Promise.all(this.#groupsWith(kind, member).map((group) => group.stopService(kind)));
  }

  async startService(kind: ServiceKind, member?: string): Promise<void> {
    await Promise.all(this.#groupsWith(kind, member).map((group) => group.startService(kind)));
    await this.#untilServing(this.fields.members);
  }

  async heal(): Promise<void> {
    for (const state of ["paused", "partitioned", "killed"] as const) await this.#removeFault(state);
    for (const { services } of this.fields.members) await services?.startService();
    await this.#untilServing(this.fields.members);
  }

  /**
   * Deletes all keys and leases. It retries, because the client may still be connected to a member that has
   * failed.
   */
  async reset(): Promise<void> {
    await until("all keys and leases to be deleted", SERVING_TIMEOUT_MS, async () => {
      await this.client.deleteRange(everyKey());
      const leader = await this.#leader();
      const gateways = this.#membersWithHealthy("kv-gateway");
      const { clientEndpoint } = gateways.includes(leader) ? leader : gateways[0]!;
      // So that a follower knows all leases too.
      if (!gateways.includes(leader)) await namesOf(clientEndpoint);
      const leases = await leasesOf(clientEndpoint);
      await Promise.all(leases.map((id) => this.#revoke(id)));
      return true;
    });
  }

  stop(): Promise<void> {
    this.#stopped ??= this.#stop();
    return this.#stopped;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    await this.client.close();
    await this.#removeFault("paused"); // Docker stops no paused container
    for (const { services } of this.fields.members)
      if (services !== undefined) await this.#removeFault("partitioned", services.name);
    await this.fields.end();
  }

  async #injectFault(
    state: MemberState,
    name: string | undefined,
    inject: (member: ControlledMember) => Promise<void>,
  ): Promise<string> {
    const member = name === undefined ? await this.#leader() : this.#member(name);
    const current = this.#states.get(member.name)!;
    if (current !== "running") throw wrongState(member.name, current);
    await inject(member);
    this.#states.set(member.name, state);
    return member.name;
  }

  /** Ends a failure of one member, or of all that have it, and waits until they serve. */
  async #healAndWait(state: Exclude<MemberState, "running">, name?: string): Promise<void> {
    if (name !== undefined) {
      this.#member(name);
      const current = this.#states.get(name)!;
      if (current !== state) throw wrongState(name, current);
    }
    await this.#untilServing(await this.#removeFault(state, name));
  }

  async #removeFault(state: Exclude<MemberState, "running">, name?: string): Promise<ControlledMember[]> {
    const affected = this.fields.members.filter(
      (member) => this.#states.get(member.name) === state && (name ?? member.name) === member.name,
    );
    await Promise.all(
      affected.map(async (member) => {
        if (state === "killed") await member.start();
        else if (state === "paused") await member.unpause();
        else await member.reconnect();
        this.#states.set(member.name, "running");
      }),
    );
    return affected;
  }

  /**
   * Waits until these members serve and the client can write. Returns at once if too few members run for a
   * quorum.
   */
  async #untilServing(members: readonly ControlledMember[]): Promise<void> {
    if (!isMajority(this.#membersWithHealthy("raft-node").length, this.fields.members.length)) return;
    const excluded = this.#membersWithHealthy("watch-fanout").length === 0 ? "watch" : undefined;
    for (const { name, clientEndpoint, services } of members) {
      if (this.#states.get(name) !== "running") continue;
      for (const { kind, url } of services?.connected ?? [{ kind: "member", url: clientEndpoint }])
        await until(
          `the ${kind} of ${name} to serve`,
          SERVING_TIMEOUT_MS,
          async () => (await isReady(url, excluded)) || undefined,
        );
    }
    if (this.#membersWithHealthy("kv-gateway").length > 0) await untilWritable(this.client);
  }

  /** Returns the members whose service of this kind has no failure. */
  #membersWithHealthy(kind: ServiceKind): ControlledMember[] {
    return this.fields.members.filter(
      ({ name, services }) =>
        this.#states.get(name) === "running" &&
        (services?.connected.some((each) => each.kind === kind) ?? true),
    );
  }

  #groupsWith(kind: ServiceKind, member: string | undefined): ProcessGroup[] {
    const members = member === undefined ? this.fields.members : [this.#member(member)];
    const groups = members.flatMap(({ services }) => (services?.find(kind) === undefined ? [] : [services]));
    if (groups.length === 0)
      throw new TestClusterError(
        "usage",
        `${member ?? "The cluster"} was started without a separate ${kind}.`,
      );
    for (const { name } of groups) {
      const state = this.#states.get(name)!;
      if (state !== "running") throw wrongState(name, state);
    }
    return groups;
  }

  /**
   * Waits for a leader. It asks only healthy members, because a partitioned one may still believe that it
   * leads.
   */
  #leader(): Promise<ControlledMember> {
    return until("a leader", SERVING_TIMEOUT_MS, async () => {
      const running = this.#membersWithHealthy("kv-gateway");
      const responses = await Promise.all(
        running.map(async (member) => {
          const status = await statusOf(member.clientEndpoint).catch(() => undefined);
          return status === undefined ? [] : [{ member, ...status }];
        }),
      );
      const [newest] = responses.flat().sort((a, b) => b.term - a.term);
      if (newest?.member.services === undefined)
        return responses.flat().find(({ memberId }) => memberId === newest?.leaderId)?.member;
      // The leader's own gateway may be stopped.
      const leader = (await namesOf(newest.member.clientEndpoint)).get(newest.leaderId);
      return this.#membersWithHealthy("raft-node").find(({ name }) => name === leader);
    });
  }

  #member(name: string): ControlledMember {
    const member = this.fields.members.find((each) => each.name === name);
    if (member !== undefined) return member;
    throw new TestClusterError("usage", `There is no member ${name}, only ${this.getMembers().join(", ")}.`);
  }

  async #revoke(id: bigint): Promise<void> {
    try {
      await this.client.revokeLease(id);
    } catch (error) {
      const hasEnded = error instanceof QuorateError && error.code === "NOT_FOUND";
      if (!hasEnded) throw error;
    }
  }
}

async function untilWritable(client: QuorateClient): Promise<void> {
  await until("a write", SERVING_TIMEOUT_MS, () =>
    client.delete(ABSENT_KEY, { timeoutMs: PROBE_TIMEOUT_MS }),
  );
}

function wrongState(name: string, state: MemberState): TestClusterError {
  return new TestClusterError("usage", `${name} ${STATE_MESSAGES[state]}.`);
}
