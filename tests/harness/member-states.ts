import { parseClusterName, quorate } from "@quorate/protocol";
import { Subjects } from "@quorate/wire";

import { eventually } from "./eventually";
import { NatsCaller } from "./nats-caller";
import type { ClusterProcess, AddressedCluster } from "./quorate-cluster";

/** The state of a member, as it reports it. */
interface ReportedState {
  readonly term: number;
  /** 0: it knows no leader. */
  readonly leaderId: bigint;
  readonly appliedIndex: number;
  readonly revision: number;
  /**
   * A hash over the effects of all applied commands. If members have different hashes at the same index,
   * their data have diverged.
   */
  readonly effectHash: number;
  /** True if its log has lost entries that it doesn't have back yet. */
  readonly repairing: boolean;
}

export interface MemberState extends ReportedState {
  readonly name: string;
  /** The name of the leader that it knows. */
  readonly leader: string | undefined;
}

/**
 * Polls all members until they have applied the same index, and returns their states.
 *
 * @throws {NotInTimeError} A member doesn't answer or doesn't catch up.
 */
export async function settledMemberStates(
  cluster: AddressedCluster,
  withinMs: number,
): Promise<readonly MemberState[]> {
  const { members } = cluster;
  await using callers = new StatusConnections(cluster);
  const wait = { withinMs, everyMs: 100 };
  return await eventually("all members to have applied the same entries", wait, async () => {
    const states = await Promise.all(members.map((name) => memberState(cluster, callers, name)));
    const indexes = new Set(states.map(({ appliedIndex }) => appliedIndex));
    return indexes.size === 1 && states;
  });
}

/**
 * Polls until a majority of the members know the same leader in the same term. Returns its name.
 *
 * @throws {NotInTimeError} There is no such leader.
 */
export async function leaderOf(cluster: AddressedCluster, withinMs: number): Promise<string> {
  await using callers = new StatusConnections(cluster);
  return await eventually("a majority to know one leader", { withinMs, everyMs: 50 }, async () => {
    const responses = await Promise.allSettled(
      cluster.members.map((name) => memberState(cluster, callers, name)),
    );
    const votes = new Map<string, number>();
    for (const response of responses) {
      if (response.status === "rejected" || response.value.leader === undefined) continue;
      const vote = `${response.value.term} ${response.value.leader}`;
      votes.set(vote, (votes.get(vote) ?? 0) + 1);
    }
    const [chosen] = [...votes].filter(([, count]) => count * 2 > cluster.members.length);
    return chosen?.[0].split(" ")[1];
  });
}

/**
 * Polls one member until it has applied `appliedIndex` and its log has all entries.
 *
 * @throws {NotInTimeError} The member doesn't answer or doesn't catch up.
 */
export async function waitForAppliedIndex(
  cluster: AddressedCluster,
  name: string,
  appliedIndex: number,
  withinMs: number,
): Promise<MemberState> {
  await using callers = new StatusConnections(cluster);
  return await eventually(`${name} to have applied ${appliedIndex}`, { withinMs, everyMs: 50 }, async () => {
    const state = await memberState(cluster, callers, name);
    return state.appliedIndex >= appliedIndex && !state.repairing && state;
  });
}

const { NodeStatus, NodeStatusRequest } = quorate.internal.v1;

/** One connection for all members, or one for each if they have different brokers. */
class StatusConnections implements AsyncDisposable {
  readonly #open = new Map<string, Promise<NatsCaller>>();

  constructor(private readonly cluster: AddressedCluster) {}

  of(member: string): Promise<NatsCaller> {
    const { cluster } = this;
    const key = this.#keyOf(member);
    const caller =
      this.#open.get(key) ?? cluster.connectAsAdmin?.(member) ?? NatsCaller.connect(cluster.brokerUrl);
    this.#open.set(key, caller);
    return caller;
  }

  /**
   * Closes the connection of a member with its own broker, because that broker may have been restarted. The
   * next request opens another one.
   */
  async forget(member: string): Promise<void> {
    if (this.cluster.connectAsAdmin === undefined) return;
    const caller = this.#open.get(member);
    this.#open.delete(member);
    await close(caller);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#open.values()].map(close));
  }

  #keyOf(member: string): string {
    return this.cluster.connectAsAdmin === undefined ? "" : member;
  }
}

async function close(caller: Promise<NatsCaller> | undefined): Promise<void> {
  const [opened] = await Promise.allSettled([caller]);
  if (opened.status === "fulfilled") await opened.value?.[Symbol.asyncDispose]();
}

async function memberState(
  cluster: AddressedCluster,
  callers: StatusConnections,
  name: string,
): Promise<MemberState> {
  try {
    const caller = await callers.of(name);
    const state = await fetchState(cluster.name, caller, idOf(cluster.process(name)));
    return withNames(state, name, cluster.processes);
  } catch (error) {
    await callers.forget(name);
    throw error;
  }
}

function withNames(state: ReportedState, name: string, processes: readonly ClusterProcess[]): MemberState {
  const leader = processes.find(
    (process) => process.memberId !== undefined && idOf(process) === state.leaderId,
  );
  return { ...state, name, leader: leader?.name };
}

async function fetchState(clusterName: string, caller: NatsCaller, id: bigint): Promise<ReportedState> {
  const subject = new Subjects(parseClusterName(clusterName)).node(id, "status");
  const { data } = await caller.request(subject, { data: NodeStatusRequest.encode({}).finish() }, 1000);
  const status = NodeStatus.decode(data);
  return {
    term: Number(status.term),
    leaderId: BigInt(status.leader.toString()),
    appliedIndex: Number(status.appliedIndex),
    revision: Number(status.revision),
    effectHash: status.effectHash,
    repairing: status.repairing,
  };
}

function idOf({ memberId = "0" }: ClusterProcess): bigint {
  return BigInt(`0x${memberId}`);
}
