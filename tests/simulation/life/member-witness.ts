import type { WitnessFacts } from "@quorate/inspection";
import { includesMajority, isQuorum, isVoter } from "@quorate/quorum";
import {
  isJoint,
  type Configuration,
  type MemberId,
  type ObjectState,
  type RaftEffect,
  type RaftStatus,
} from "@quorate/raft";
import { SINCE, type MembershipChange } from "@quorate/state-machine";
import { Witness } from "../../../libs/raft/src/member/witness";
import type { Seen } from "../../../services/raft-node/src/witness/witness-answers";
import { witnessFactsOf } from "../../../services/raft-node/src/witness/witness-facts";
import { mayDeleteFormerObjects, planWitness } from "../../../services/raft-node/src/witness/witness-rules";
import { STORES } from "../simulated-witness";
import type { Chronicle } from "./chronicle";
import { appliedOf, type Data } from "./data";

/** What the witness needs of a running node. */
interface Member {
  readonly id: MemberId;
  readonly data: Data;
  readonly machine: { readonly name: string; readonly world: Chronicle };
  readonly leader: Member | undefined;
}

const FAILURE = "the store is down";
const RENEWAL_SECONDS = 5;

/** One node's use of the witness. The claims, the counting, the plans and the reports are the real ones. A tick is one election timeout. */
export class MemberWitness {
  readonly #witness: Witness;
  readonly #seen = new Map<string, Pick<Seen, "object" | "failure">>();
  #known: Configuration | undefined;
  #secondsKeptUp = 0;
  /** The configuration that this leader has last found at all voters. */
  #finished: Configuration | undefined;

  constructor(private readonly member: Member) {
    this.#witness = new Witness({ memberId: member.id, electionTimeoutTicks: 1 }, this);
  }

  get configuration(): Configuration {
    return appliedOf(this.member.data).membership.configuration;
  }

  /** All members run with `--witness`. */
  get address(): string {
    return appliedOf(this.member.data).membership.witness?.address ?? STORES[0];
  }

  get facts(): WitnessFacts | undefined {
    const { address, configuration, member } = this;
    if (address === "" || !isVoter(configuration, member.id)) return undefined;
    const leading = member.leader === member ? this.#status : undefined;
    return witnessFactsOf({
      address,
      configuration,
      leading,
      changeFailure: undefined,
      seen: (object) => this.#seen.get(object),
    });
  }

  tick(): void {
    if (this.member.leader !== undefined) this.#core.leaderSeen();
    this.#core.tick();
  }

  isQuorum(members: readonly Member[]): boolean {
    return isQuorum(this.configuration, among(members), this.#core.claims);
  }

  claimAsCandidate(granting: readonly Member[]): void {
    this.#core.claimAsCandidate(among(granting));
  }

  /** Does what a leader does every second: it claims if it must, and deletes former objects. */
  lead(keepingUp: readonly Member[]): void {
    const { configuration } = this;
    const { machine, data } = this.member;
    const claim = this.#core.neededClaim(among(keepingUp));
    if (claim !== undefined) this.#core.claim(claim);
    const isReturning =
      this.#core.claims.size > 0 && includesMajority(configuration.incoming, among(keepingUp));
    this.#secondsKeptUp = isReturning ? this.#secondsKeptUp + 1 : 0;
    const knowing = keepingUp.filter((one) => appliedOf(one.data).membership.configuration === configuration);
    if (!isJoint(configuration) && configuration.incoming.every(among(knowing)))
      this.#finished = configuration;
    const { witness } = appliedOf(data).membership;
    if (witness !== undefined && mayDeleteFormerObjects(witness, { role: "leader", witness: this.#status }))
      machine.world.objects.delete(machine, witness.formerObjects);
  }

  /** Returns the next change on the way to an open object at `address`. The test of a store needs all voters that are up. */
  nextChange(up: readonly Member[], address = this.address): MembershipChange | undefined {
    const { machine, data } = this.member;
    const { membership } = appliedOf(data);
    const { objects } = machine.world;
    const plan = planWitness(address, membership, this.#status);
    if (
      plan === undefined ||
      (plan.needsTest ? up : [this.member]).some((one) => objects.faults.has(one.machine))
    )
      return undefined;
    if (membership.clusterVersion < SINCE.witness) return { kind: "raise-version", version: SINCE.witness };
    return { kind: "witness", address, ...(plan.needsObject && { object: objects.create(address) }) };
  }

  emit(effect: RaftEffect): void {
    if (effect.kind !== "ask-witness") return;
    const { object, claim } = effect;
    const { machine } = this.member;
    machine.world.objects.ask(machine, object, claim, (found) => {
      this.#seen.set(object, found ? { object: found } : { ...this.#seen.get(object), failure: FAILURE });
      if (this.#core.answered(object, (found ?? { kind: "unknown" }) as ObjectState))
        machine.world.note(`${machine.name} hears of the claim of ${object}`, found);
    });
  }

  /** The model has no event for an applied entry, so each access looks for a new configuration. */
  get #core(): Witness {
    if (this.#known !== this.configuration) this.#witness.reconfigured();
    this.#known = this.configuration;
    return this.#witness;
  }

  get #status(): RaftStatus["witness"] {
    const { incomingObject } = this.configuration;
    const object = incomingObject === undefined ? undefined : this.#core.stateOf(incomingObject);
    return {
      object,
      claims: this.#core.claims,
      stopping: [],
      isChangeFinished: this.#finished === this.configuration,
      isRenewalDue: object === "missing" || (object === "claimed" && this.#secondsKeptUp >= RENEWAL_SECONDS),
    };
  }
}

function among(members: readonly Member[]): (id: MemberId) => boolean {
  return (id) => members.some((member) => member.id === id);
}
