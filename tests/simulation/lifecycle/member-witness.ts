import type { WitnessFacts } from "@quorate/inspection";
import { isSameCluster, type Lineage, type LogEnd } from "@quorate/lineage";
import { includesMajority, isQuorum, isVoter, objectsOf } from "@quorate/quorum";
import {
  isJoint,
  type Configuration,
  type EntryId,
  type MemberId,
  type ObjectState,
  type RaftEffect,
  type RaftStatus,
} from "@quorate/raft";
import { CLUSTER_VERSION_MAX, isOldVersion, type MembershipChange } from "@quorate/state-machine";
import { forbiddingEntry, NOTE_MS, type StoredObject } from "@quorate/witness";
import { Witness } from "../../../libs/raft/src/member/witness";
import type { Seen } from "../../../services/raft-node/src/witness/witness-answers";
import { witnessFactsOf } from "../../../services/raft-node/src/witness/witness-facts";
import { mayDeleteFormerObjects, planWitness } from "../../../services/raft-node/src/witness/witness-rules";
import { STORES } from "../simulated-witness";
import type { Chronicle } from "./chronicle";
import { appliedOf, includes, lastOf, type Data } from "./data";
import { check } from "./violation";

/** What the witness needs of a running node. */
interface Member {
  readonly id: MemberId;
  readonly data: Data;
  readonly machine: { readonly name: string; readonly world: Chronicle };
  readonly leader: Member | undefined;
  readonly lineage: Lineage;
  lacks(entry: LogEnd): boolean;
}

const FAILURE = "the store is down";
const RENEWAL_SECONDS = 5;

/** One node's use of the witness. The claims, the counting, the plans and the reports are the real ones. A tick is one election timeout. */
export class MemberWitness {
  readonly #witness: Witness;
  readonly #seen = new Map<string, Pick<Seen, "object" | "missed" | "failure">>();
  /** When the last note for each object was written. */
  readonly #notedAt = new Map<string, number>();
  /** The committed writes at each of the last seconds in which this member has led with a working store, the newest first. */
  #recentWrites: { readonly object: string; readonly writes: bigint }[] = [];
  /** The protected writes when the store has last granted a claim. */
  readonly #protectedAtClaim = new Map<string, bigint>();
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
      hasLeader: member.leader !== undefined,
      leading,
      changeFailure: undefined,
      seen: (object) => this.#seen.get(object),
    });
  }

  tick(): void {
    if (this.member.leader !== undefined) this.#core.leaderSeen();
    this.#core.tick();
    this.#writeNotes();
  }

  /** Called when this member is elected. The check holds also after disks have gone back in time. */
  checkElection(electors: readonly Member[]): void {
    const { data, machine } = this.member;
    if (isQuorum(this.configuration, among(electors))) return;
    for (const object of Object.values(objectsOf(this.configuration)))
      check(
        !this.#core.claims.has(object) ||
          includes(lastOf(data).writes, this.#protectedAtClaim.get(object) ?? 0n),
        () => `${machine.name} leads by a claim, without a write that is older than a note`,
      );
  }

  #writeNotes(): void {
    const { id, data, machine, leader, lineage } = this.member;
    const { objects, now } = machine.world;
    const { term, writes } = appliedOf(data);
    const { incomingObject: newest } = this.configuration;
    const isWriting = leader !== undefined && term === data.term && isVoter(this.configuration, id);
    const leads = leader === this.member;
    for (const object of isWriting ? Object.values(objectsOf(this.configuration)) : []) {
      if (now - (this.#notedAt.get(object) ?? -Infinity) < NOTE_MS) continue;
      const { clusterId, mark } = lineage;
      const note = {
        member: id,
        clusterId,
        mark,
        committed: { term, index: data.commit },
        writtenAt: now,
        latencyMs: 0,
        isStopped: false,
      };
      objects.writeNote(machine, object, note, writes, leads);
      this.#notedAt.set(object, now);
    }
    if (!isWriting || !leads || newest === undefined || objects.faults.has(machine))
      return void (this.#recentWrites = []);
    this.#recentWrites = [{ object: newest, writes }, ...this.#recentWrites.slice(0, NOTE_MS / 1000)];
    const old = this.#recentWrites[NOTE_MS / 1000];
    if (old?.object === newest && objects.wroteLast(machine, newest, id))
      objects.protectedWrites.set(newest, old.writes);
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
    const isOrdered = address !== this.address;
    const seeing = up.filter((one) => !objects.faults.has(one.machine));
    if (plan === undefined || !seeing.includes(this.member) || (plan.needsTest && seeing.length < up.length))
      return undefined;
    if (plan.needsObject && !isOrdered && !includesMajority(this.configuration.incoming, among(seeing)))
      return undefined;
    if (isOldVersion(membership.clusterVersion))
      return { kind: "raise-version", version: CLUSTER_VERSION_MAX };
    return { kind: "witness", address, ...(plan.needsObject && { object: objects.create(address) }) };
  }

  emit(effect: RaftEffect): void {
    if (effect.kind !== "ask-witness") return;
    const { object, claim } = effect;
    const { machine } = this.member;
    const { objects } = machine.world;
    let missed: LogEnd | undefined;
    let protectedWrites = 0n;
    const isForbidden = (found: StoredObject): boolean => {
      const notes = objects.notesOf(object).filter((note) => isSameCluster(note, this.member.lineage));
      const lacks = (entry: LogEnd): boolean => this.member.lacks(entry);
      protectedWrites = objects.protectedWrites.get(object) ?? 0n;
      missed = forbiddingEntry(
        found,
        notes.map(({ committed }) => committed),
        { id: this.member.id, lacks },
      );
      return missed !== undefined;
    };
    objects.ask(machine, object, claim, isForbidden, (found) => {
      const seen = found
        ? { object: found, missed: missed as EntryId | undefined }
        : { ...this.#seen.get(object), failure: FAILURE };
      this.#seen.set(object, seen);
      const state = found && missed ? { kind: "missing" } : (found ?? { kind: "unknown" });
      if (!this.#core.answered(object, state as ObjectState)) return;
      if (found?.kind === "claimed" && found.half.includes(this.member.id))
        this.#protectedAtClaim.set(object, protectedWrites);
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
