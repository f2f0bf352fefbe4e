import type { Configuration, MemberId } from "@quorate/raft";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { ReachedStates } from "./rare-states";
import type { SimulatedMember } from "./simulated-member";
import type { SimulatedWitness } from "./simulated-witness";

interface VoterSet {
  readonly voters: readonly MemberId[];
  readonly object: string | undefined;
}

/**
 * Checks the rules of `docs/internals/witness.md` from outside the members. A broken rule loses data only if
 * a partition and a claim follow within milliseconds, and few seeds have that.
 */
export class WitnessChecker {
  /** The newest configuration that any member has applied. */
  #configuration: Configuration;
  #appliedIndex = 0;
  /** The index of the entry that has introduced the voter sets of that configuration. */
  #changeIndex = 0;
  readonly #usedWitnessKeys = new Set<string>();

  constructor(
    initialMembers: Configuration,
    private readonly stores: SimulatedWitness,
    private readonly rareStates: ReachedStates,
  ) {
    this.#configuration = initialMembers;
  }

  get configuration(): Configuration {
    return this.#configuration;
  }

  /**
   * `member` has applied everything up to `index`. A leader applies each change before the next, so none is
   * missed here.
   */
  applied(member: SimulatedMember, index: number, members: readonly SimulatedMember[]): void {
    const { isBootstrapped: founded, configuration } = member.state!.stateMachine.membership;
    if (index <= this.#appliedIndex || !founded) return;
    this.#appliedIndex = index;
    const before = toVoterSets(this.#configuration);
    const after = toVoterSets(configuration);
    this.#configuration = configuration;
    const added = after.filter((set) => !before.some((old) => isSameVoterSet(old, set)));
    if (added.length === 0 && before.length === after.length) return;
    this.#changeIndex = member.lastChangeUpTo(index);
    if (!this.#startsWithChange(member))
      throw new HistoryViolation(`${member.name} applies the change at ${index}, but would start without it`);
    const hasChange = (id: bigint): boolean =>
      members.some((candidate) => candidate.id === id && candidate.logEnd.index >= this.#changeIndex);
    if (!before.every((set) => this.#isQuorum(set, hasChange)))
      throw new HistoryViolation(`the change at ${index} is applied without a quorum of each set of voters`);
    if (added.length === after.length && [...before, ...after].some(({ object }) => object !== undefined))
      throw new HistoryViolation(`the change at ${index} keeps no set of voters with its object`);
    for (const { voters, object } of added) {
      if (object === undefined) continue;
      if (voters.length % 2 === 1 || this.#usedWitnessKeys.has(object))
        throw new HistoryViolation(`the change at ${index} gives ${object} to voters that must not have it`);
      const isRenewal = before.some((old) => old.object?.split("#")[0] === object.split("#")[0]);
      if (isRenewal && this.stores.isOnOwnDisk(object))
        throw new HistoryViolation(`the change at ${index} moves the witness to the disk of one member`);
      this.#usedWitnessKeys.add(object);
    }
  }

  /**
   * Called repeatedly.
   *
   * @throws {HistoryViolation}
   */
  check(members: readonly SimulatedMember[]): void {
    const sets = toVoterSets(this.#configuration);
    const claimed = sets.filter((set) => this.#isClaimed(set));
    if (claimed.length > 0) this.rareStates.record("a half claimed the witness");
    if (claimed.length > 1) this.rareStates.record("both objects of a joint configuration were claimed");
    if (claimed.length > 0 && members.some(({ isRepairing }) => isRepairing))
      this.rareStates.record("the witness was claimed while a member was in repair");
    const { incoming } = this.#configuration;
    const behind = members.find(
      (member) =>
        incoming.includes(member.id) && member.counts.losses === 0 && !this.#startsWithChange(member),
    );
    if (behind !== undefined && this.#isReportedOpen(members))
      throw new HistoryViolation(
        `the leader reports a reserve, but ${behind.name} would start without the change at ${this.#changeIndex}`,
      );
  }

  /**
   * Whether the leader says that either half may be lost, and no claim or deletion has made that untrue
   * behind its back.
   */
  isProtected(members: readonly SimulatedMember[]): boolean {
    return this.stores.isOpen(this.#configuration.incomingObject) && this.#isReportedOpen(members);
  }

  get mayBeClaimedLate(): boolean {
    return this.stores.awaitsResponses;
  }

  #isReportedOpen(members: readonly SimulatedMember[]): boolean {
    const { incomingObject, outgoing } = this.#configuration;
    return members.some(({ id, node }) => {
      const { state, object } = node?.witness.status ?? {};
      return (
        node?.status().leader === id && state === "open" && object === incomingObject && outgoing.length === 0
      );
    });
  }

  #startsWithChange({ disks }: SimulatedMember): boolean {
    return (disks.log.hardState?.commit ?? 0) >= this.#changeIndex;
  }

  #isQuorum({ voters, object = "" }: VoterSet, counts: (id: bigint) => boolean): boolean {
    return (
      2 * voters.filter(counts).length > voters.length || this.stores.claimOf(object)?.every(counts) === true
    );
  }

  #isClaimed({ voters, object }: VoterSet): boolean {
    const half = object === undefined ? undefined : this.stores.claimOf(object);
    if (half === undefined) return false;
    if (2 * voters.filter((voter) => half.includes(voter)).length !== voters.length)
      throw new HistoryViolation(`${object} is claimed for ${half.length} of ${voters.length} voters`);
    return true;
  }
}

function toVoterSets({ incoming, incomingObject, outgoing, outgoingObject }: Configuration): VoterSet[] {
  return [
    { voters: outgoing, object: outgoingObject },
    { voters: incoming, object: incomingObject },
  ].filter(({ voters }) => voters.length > 0);
}

function isSameVoterSet(set: VoterSet, other: VoterSet): boolean {
  return set.object === other.object && set.voters.join() === other.voters.join();
}
