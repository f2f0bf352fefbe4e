import {
  InvariantError,
  type Prng,
  randomChance,
  randomInteger,
  randomPick,
  seededPrng,
} from "@quorate/base";
import type { Claims } from "@quorate/quorum";
import { isJoint } from "../../src/configuration/change";
import type { RaftEffect } from "../../src/effect";
import type { RaftInput } from "../../src/input";
import type { RaftStatus } from "../../src/status";
import type { Configuration, MemberId, Role, Term } from "../../src/types";
import { describeConfiguration, nameOf } from "../describe";
import { SafetyChecker } from "../safety-checker";
import { SimulatedMember } from "../simulated-member";
import { WitnessStore } from "../witness-store";
import { randomFaultMix, randomRaftLimits, randomMembers, type FaultMix } from "./fault-mix";
import { OccurrenceCount } from "./occurrence";
import { RandomCrashes } from "./random-crashes";
import { type InTransit, RandomNetwork } from "./random-network";
import { RandomOperator } from "./random-operator";
import { RandomWitness } from "./random-witness";
import { settle } from "./settling";

/** The maximum length of a pause or a stall, in steps. */
const PAUSE_STEPS_MAX = 400;
/** About the number of steps that a change of the membership takes. */
const CHANGE_STEPS = 150;

/**
 * A cluster driven by one seed. Messages are lost, repeated and reordered; members stall, pause, crash, lose
 * data and are blocked at entries; an operator changes the membership. A checker sees every effect.
 */
export class RandomCluster {
  readonly prng: Prng;
  readonly mix: FaultMix;
  readonly members: SimulatedMember[] = [];
  readonly network: RandomNetwork;
  readonly checker: SafetyChecker;
  readonly occurrences = new OccurrenceCount();
  readonly crashes: RandomCrashes;
  readonly operator: RandomOperator;
  readonly witness: RandomWitness | undefined;
  readonly claims: Claims<MemberId> | undefined;
  readonly limits: ReturnType<typeof randomRaftLimits>;
  /** The step until which a process is paused or a disk is stalled. */
  readonly #pausedUntil = new Map<MemberId, number>();
  readonly #stalledUntil = new Map<MemberId, number>();
  readonly #configurations = new Map<MemberId, Configuration>();
  readonly #wasLeader = new Set<MemberId>();
  #steps = 0;
  #partitionAtStep = 0;
  #effects: RaftEffect[] = [];
  #failed = false;

  constructor(seed: number, hasWitness = false) {
    const store = hasWitness ? new WitnessStore() : undefined;
    this.claims = store?.claims;
    this.prng = seededPrng(seed);
    this.mix = randomFaultMix(this.prng);
    const { ids, configuration } = randomMembers(this.prng, this.mix, store?.create());
    this.limits = randomRaftLimits(this.prng);
    this.network = new RandomNetwork(this.mix, { prng: this.prng });
    this.checker = new SafetyChecker(configuration, this.claims);
    this.crashes = new RandomCrashes(this);
    this.operator = new RandomOperator(this, store);
    this.witness = store && new RandomWitness(store, this);
    const observe = (effect: RaftEffect): void => void this.#effects.push(effect);
    for (const memberId of ids) {
      const options = { ...this.limits, configuration, memberId };
      this.members.push(new SimulatedMember(options, { prng: this.prng, observe }));
    }
    this.members.forEach((member) => this.start(member));
  }

  /** True after a rule was broken. The run then stops, because later results mean nothing. */
  get failed(): boolean {
    return this.#failed;
  }

