import type { WitnessFacts } from "@quorate/inspection";
import { isSameCluster, type Lineage, type LogEnd } from "@quorate/lineage";
import { includesMajority, isQuorum, isVoter, pickWitnessKeys } from "@quorate/quorum";
import {
  isJoint,
  type Configuration,
  type EntryId,
  type MemberId,
  type WitnessObjectState,
  type RaftEffect,
  type RaftStatus,
} from "@quorate/raft";
import { CLUSTER_VERSION_MAX, isOldVersion, type MembershipChange } from "@quorate/state-machine";
import { forbiddingEntry, NOTE_INTERVAL_MS, type StoredObject } from "@quorate/witness";
import { Witness } from "../../../libs/raft/src/member/witness";
import type { WitnessObservation } from "../../../services/raft-node/src/witness/witness-client";
import { computeWitnessStatus } from "../../../services/raft-node/src/witness/witness-status";
import { mayDeleteFormerObjects, planWitness } from "../../../services/raft-node/src/witness/witness-rules";
import { STORES } from "../simulated-witness";
import type { SeedContext } from "./seed-context";
import { lastAppliedEntry, includesWrites, lastEntry, type NodeData } from "./data";
import { check } from "./violation";

/** What the witness needs of a running node. */
interface Member {
  readonly id: MemberId;
  readonly data: NodeData;
  readonly machine: { readonly name: string; readonly world: SeedContext };
  readonly leader: Member | undefined;
  readonly lineage: Lineage;
  lacks(entry: LogEnd): boolean;
}

const FAILURE = "the store is down";
const RENEWAL_SECONDS = 5;

/**
 * One node's use of the witness. The claims, the counting of quorums, the plans and the reports are the
 * product's own code. A tick is one election timeout.
 */
export class MemberWitness {
  readonly #witness: Witness;
  readonly #lastReadings = new Map<string, Pick<WitnessObservation, "object" | "missed" | "failure">>();
  /** When the last witness note for each witness key was written. */
  readonly #noteWrittenAt = new Map<string, number>();
  /**
   * The committed writes at each of the last seconds in which this member has led with a working store, the
   * newest first.
   */
  #recentWrites: { readonly object: string; readonly writes: bigint }[] = [];
  /** The protected writes when the store has last granted a claim. */
  readonly #protectedAtClaim = new Map<string, bigint>();
  #lastConfiguration: Configuration | undefined;
  #secondsKeptUp = 0;
  /** The configuration that this leader has last found at all voters. */
  #finishedConfiguration: Configuration | undefined;

  constructor(private readonly member: Member) {
    this.#witness = new Witness({ memberId: member.id, electionTimeoutTicks: 1 }, this);
  }

  get configuration(): Configuration {
    return lastAppliedEntry(this.member.data).membership.configuration;
  }

  /** All members run with `--witness`. */
  get address(): string {
    return lastAppliedEntry(this.member.data).membership.witness?.address ?? STORES[0];
  }

