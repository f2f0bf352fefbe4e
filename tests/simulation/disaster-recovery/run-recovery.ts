import { hexId, maxOf, messageOf, randomChance, randomInteger, randomPick } from "@quorate/base";
import { HistoryViolation } from "../../consistency/checkers/violation";
import { Clients, type AcknowledgedWrite } from "./clients";
import type { Machine } from "./machine";
import { Operator } from "./operator";
import { World } from "./world";

/** After its last fault, a command must work within so many tries. */
const TRIES = 3;
/** Within this time all members notice that their leader is gone. */
const LEADER_LOSS_DETECTION_MS = 4000;

/**
 * Runs one seed of the recovery simulation.
 *
 * @throws {HistoryViolation} A check failed. The message has the whole trace.
 */
export async function runRecovery(seed: number): Promise<void> {
  const world = new World(seed);
  try {
    await new RecoveryScenario(world).run();
  } catch (error) {
    throw new HistoryViolation(`seed ${seed}: ${messageOf(error)}\n${world.traceLines.join("\n")}`, {
      cause: error,
    });
  }
}

/** A cluster loses its quorum, an operator recovers it against faults, and then the lost machines return. */
class RecoveryScenario {
  readonly #clients: Clients;
  readonly #operator: Operator;
  /** The machines that the operator reaches during the outage. */
  #survivors: Machine[] = [];
  readonly #failsOver: boolean;

  constructor(private readonly world: World) {
    this.#clients = new Clients(world);
    this.#operator = new Operator(world);
    this.#failsOver = world.hasSites && randomChance(world.prng, 0.75);
  }

