import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { includesMajority } from "@quorate/quorum";
import { isJoint } from "@quorate/raft";
import { STORE_FAULTS, STORES } from "../simulated-witness";
import { doctor } from "./commands";
import type { Machine } from "./machine";
import { check } from "./violation";
import type { World } from "./world";

const ACTIONS = ["kill", "cut", "cut", "return", "return", "fail", "empty", "move", "remove"] as const;
const TAKE_OVER_SECONDS = 5;

/**
 * The operator's commands for a witness, and the faults of its store and of the halves. They mix with the
 * other accidents.
 */
export class WitnessOperator {
  constructor(
    private readonly world: World,
    private readonly tick: () => Promise<void>,
  ) {}

  /** @param machines Those of the operator's own cluster, without copies for staging. */
  async act(machines: readonly Machine[]): Promise<void> {
    const { world } = this;
    const { prng, witnessStore: objects, network } = world;
    const action = randomPick(prng, ACTIONS);
    const half = this.#pickHalf(machines);
    world.recordEvent(`WITNESS ${action}, with the half ${half.map(({ name }) => name).join()}`);
    switch (action) {
      case "kill":
        return half.forEach((machine) => machine.end());
      case "cut":
        return network.separate(
          half,
          machines.filter((machine) => !half.includes(machine)),
        );
      case "fail":
        for (const machine of randomPick(prng, [half, machines]))
          objects.faults.set(machine, randomPick(prng, STORE_FAULTS));
        return;
      case "empty":
        return objects.empty();
      case "return":
        network.repair();
        objects.faults.clear();
        for (const machine of machines) machine.start();
        return await this.#injectDuringChange(machines);
      case "move":
      case "remove":
        this.#setWitnessAddress(machines, action === "move" ? randomPick(prng, STORES) : "");
        return await this.#injectDuringChange(machines);
    }
  }

  /**
   * Checks that a fully healthy cluster has its fault tolerance: doctor says so, and it survives the loss of
   * half of its voters.
   */
  async checkFaultTolerance(): Promise<void> {
    const { world } = this;
    const [leader] = world.leaders;
    // The advice ends without a leader only if no copy of the data is left.
    if (leader === undefined) return;
    const problem = doctor(leader).find(({ subject }) => subject === "witness");
    check(problem === undefined, () => `no advice is left, but ${problem!.text}`);
    const { incoming } = leader.membership.configuration;
    if (leader.witness!.address === "" || incoming.length % 2 === 1) return;
    const voters = world.machines.filter(({ node }) => node !== undefined && incoming.includes(node.id));
    for (const machine of this.#pickHalf(voters)) world.lose(machine);
    for (let left = TAKE_OVER_SECONDS; left > 0; left -= 1) await world.tick();
    check(
      world.leaders.some(({ data }) => data.origin === leader.data.origin && data.commit === data.log.length),
      () => "half of the voters don't go on with an open witness",
    );
  }

  #setWitnessAddress(machines: readonly Machine[], address: string): void {
    const leader = machines.find(({ node }) => node?.isLeader)?.node;
    if (leader === undefined) return;
    const up = leader.acknowledging();
    const hasMajority = includesMajority(leader.membership.configuration.incoming, (id) =>
      up.some((node) => node.id === id),
    );
    const change = address === "" && !hasMajority ? undefined : leader.witness!.nextChange(up, address);
    if (change !== undefined) leader.propose(change);
  }

  /**
   * Sometimes injects a fault during a change of the witness key. Such a change takes three seconds here, so
   * few accidents would hit one by chance.
   */
  async #injectDuringChange(machines: readonly Machine[]): Promise<void> {
    const { prng } = this.world;
    if (randomChance(prng, 0.5)) return;
    const isChanging = (): boolean =>
      machines.some(({ node }) => node && isJoint(node.membership.configuration));
    for (let left = 10; left > 0 && !isChanging(); left -= 1) await this.tick();
    if (randomChance(prng, 0.5)) await this.tick();
    await this.act(machines);
  }

  #pickHalf(machines: readonly Machine[]): Machine[] {
    const first = randomInteger(this.world.prng, 0, machines.length - 1);
    return machines.filter((_, index) => (first + index) % machines.length < machines.length >> 1);
  }
}