  get report(): WitnessFacts | undefined {
    const { address, configuration, member } = this;
    if (address === "" || !isVoter(configuration, member.id)) return undefined;
    const leaderWitnessStatus = member.leader === member ? this.#status : undefined;
    return computeWitnessStatus({
      address,
      configuration,
      hasLeader: member.leader !== undefined,
      leaderWitnessStatus,
      changeFailure: undefined,
      observationOf: (object) => this.#lastReadings.get(object),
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
    if (isQuorum(this.configuration, isAmong(electors))) return;
    for (const witnessKey of Object.values(pickWitnessKeys(this.configuration)))
      check(
        !this.#core.claims.has(witnessKey) ||
          includesWrites(lastEntry(data).writes, this.#protectedAtClaim.get(witnessKey) ?? 0n),
        () => `${machine.name} leads by a claim, without a write that is older than a note`,
      );
  }

  #writeNotes(): void {
    const { id, data, machine, leader, lineage } = this.member;
    const { witnessStore: objects, now } = machine.world;
    const { term, writes } = lastAppliedEntry(data);
    const { incomingObject: newest } = this.configuration;
    const isWriting = leader !== undefined && term === data.term && isVoter(this.configuration, id);
    const leads = leader === this.member;
    for (const witnessKey of isWriting ? Object.values(pickWitnessKeys(this.configuration)) : []) {
      if (now - (this.#noteWrittenAt.get(witnessKey) ?? -Infinity) < NOTE_INTERVAL_MS) continue;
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
      objects.writeNote(machine, witnessKey, note, writes, leads);
      this.#noteWrittenAt.set(witnessKey, now);
    }
    if (!isWriting || !leads || newest === undefined || objects.faults.has(machine))
      return void (this.#recentWrites = []);
    this.#recentWrites = [
      { object: newest, writes },
      ...this.#recentWrites.slice(0, NOTE_INTERVAL_MS / 1000),
    ];
    const old = this.#recentWrites[NOTE_INTERVAL_MS / 1000];
    if (old?.object === newest && objects.wroteLast(machine, newest, id))
      objects.protectedWrites.set(newest, old.writes);
  }

  isQuorum(members: readonly Member[]): boolean {
    return isQuorum(this.configuration, isAmong(members), this.#core.claims);
  }

  claimAsCandidate(granting: readonly Member[]): void {
    this.#core.claimAsCandidate(isAmong(granting));
  }

  /**
   * Does what a leader does every second: it claims the witness if it must, and deletes former witness keys.
   */
  lead(keepingUp: readonly Member[]): void {
    const { configuration } = this;
    const { machine, data } = this.member;
    const claim = this.#core.neededClaim(isAmong(keepingUp));
    if (claim !== undefined) this.#core.claim(claim);
    const isReturning =
      this.#core.claims.size > 0 && includesMajority(configuration.incoming, isAmong(keepingUp));
    this.#secondsKeptUp = isReturning ? this.#secondsKeptUp + 1 : 0;
    const upToDate = keepingUp.filter(
      (member) => lastAppliedEntry(member.data).membership.configuration === configuration,
    );
    if (!isJoint(configuration) && configuration.incoming.every(isAmong(upToDate)))
      this.#finishedConfiguration = configuration;
    const { witness } = lastAppliedEntry(data).membership;
    if (witness !== undefined && mayDeleteFormerObjects(witness, { role: "leader", witness: this.#status }))
      machine.world.witnessStore.delete(machine, witness.formerObjects);
  }

  /**
   * Returns the next membership change on the way to an unclaimed witness key at `address`. The test of a
   * store needs all voters that are up.
   */
  nextChange(up: readonly Member[], address = this.address): MembershipChange | undefined {
    const { machine, data } = this.member;
    const { membership } = lastAppliedEntry(data);
    const { witnessStore: objects } = machine.world;
    const plan = planWitness(address, membership, this.#status);
    const isRequestedByOperator = address !== this.address;
    const reachingStore = up.filter((member) => !objects.faults.has(member.machine));
    if (
      plan === undefined ||
      !reachingStore.includes(this.member) ||
      (plan.needsStoreTest && reachingStore.length < up.length)
    )
      return undefined;
    if (
      plan.needsObject &&
      !isRequestedByOperator &&
      !includesMajority(this.configuration.incoming, isAmong(reachingStore))
    )
      return undefined;
    if (isOldVersion(membership.clusterVersion))
      return { kind: "raise-version", version: CLUSTER_VERSION_MAX };
    return { kind: "witness", address, ...(plan.needsObject && { object: objects.create(address) }) };
  }

  emit(effect: RaftEffect): void {
    if (effect.kind !== "ask-witness") return;
    const { object, claim } = effect;
    const { machine } = this.member;
    const { witnessStore: objects } = machine.world;
    let missed: LogEnd | undefined;
    let protectedWrites = 0n;
    const isForbidden = (stored: StoredObject): boolean => {
      const notes = objects.notesOf(object).filter((note) => isSameCluster(note, this.member.lineage));
      const lacks = (entry: LogEnd): boolean => this.member.lacks(entry);
      protectedWrites = objects.protectedWrites.get(object) ?? 0n;
      missed = forbiddingEntry(
        stored,
        notes.map(({ committed }) => committed),
        { id: this.member.id, lacks },
      );
      return missed !== undefined;
    };
    objects.readOrClaim(machine, object, claim, isForbidden, (stored) => {
      const reading = stored
        ? { object: stored, missed: missed as EntryId | undefined }
        : { ...this.#lastReadings.get(object), failure: FAILURE };
      this.#lastReadings.set(object, reading);
      const state = stored && missed ? { kind: "missing" } : (stored ?? { kind: "unknown" });
      if (!this.#core.handleResponse(object, state as WitnessObjectState)) return;
      if (stored?.kind === "claimed" && stored.half.includes(this.member.id))
        this.#protectedAtClaim.set(object, protectedWrites);
      machine.world.recordEvent(`${machine.name} hears of the claim of ${object}`, stored);
    });
  }

  /**
   * The real witness core. The model has no event for an applied entry, so each access checks for a new
   * configuration.
   */
  get #core(): Witness {
    if (this.#lastConfiguration !== this.configuration) this.#witness.reconfigured();
    this.#lastConfiguration = this.configuration;
    return this.#witness;
  }

  get #status(): RaftStatus["witness"] {
    const { incomingObject } = this.configuration;
    const object = incomingObject === undefined ? undefined : this.#core.stateOf(incomingObject);
    return {
      object,
      claims: this.#core.claims,
      stopping: [],
      isChangeFinished: this.#finishedConfiguration === this.configuration,
      isRenewalDue: object === "missing" || (object === "claimed" && this.#secondsKeptUp >= RENEWAL_SECONDS),
    };
  }
}

function isAmong(members: readonly Member[]): (id: MemberId) => boolean {
  return (id) => members.some((member) => member.id === id);
}