  async run(): Promise<void> {
    const { world } = this;
    const { prng, machines } = world;
    for (const machine of machines) machine.start();
    if (!(await world.until(() => this.#isFullyHealthy(), 60_000)))
      throw new HistoryViolation("no cluster begins");
    await world.advance(3000);
    await this.#loseQuorum();
    const before = this.#clients.writes.filter(({ sentAt }) => sentAt < world.now - LEADER_LOSS_DETECTION_MS);
    for (let faults = randomInteger(prng, 0, 2); faults > 0; faults -= 1) await this.#runCommandWithFault();
    // Otherwise the lost machines return in the middle of the recovery.
    if (randomChance(prng, 0.8)) {
      await this.#repeatCommand();
      await this.#expectWritesPreserved(this.#anySurvivor(), before);
    }
    await world.advance(randomPick(prng, [0, 2000, 8000]));
    await this.#returnLostMachines();
    await this.#settle();
    await this.#checkHistory();
  }

  async #loseQuorum(): Promise<void> {
    const { world } = this;
    const { prng, machines } = world;
    const standbys = machines.slice(3);
    const voter = randomPick(prng, machines.slice(0, 3));
    this.#survivors = world.hasSites && randomChance(prng, 0.5) ? standbys : [...standbys, voter];
    // The copies differ: some survivors miss the last writes.
    world.partition(randomPick(prng, [[], [randomPick(prng, this.#survivors)], standbys, standbys]));
    await world.advance(randomInteger(prng, 500, 3000));
    world.partition(this.#survivors);
    if (randomChance(prng, 0.6))
      for (const machine of machines) if (!this.#survivors.includes(machine)) machine.crash();
    await world.advance(LEADER_LOSS_DETECTION_MS);
  }

  /**
   * Crashes the command, its source or another survivor after a random step. The source may be lost for good.
   */
  async #runCommandWithFault(): Promise<void> {
    const { world } = this;
    const { prng } = world;
    const operator = this.#operator;
    if (!this.#failsOver && randomChance(prng, 0.5)) this.#anySurvivor().crash();
    const isTargetedCrash = randomChance(prng, 0.3);
    await this.#command(() => {
      if (isTargetedCrash) return;
      operator.stepsLeft = randomInteger(prng, 1, 6);
      const victim = randomChance(prng, 0.6) ? operator.source! : this.#anySurvivor();
      if (randomChance(prng, 0.7)) victim.stepsLeft = randomInteger(prng, 1, 7);
      else world.time.setTimer(randomInteger(prng, 0, 4000), () => victim.crash());
    });
    const { source } = operator;
    if (isTargetedCrash) {
      // The source dies when the other survivors have discovered its new cluster, and may still lack its log
      // entry.
      const others = this.#survivors.filter((machine) => machine !== source && machine.process !== undefined);
      const aware = new Set<Machine>();
      await world.until(() => {
        for (const machine of others)
          if (machine.volume.record.notedSuccessor !== undefined) aware.add(machine);
        return aware.size === others.length;
      }, 4000);
      source?.crash();
    }
    await world.advance(4000);
    operator.stepsLeft = Infinity;
    for (const machine of world.machines) machine.stepsLeft = Infinity;
    if (source === undefined || source.process !== undefined || !world.hasSites) return;
    if (world.liveMachines.length === world.machines.length && randomChance(prng, 0.5)) {
      source.isLost = true;
      world.trace(`${source.name} is lost for good`);
    }
    // If the source is not lost, it may stay away, and return with its recovery intent after the command was
    // repeated.
    if (source.isLost || (this.#survivors.length > 2 && randomChance(prng, 0.5)))
      this.#survivors = this.#survivors.filter((machine) => machine !== source);
  }

  async #repeatCommand(): Promise<void> {
    const { world } = this;
    for (const machine of this.#survivors) machine.start();
    await world.advance(3000);
    for (let tries = 0; !this.#serves(this.#survivors); tries += 1) {
      if (tries === TRIES) throw new HistoryViolation("the repeated command is a dead end");
      await this.#command(() => undefined);
      await world.until(() => this.#serves(this.#survivors), 20_000);
    }
  }

  #command(beforeIntent: () => void): Promise<void> {
    const machine = this.#anySurvivor();
    return this.#failsOver
      ? this.#operator.failOver(machine, beforeIntent)
      : this.#operator.recover(machine, false, {
          whilePrompting: () => this.#whilePromptIsOpen(),
          beforeStoringIntent: beforeIntent,
        });
  }

  /**
   * Survivors that had crashed return, and perhaps with more than the chosen copy. Or another operator
   * recovers the cluster.
   */
  async #whilePromptIsOpen(): Promise<void> {
    const { world } = this;
    if (!world.hasSlowOperator) return;
    if (randomChance(world.prng, 0.7)) for (const machine of this.#survivors) machine.start();
    else await this.#operator.recover(this.#anySurvivor(), false);
    await world.advance(randomInteger(world.prng, 0, 6000));
  }

  /** The lost machines return, and may serve on before they meet the survivors. */
  async #returnLostMachines(): Promise<void> {
    const { world } = this;
    const { prng, liveMachines: live } = world;
    const others = live.filter((machine) => !this.#survivors.includes(machine));
    const behavior = randomPick(prng, ["meet", "meet", "serve on", "serve on", "recover too"] as const);
    if (behavior === "serve on") {
      if (randomChance(prng, 0.4)) for (const machine of this.#survivors) machine.crash();
      for (const machine of others) machine.start();
    } else if (behavior === "recover too") {
      // A second operator knows nothing of the first one.
      const chosen = randomPick(
        prng,
        others.filter((machine) => !world.areLinked(machine, this.#survivors[0]!)),
      );
      for (const machine of others) machine.crash();
      await this.#operator.recover(chosen, false);
      chosen.start();
    }
    if (behavior !== "meet") await world.advance(randomInteger(prng, 2000, 10_000));
    world.partition([]);
    if (randomChance(prng, 0.5)) randomPick(prng, live).stepsLeft = randomInteger(prng, 1, 6);
    for (const machine of live) world.time.setTimer(randomInteger(prng, 0, 3000), () => machine.start());
    await world.advance(6000);
  }

  /**
   * The operator starts all that is down, keeps a random side of a split brain, and recovers a cluster
   * without a leader.
   */
  async #settle(): Promise<void> {
    const { world } = this;
    const { prng, liveMachines: live } = world;
    for (let tries = 0; ; tries += 1) {
      for (const machine of live) {
        machine.stepsLeft = Infinity;
        machine.start();
      }
      if (await this.#becomesHealthy()) return;
      if (tries === TRIES)
        throw new HistoryViolation(`no single cluster with all members: ${this.#describe()}`);
      const sides = live.filter(({ volume }) => volume.record.splitBrain.state !== "none");
      if (sides.length > 0) {
        this.#operator.stepsLeft = tries === 0 ? randomInteger(prng, 1, 3) : Infinity;
        await this.#operator.recover(randomPick(prng, sides), true);
      } else if (!live.some(({ node }) => node?.raftStatus.leader !== undefined))
        await this.#command(() => undefined);
    }
  }

  /**
   * Waits until the cluster is fully healthy. It checks for rival clusters only every ten seconds, so it must
   * stay healthy for a while.
   */
  async #becomesHealthy(): Promise<boolean> {
    const { world } = this;
    if (!(await world.until(() => this.#isFullyHealthy(), 30_000))) return false;
    this.#clients.startAllWriters();
    return !(await world.until(() => !this.#isFullyHealthy(), 3000));
  }

  async #checkHistory(): Promise<void> {
    const { clusterId } = this.world.liveMachines[0]!.node!.status();
    const writes = [...this.#clients.writes];
    const revision = await this.#expectWritesPreserved(this.world.liveMachines[0]!, writes);
    const own = writes.filter((write) => write.clusterId === clusterId);
    if (own.at(-1)?.key !== writes.at(-1)!.key)
      throw new HistoryViolation("the last cluster takes no writes");
    // A cluster that outlives an unused recovery makes no jump. It can't know that an earlier recovery, which
    // is lost, had clients.
    const hasOutlived = this.world.liveMachines.some(
      ({ volume }) => volume.record.lineage?.outlived !== undefined,
    );
    const highestSeen = maxOf((hasOutlived ? own : writes).map((write) => write.revision));
    if (revision < highestSeen)
      throw new HistoryViolation(`the revision goes back from ${highestSeen} to ${revision}`);
  }

  /**
   * Checks that the cluster of this machine has all writes that the operator has not given up.
   *
   * @returns Its revision.
   */
  async #expectWritesPreserved({ node }: Machine, writes: readonly AcknowledgedWrite[]): Promise<number> {
    const { keys, revision } = await this.#clients.read(node!.status().clusterId);
    const lost = writes.filter((write) => !keys.has(write.key) && !this.#operator.hasAcceptedLossOf(write));
    if (lost.length > 0)
      throw new HistoryViolation(
        `${lost.length} acknowledged writes are lost unasked, first ${lost[0]!.key} at revision ${lost[0]!.revision}`,
      );
    return revision;
  }

  /** Whether these machines serve as one cluster, under a leader among them. */
  #serves(machines: readonly Machine[]): boolean {
    const leader = machines.find(({ node }) => node?.raftStatus.role === "leader")?.node;
    const follows = ({ node, volume: { record, recoveryIntent: order } }: Machine): boolean =>
      node?.isServing === true &&
      record.splitBrain.state === "none" &&
      record.recovery.state !== "applying" &&
      order === undefined &&
      node.membership.clusterId === leader?.membership.clusterId &&
      node.raftStatus.leader === leader.raftStatus.memberId &&
      leader.membership.members.some(({ id }) => id === node.raftStatus.memberId);
    return machines.every(follows);
  }

  /**
   * Whether all live machines serve as one cluster. If no machine is lost, it must also have three voters
   * again.
   */
  #isFullyHealthy(): boolean {
    const { liveMachines: live, machines } = this.world;
    if (!this.#serves(live)) return false;
    const { incoming, outgoing } = live[0]!.node!.membership.configuration;
    return outgoing.length === 0 && (incoming.length === 3 || live.length < machines.length);
  }

  #anySurvivor(): Machine {
    return randomPick(this.world.prng, this.#survivors);
  }

  #describe(): string {
    const describe = ({ name, node }: Machine): string => {
      if (node === undefined) return `${name} waits`;
      const { clusterId, leader, members, healing = "" } = node.status();
      const listed = members.map(
        (member) => `${member.name} ${member.role}${member.id === leader ? " leads" : ""}`,
      );
      return `${name} is in ${hexId(clusterId)} (${listed.join(", ")}) ${healing}`;
    };
    return this.world.liveMachines.map(describe).join("; ");
  }
}
