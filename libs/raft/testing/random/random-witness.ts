import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { isJoint } from "../../src/configuration/change";
import type { RaftEffect } from "../../src/effect";
import type { RaftStatus } from "../../src/status";
import { isQuorum } from "../naive-quorum";
import type { SimulatedMember } from "../simulated-member";
import type { WitnessResponse, WitnessRequest, WitnessStore } from "../witness-store";
import type { OperatedCluster, RandomOperator } from "./random-operator";

/** A request on its way to the store, or a response on its way back. */
interface InFlightMessage {
  readonly member: SimulatedMember;
  readonly message: WitnessRequest | WitnessResponse;
}

/**
 * Simulates the link to the witness's store, and the shell's part of the protocol. Requests and responses are
 * lost, late and repeated, also across a crash of their member, and somebody deletes objects.
 */
export class RandomWitness {
  readonly #inFlight: InFlightMessage[] = [];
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
      if (message.kind === "ask-witness") this.#inFlight.push({ member, message });
    const { configuration, witness, peers } = status;
    if (witness === undefined) return;
    const { occurrences, checker } = this.cluster;
    const holders = peers.filter(({ match }) => match >= status.commit).map((peer) => peer.member);
    if (status.commit > checker.committedIndex && !isQuorum(configuration, [member.id, ...holders]))
      occurrences.record(isJoint(configuration) ? "a half commits in a change" : "a half commits");
    if (witness.isChangeFinished && configuration.incomingObject !== undefined)
      this.store.deleteBefore(configuration.incomingObject);
  }

  randomStep(member: SimulatedMember): void {
    const { prng, members, occurrences } = this.cluster;
    if (randomChance(prng, this.#deletionChance)) {
      this.store.objects.clear();
      return occurrences.record("objects deleted");
    }
    if (randomChance(prng, 0.02))
      return this.cluster.step(member, { kind: "member-stops", member: randomPick(prng, members).id });
    if (randomChance(prng, 0.3)) return this.renewIfDue(member);
    for (let left = 3; left > 0 && this.#inFlight.length > 0 && !this.cluster.failed; left -= 1)
      this.#deliverRandom();
  }

  renewIfDue(member: SimulatedMember): void {
    if (member.raft.status().witness?.isRenewalDue !== true) return;
    this.cluster.occurrences.record("renewal");
    this.cluster.operator.renew(member, this.store.create());
  }

  /**
   * Delivers all requests and responses, without faults.
   *
   * @returns False if there was none.
   */
  drain(): boolean {
    const all = this.#inFlight.splice(0);
    for (const each of all) if (!this.cluster.failed) this.#deliver(each);
    return all.length > 0;
  }

  #deliverRandom(): void {
    const { prng, occurrences } = this.cluster;
    const index = randomInteger(prng, 0, this.#inFlight.length - 1);
    const { member, message } = this.#inFlight[index]!;
    if (!randomChance(prng, 0.1)) this.#inFlight.splice(index, 1);
    if (!randomChance(prng, this.#lossChance)) return this.#deliver({ member, message });
    if (message.kind === "witness-answered" && message.state.kind === "claimed")
      occurrences.record("news of a claim lost");
    this.#deliver({
      member,
      message: { kind: "witness-answered", object: message.object, state: { kind: "unknown" } },
    });
  }

  #deliver({ member, message }: InFlightMessage): void {
    if (message.kind === "witness-answered")
      return member.running ? this.cluster.step(member, message) : undefined;
    const winner = this.store.claims.get(message.object);
    if (winner !== undefined && message.claim?.some((id) => !winner.includes(id)) === true)
      this.cluster.occurrences.record("claim refused");
    this.#inFlight.push({ member, message: this.store.respond(message) });
  }
}
