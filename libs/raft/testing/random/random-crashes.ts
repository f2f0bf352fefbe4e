import { randomChance, randomInteger, type Prng } from "@quorate/base";
import { membersOf, type Claims } from "@quorate/quorum";
import type { RaftEffect } from "../../src/effect";
import type { Configuration, LogIndex, MemberId } from "../../src/types";
import { isQuorum } from "../naive-quorum";
import type { SimulatedMember } from "../simulated-member";
import type { SafetyChecker } from "../safety-checker";
import type { FaultMix } from "./fault-mix";
import type { OccurrenceCount } from "./occurrence";
import type { RandomNetwork } from "./random-network";

/** The part of a random cluster that crashes need. */
export interface CrashingCluster {
  readonly prng: Prng;
  readonly mix: FaultMix;
  readonly members: readonly SimulatedMember[];
  readonly network: RandomNetwork;
  readonly checker: SafetyChecker;
  readonly occurrences: OccurrenceCount;
  readonly failed: boolean;
  readonly claims: Claims<MemberId> | undefined;
  guard(member: SimulatedMember, act: () => void, messagesMax?: number): void;
}

/** Crashes members, and decides what their disks keep. */
export class RandomCrashes {
  readonly #cluster: CrashingCluster;
  /** The applied index that a crash can't undo. */
  readonly #durablyApplied = new Map<MemberId, LogIndex>();
  readonly #retired = new Set<MemberId>();
  #mayBeStuck = false;

  constructor(cluster: CrashingCluster) {
    this.#cluster = cluster;
  }

  /** True if a disk was corrupted that the cluster may have needed. */
  get mayBeStuck(): boolean {
    return this.#mayBeStuck;
  }

  observe(member: SimulatedMember, effect: RaftEffect): void {
    if (effect.kind === "repaired") this.#cluster.occurrences.record("repair");
    if (effect.kind === "install-snapshot") this.#durablyApplied.set(member.id, effect.index);
  }

  syncState(member: SimulatedMember): void {
    this.#durablyApplied.set(member.id, member.disk.applied);
    member.syncState();
  }

  /**
   * Crashes a member at any point of a turn. A random part of its outstanding writes has reached the disk.
   *
   * @param lossChance The chance that it loses its state, and the chance that it loses entries. Default:
   *   those of the seed.
   */
  crash(member: SimulatedMember, lossChance?: number): void {
    const { prng, mix, occurrences } = this.#cluster;
    if (randomChance(prng, mix.midTurnCrash)) this.#lastTurn(member);
    if (this.#cluster.failed) return;
    if (member.writes.size > 0) occurrences.record("loss at crash");
    const counts = {
      writes: randomInteger(prng, 0, member.writes.size),
      applies: randomInteger(prng, 0, member.applies.size),
    };
    if (counts.writes > 0) occurrences.record("unreported write");
    member.completeUnreported(counts);
    // The state machine's own writes are not synced either, so it restarts at any earlier applied index.
    const durable = Math.min(this.#durablyApplied.get(member.id) ?? 0, member.disk.applied);
    const isLost = durable > 0 && this.#shouldCorrupt(member, lossChance ?? mix.stateLoss);
    const applied = isLost ? 0 : randomInteger(prng, durable, member.disk.applied);
    member.crash(applied as LogIndex);
    this.#durablyApplied.set(member.id, member.disk.applied);
    if (this.#isStateCorrupt(member)) occurrences.record("damaged state");
    const { entries } = member.disk;
    if (entries.length === 0 || !this.#shouldCorrupt(member, lossChance ?? mix.logLoss)) return;
    occurrences.record("lost entries");
    member.disk.lose(randomInteger(prng, 1, Math.min(entries.length, 20)));
  }

  /**
   * Removes a member for good and wipes its disk. Allowed once a majority of the remaining voters has applied
   * its removal and no other change is in progress.
   */
  retire(member: SimulatedMember): void {
    const { index, configuration } = this.#cluster.checker.newest;
    if (membersOf(configuration).includes(member.id) || this.isChanging || index === 0) return;
    const informedMembers = this.#cluster.members.filter(({ disk }) => disk.configurationIndex >= index);
    if (
      !isQuorum(
        configuration,
        informedMembers.map(({ id }) => id),
      )
    )
      return;
    if (member.running) member.crash();
    this.#retired.add(member.id);
    this.#cluster.occurrences.record("member retired");
  }

  isRetired({ id }: SimulatedMember): boolean {
    return this.#retired.has(id);
  }

  isCorrupt(member: SimulatedMember): boolean {
    return member.disk.hasLostEntries || this.#isStateCorrupt(member);
  }

  #isStateCorrupt({ disk }: SimulatedMember): boolean {
    return disk.applied < disk.compacted.index;
  }

  /** True if the intact members are a majority: otherwise no leader could be elected. */
  canLead(configuration: Configuration, without: readonly SimulatedMember[] = []): boolean {
    const intactMembers = this.#cluster.members.filter(
      (member) => !this.isCorrupt(member) && !without.includes(member),
    );
    return isQuorum(
      configuration,
      intactMembers.map(({ id }) => id),
    );
  }

  /** True if any log contains a configuration entry that nobody has applied yet. */
  get isChanging(): boolean {
    const { members, checker } = this.#cluster;
    return members.some(({ id }) =>
      checker.logOf(id).some(({ type, index }) => type === "configuration" && index > checker.newest.index),
    );
  }

  /** Handles one last input, but sends only some of the resulting messages. */
  #lastTurn(member: SimulatedMember): void {
    const { prng, network, occurrences } = this.#cluster;
    const messagesMax = randomInteger(prng, 0, 2);
    const [message] = network.take().filter(({ to }) => to === member.id);
    occurrences.record("crash between messages");
    if (message === undefined)
      return this.#cluster.guard(member, () => void member.completeWrite(), messagesMax);
    const { from, incarnation } = message;
    const input = { kind: "receive", from, incarnation, message: message.message } as const;
    this.#cluster.guard(member, () => member.step(input), messagesMax);
  }

  #shouldCorrupt(member: SimulatedMember, chance: number): boolean {
    const { prng, mix } = this.#cluster;
    if (!randomChance(prng, chance)) return false;
    if (this.#canSpare(member)) return true;
    this.#mayBeStuck ||= mix.corruptsNeededDisks;
    return mix.corruptsNeededDisks;
  }

  /**
   * True if the cluster keeps working with a corrupt disk on this member. That needs an intact majority, also
   * in the configuration that a change in progress leads to.
   */
  #canSpare(member: SimulatedMember): boolean {
    const { newest } = this.#cluster.checker;
    const voters = membersOf(newest.configuration);
    const isConfigurationKnown = this.#cluster.members.every(
      ({ id, disk }) => !voters.includes(id) || disk.configurationIndex >= newest.index,
    );
    // A half commits entries that no majority holds.
    if (this.#cluster.claims?.get(newest.configuration.incomingObject ?? "")?.includes(member.id) === true)
      return false;
    return isConfigurationKnown && !this.isChanging && this.canLead(newest.configuration, [member]);
  }
}
