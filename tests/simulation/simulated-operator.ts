import type { Prng } from "@quorate/base";
import { hasVote } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import type { ClusterMember, MembershipChange } from "@quorate/state-machine";
import type { Transport } from "@quorate/transport";
import {
  decodeNodeResponse,
  encodeMembershipChangeRequest,
  type MembershipChangeRequest,
  type NodeMember,
  type Subjects,
} from "@quorate/wire";
import type { OperatorAction } from "./schedule";
import type { SimulatedMember } from "./simulated-member";

export interface SimulatedOperatorDependencies {
  readonly prng: Prng;
  readonly transport: Transport;
  readonly subjects: Subjects;
  /** The initial members, and those that may be added. */
  readonly members: readonly SimulatedMember[];
}

/** The actions of an operator. The more likely ones are listed several times. */
export const OPERATOR_ACTIONS: readonly OperatorAction[] = [
  "add",
  "add",
  "promote",
  "promote",
  "remove",
  "replace",
  "move-leader",
];
const LEARNERS_MAX = 1;

/**
 * Changes the membership and transfers the leadership. Sends each request to the member that it believes to
 * be the leader.
 */
export class SimulatedOperator {
  #changes = 0;
  #transfers = 0;
  #refused = 0;

  constructor(private readonly dependencies: SimulatedOperatorDependencies) {}

  /** The number of completed changes. */
  get changes(): number {
    return this.#changes;
  }

  get transfers(): number {
    return this.#transfers;
  }

  get refused(): number {
    return this.#refused;
  }

  /**
   * @param pick Selects one of the members that fit `action`.
   * @returns False if there is no leader or no such member.
   */
  act(action: OperatorAction, pick: number): boolean {
    const leader = this.#leader;
    if (leader?.node === undefined) return false;
    const request = this.#buildRequest(action, pick, leader.node.status().members);
    if (request === undefined) return false;
    this.#send(leader.id, request);
    return true;
  }

  /** @returns False if there is no leader. */
  setWitness(address: string): boolean {
    const leader = this.#leader;
    if (leader !== undefined) this.#send(leader.id, { kind: "witness", address });
    return leader !== undefined;
  }

  get #leader(): SimulatedMember | undefined {
    return this.dependencies.members.find((member) => member.node?.status().leader === member.id);
  }

  #buildRequest(
    action: OperatorAction,
    pick: number,
    members: readonly NodeMember[],
  ): MembershipChangeRequest["operation"] | undefined {
    const pickFrom = (ids: readonly MemberId[]): MemberId => ids[pick % ids.length]!;
    const voters = members.filter(hasVote).map(({ id }) => id);
    const learners = members.filter((member) => !hasVote(member)).map(({ id }) => id);
    switch (action) {
      case "add": {
        const member = this.#spare();
        return member && this.#change({ kind: "add", member, role: "learner", learnersMax: LEARNERS_MAX });
      }
      case "promote":
        return learners[0] && this.#change({ kind: "promote", id: learners[0] });
      case "remove":
        return voters.length < 3 ? undefined : this.#change({ kind: "remove", id: pickFrom(voters) });
      case "replace": {
        const replacement = learners[0] === undefined ? this.#spare() : clusterMember(learners[0]);
        return replacement && this.#change({ kind: "replace", id: pickFrom(voters), by: replacement });
      }
      case "move-leader":
        return { kind: "move-leader", to: pickFrom([...voters, ...learners]) };
    }
  }

  /** A host that was never used. It is started before it becomes a member, and waits. */
  #spare(): ClusterMember | undefined {
    const spare = this.dependencies.members.find((member) => !member.started);
    spare?.start();
    return spare && clusterMember(spare.id);
  }

  #change(change: MembershipChange): MembershipChangeRequest["operation"] {
    const { prng } = this.dependencies;
    const changeId = BigInt(prng.next()) * 0x1_0000n + 1n;
    return { kind: "change", request: { changeId, change } };
  }

  #send(to: MemberId, request: MembershipChangeRequest["operation"]): void {
    const { transport, subjects } = this.dependencies;
    const payload = encodeMembershipChangeRequest({ operation: request, skipHealthCheck: false });
    transport.request(subjects.node(to, "membership"), payload, { timeoutMs: 3000 }, (result) => {
      if (result.kind !== "answer") return;
      const response = decodeNodeResponse(result.payload);
      if (response.kind === "refused" || response.results[0]?.ok !== true) this.#refused += 1;
      else if (request.kind === "change") this.#changes += 1;
      else if (request.kind === "move-leader") this.#transfers += 1;
    });
  }
}

function clusterMember(id: MemberId): ClusterMember {
  return { id, name: "", peerUrls: [`nats://${id}`], clientUrls: [] };
}
