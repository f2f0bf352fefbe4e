import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { isJoint } from "../../src/configuration/change";
import type { RaftEffect } from "../../src/effect";
import type { RaftStatus } from "../../src/status";
import { isQuorum } from "../naive-quorum";
import type { SimulatedMember } from "../simulated-member";
import type { WitnessAnswer, WitnessRequest, WitnessStore } from "../witness-store";
import type { OperatedCluster, RandomOperator } from "./random-operator";

/** A request on its way to the store, or a response on its way back. */
interface UnderWay {
  readonly member: SimulatedMember;
  readonly message: WitnessRequest | WitnessAnswer;
}

/**
 * The way to the witness's store, and the shell's share of the protocol. Requests and answers are lost, late and repeated, also across a
 * crash of their member, and somebody deletes objects.
 */
export class RandomWitness {
  readonly #underWay: UnderWay[] = [];
  readonly #lossChance: number;
  readonly #deletionChance: number;

  constructor(
    readonly store: WitnessStore,
    private readonly cluster: OperatedCluster & { readonly operator: RandomOperator },
  ) {
    this.#lossChance = randomPick(cluster.prng, [0, 0.1, 0.4]);
    this.#deletionChance = randomPick(cluster.prng, [0, 0, 0.005]);
  }

  observe(member: SimulatedMember, status: RaftStatus, effects: readonly RaftEffect[]): void {
    for (const message of effects)
      if (message.kind === "ask-witness") this.#underWay.push({ member, message });
    const { configuration, witness, peers } = status;
    if (witness === undefined) return;
    const { occurrences, checker } = this.cluster;
    const holders = peers.filter(({ match }) => match >= status.commit).map((peer) => peer.member);
    if (status.commit > checker.committedIndex && !isQuorum(configuration, [member.id, ...holders]))
      occurrences.note(isJoint(configuration) ? "a half commits in a change" : "a half commits");
    if (witness.isChangeFinished && configuration.incomingObject !== undefined)
      this.store.deleteBefore(configuration.incomingObject);
  }

  randomStep(member: SimulatedMember): void {
    const { prng, members, occurrences } = this.cluster;
    if (randomChance(prng, this.#deletionChance)) {
      this.store.objects.clear();
      return occurrences.note("objects deleted");
    }
    if (randomChance(prng, 0.02))
      return this.cluster.step(member, { kind: "member-stops", member: randomPick(prng, members).id });
    if (randomChance(prng, 0.3)) return this.renewIfDue(member);
    for (let left = 3; left > 0 && this.#underWay.length > 0 && !this.cluster.failed; left -= 1)
      this.#moveAny();
  }

  renewIfDue(member: SimulatedMember): void {
    if (member.raft.status().witness?.isRenewalDue !== true) return;
    this.cluster.occurrences.note("renewal");
    this.cluster.operator.renew(member, this.store.create());
  }

  /** Moves all requests and answers on, without faults. @returns False if there was none. */
  drain(): boolean {
    const all = this.#underWay.splice(0);
    for (const each of all) if (!this.cluster.failed) this.#move(each);
    return all.length > 0;
  }

  #moveAny(): void {
    const { prng, occurrences } = this.cluster;
    const at = randomInteger(prng, 0, this.#underWay.length - 1);
    const { member, message } = this.#underWay[at]!;
    if (!randomChance(prng, 0.1)) this.#underWay.splice(at, 1);
    if (!randomChance(prng, this.#lossChance)) return this.#move({ member, message });
    if (message.kind === "witness-answered" && message.state.kind === "claimed")
      occurrences.note("news of a claim lost");
    this.#move({
      member,
      message: { kind: "witness-answered", object: message.object, state: { kind: "unknown" } },
    });
  }

  #move({ member, message }: UnderWay): void {
    if (message.kind === "witness-answered")
      return member.running ? this.cluster.step(member, message) : undefined;
    const winner = this.store.claims.get(message.object);
    if (winner !== undefined && message.claim?.some((id) => !winner.includes(id)) === true)
      this.cluster.occurrences.note("claim refused");
    this.#underWay.push({ member, message: this.store.answer(message) });
  }
}