  /** Runs `steps` random steps with faults. Then removes the faults and expects the cluster to work. */
  run(steps: number): void {
    while (this.#steps < steps && !this.#failed) this.#randomStep();
    if (!this.#failed) settle(this);
    this.#failed ||= this.checker.violations.length > 0;
  }

  start(member: SimulatedMember): void {
    this.checker.started(member);
    this.guard(member, () => member.start());
  }

  step(member: SimulatedMember, ...inputs: readonly RaftInput[]): void {
    this.guard(member, () => member.step(...inputs));
  }

  unblock(member: SimulatedMember): void {
    if (!member.isBlocked) return member.unblock();
    if (member.raft.status().isStateIntact) this.checker.resumes(member);
    this.guard(member, () => member.unblock());
  }

  arrive(message: InTransit): void {
    const receiver = this.members.find(({ id }) => id === message.to)!;
    if (!receiver.running) return;
    if (this.#isSuspended(this.#pausedUntil, receiver)) return this.network.delay(message);
    const { from, incarnation } = message;
    this.step(receiver, { kind: "receive", from, incarnation, message: message.message });
  }

  /**
   * Runs `act` on a member, then shows all its effects to the checker.
   *
   * @param messagesMax The number of its messages that are sent. Limited for a member that is about to crash.
   */
  guard(member: SimulatedMember, act: () => void, messagesMax = Infinity): void {
    try {
      act();
    } catch (error) {
      if (!(error instanceof InvariantError)) throw error;
      this.checker.recordViolation("core invariants", `${nameOf(member.id)}: ${error.message}`);
      this.#failed = true;
      return;
    }
    const effects = this.#effects;
    this.#effects = [];
    const status = member.raft.status();
    this.#recordConfigurationChange(member.id, status);
    if (member.isBlocked && status.established) this.occurrences.record("held member leads");
    this.witness?.observe(member, status, effects);
    let messagesLeft = messagesMax;
    for (const effect of effects) {
      this.#recordEffect(status.role, effect);
      this.crashes.observe(member, effect);
      if (effect.kind === "proposal-refused") this.checker.commandRefused(`command-${effect.id}`);
      if (effect.kind !== "send") continue;
      this.network.send(member.id, member.disk.incarnation, effect.envelopes.slice(0, messagesLeft));
      messagesLeft = Math.max(0, messagesLeft - effect.envelopes.length);
    }
    const before = this.checker.committedIndex;
    this.checker.checkTurn(member, status, effects, this.members);
    if (this.checker.committedIndex > before) this.occurrences.record("commit");
    this.#failed ||= this.checker.violations.length > 0;
  }

  /** Performs the next snapshot action, if there is one. */
  snapshotWork(member: SimulatedMember, succeeds: boolean): boolean {
    const configuration = (): string => describeConfiguration(member.disk.configuration);
    const isInstall = member.snapshotWork.peek()?.kind === "install-snapshot";
    const before = isInstall ? configuration() : undefined;
    if (isInstall && member.isBlocked) this.occurrences.record("snapshot for a held member");
    const worked = member.completeSnapshotWork(succeeds);
    if (isInstall && configuration() !== before) this.occurrences.record("snapshot over a change");
    return worked;
  }

  #randomStep(): void {
    this.#steps += 1;
    const { prng, mix } = this;
    if (this.#steps === this.#partitionAtStep) return this.#partition();
    const member = randomPick(prng, this.members);
    if (this.#steps % 10 === 0 && this.network.isPartitioned && this.crashes.isChanging)
      this.members.forEach((each) => this.#recordStateInPartition(each));
    if (this.crashes.isRetired(member) || this.#isSuspended(this.#pausedUntil, member)) return;
    if (!member.running) {
      if (randomChance(prng, 0.05)) this.start(member);
      return;
    }
    if (randomChance(prng, mix.crash)) return this.crashes.crash(member);
    if (randomChance(prng, mix.partition)) return this.#partition();
    if (randomChance(prng, mix.pause)) return this.#suspend(this.#pausedUntil, member);
    if (randomChance(prng, mix.diskStall)) return this.#suspend(this.#stalledUntil, member);
    if (randomInteger(prng, 0, 99) < mix.tick) return this.step(member, { kind: "tick" });
    if (randomChance(prng, mix.change)) return this.#change(member);
    if (randomChance(prng, mix.transfer)) return this.operator.transfer(member);
    if (randomChance(prng, mix.leaderLost)) return this.#reportLeaderLost(member);
    if (randomChance(prng, mix.applyFailure)) return this.#blockOrUnblock(member);
    if (this.witness !== undefined && randomChance(prng, 0.1)) return this.witness.randomStep(member);
    const choice = randomInteger(prng, 0, 99);
    if (choice < 6) this.operator.propose(member);
    else if (choice < 10) this.operator.read(member);
    else if (choice < 70) this.#deliver(randomInteger(prng, 1, 6));
    else if (choice < 71)
      this.step(member, { kind: "unreachable", member: randomPick(prng, this.members).id });
    else if (choice < 72) this.crashes.retire(member);
    else if (randomChance(prng, mix.diskSpeed) && !this.#isSuspended(this.#stalledUntil, member))
      for (let left = randomInteger(prng, 1, 8); left > 0 && !this.#failed; left -= 1)
        this.#completeRandomIo(member);
  }

  /**
   * Changes the membership, sometimes together with a fault. By chance alone, a change, a member in a rare
   * state and a partition would hardly ever coincide.
   */
  #change(member: SimulatedMember): void {
    const { prng } = this;
    const { established, configuration } = member.raft.status();
    if (
      established &&
      this.#partitionAtStep < this.#steps &&
      randomChance(prng, this.mix.faultDuringChange)
    ) {
      const id = randomPick(prng, configuration.incoming);
      this.#injectFaultDuringChange(this.members.find((each) => each.id === id)!);
    }
    if (!this.#failed) this.operator.change(member);
  }

  #injectFaultDuringChange(victim: SimulatedMember): void {
    const blocksApply = randomChance(this.prng, 0.5);
    // A repair is over in a few steps.
    this.#partitionAtStep =
      this.#steps + randomInteger(this.prng, 1, blocksApply ? CHANGE_STEPS : CHANGE_STEPS / 10);
    if (blocksApply) return victim.failNextEntry();
    if (!victim.running) return;
    this.crashes.crash(victim, 0.8);
    if (!this.#failed) this.start(victim);
  }

  #blockOrUnblock(member: SimulatedMember): void {
    if (!member.isBlocked) member.failNextEntry();
    else if (randomChance(this.prng, 0.5)) this.unblock(member);
    else this.step(member, { kind: "snapshot-wanted" });
  }

  #completeRandomIo(member: SimulatedMember): void {
    this.guard(member, () => {
      const choice = randomInteger(this.prng, 0, 19);
      if (choice < 7) member.completeWrite();
      else if (choice < 12) member.completeApply();
      else if (choice < 14) member.completeFetch();
      else if (choice < 17) this.snapshotWork(member, !randomChance(this.prng, 0.2));
      else if (choice < 18 && randomChance(this.prng, 0.1)) member.closeAllViews();
      else if (member.raft.status().isStateIntact) this.crashes.syncState(member);
    });
  }

  #deliver(count: number): void {
    for (let delivered = 0; delivered < count; delivered += 1)
      for (const message of this.network.take()) this.arrive(message);
  }

  /** Tells a member that its leader is gone (true or not, perhaps late) or that it must campaign. */
  #reportLeaderLost(member: SimulatedMember): void {
    const { prng } = this;
    const { role, leader, term: current } = member.raft.status();
    const term = (randomChance(prng, 0.1) ? Math.max(0, current - 1) : current) as Term;
    const lost = randomChance(prng, 0.9) && leader !== undefined ? leader : randomPick(prng, this.members).id;
    this.step(member, { kind: "leader-lost", leader: lost, term });
    if (this.#failed) return;
    if (role === "follower" && leader !== undefined && member.raft.status().leader === undefined)
      this.occurrences.record("leader given up");
    if (!randomChance(prng, 0.6)) return;
    this.step(member, { kind: "campaign", term });
    if (!this.#failed && member.raft.status().role === "pre-candidate")
      this.occurrences.record("campaign at once");
  }

  #partition(): void {
    const leader = this.members.find((member) => member.running && member.raft.status().role === "leader");
    this.network.partition(
      this.members.map(({ id }) => id),
      (leader ?? randomPick(this.prng, this.members)).id,
    );
  }

  #suspend(until: Map<MemberId, number>, member: SimulatedMember): void {
    until.set(member.id, this.#steps + randomInteger(this.prng, 1, PAUSE_STEPS_MAX));
  }

  #isSuspended(until: ReadonlyMap<MemberId, number>, { id }: SimulatedMember): boolean {
    return (until.get(id) ?? 0) > this.#steps;
  }

  /** Ends all pauses and stalls. */
  resumeAll(): void {
    this.#pausedUntil.clear();
    this.#stalledUntil.clear();
  }

  #recordConfigurationChange(id: MemberId, { configuration, role }: RaftStatus): void {
    const before = this.#configurations.get(id);
    this.#configurations.set(id, configuration);
    if (before !== undefined && before !== configuration) {
      if (role === "leader") this.occurrences.record(isJoint(configuration) ? "joint change" : "change");
      if (this.#wasLeader.has(id) && !configuration.incoming.includes(id))
        this.occurrences.record("leader removed");
      if (configuration.incoming.length === 1 && before.incoming.length === 2)
        this.occurrences.record("shrunk to one");
    }
    if (role === "leader") this.#wasLeader.add(id);
    else this.#wasLeader.delete(id);
  }

  #recordStateInPartition(member: SimulatedMember): void {
    if (!member.running) return;
    const { occurrences } = this;
    const { repairUntil, isStateIntact } = member.raft.status();
    if (member.isBlocked) occurrences.record("change and cut, while a member is held");
    if (repairUntil !== undefined) occurrences.record("change and cut, while a member is in repair");
    if (!isStateIntact) occurrences.record("change and cut, while a member is damaged");
    if ([...member.snapshotWork].some(({ kind }) => kind === "fetch-snapshot"))
      occurrences.record("change and cut, while a member fetches a snapshot");
  }

  #recordEffect(role: Role, effect: RaftEffect): void {
    const { occurrences } = this;
    switch (effect.kind) {
      case "leadership":
        if (effect.role === "leader" && !effect.established) occurrences.record("election");
        return;
      case "persist":
        if (effect.truncateFrom !== undefined) occurrences.record("truncation");
        return;
      case "compact":
        return occurrences.record("compaction");
      case "install-snapshot":
        return occurrences.record("snapshot");
      case "fetch":
        return occurrences.record("fetch");
      case "read-ready":
        return occurrences.record(role === "leader" ? "read" : "forwarded read");
      case "proposal-refused":
        return occurrences.record(effect.reason === "configuration-pending" ? "change refused" : "refusal");
      case "transfer-ended":
        return occurrences.record(effect.outcome === "done" ? "transfer" : "transfer failed");
      default:
        return;
    }
  }
}
