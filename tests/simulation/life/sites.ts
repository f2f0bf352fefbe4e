import { randomChance, randomInteger, randomPick } from "@quorate/base";
import {
  judgeFailover,
  judgeSwitch,
  type SiteSurvey,
} from "../../../services/raft-node/src/sites/site-rules";
import { appliedOf, endOf } from "./data";
import { addedFlags, contactFlags } from "./flags";
import type { Machine } from "./machine";
import type { Node } from "./node";
import type { World } from "./world";

const SITES = ["a", "b", "a", "b", "c"];

/** What an operator does with sites, and what happens to them. It mixes with the other accidents. */
export class SiteOperator {
  /** The newest comes first. */
  readonly #orders: { readonly clusterId: bigint; readonly agreeing: readonly Node[] }[] = [];

  constructor(
    private readonly world: World,
    private readonly tick: () => Promise<void>,
  ) {}

  async addStandbys(): Promise<void> {
    const { world } = this;
    const { prng } = world;
    await this.#pass(10);
    for (const site of randomPick(prng, ["b", "bb", "bbb", "bbc"])) {
      const [leader] = world.leaders;
      if (leader === undefined) return;
      const id = world.nextId();
      const joins = world.autoHeal && !world.givesIds;
      const machine = world.addMachine(
        joins
          ? { mustJoin: true, requestedRole: "standby", ...contactFlags(leader.machine) }
          : addedFlags(id, leader),
      );
      machine.placement = { site, leaderPriority: 1, isStandby: true };
      const member = { id, name: "", peerUrls: [machine.url], clientUrls: [] };
      if (joins || leader.command({ kind: "add", member, role: "learner", learnersMax: 8 })) machine.start();
      else world.lose(machine);
      await this.#pass(3);
    }
    for (const machine of world.machines)
      machine.placement = { ...machine.placement, leaderPriority: randomPick(prng, [0, 1, 1, 2]) };
    await this.#pass(8);
  }

  /** @param machines Those of the operator's own cluster, without copies for staging. */
  async act(machines: readonly Machine[]): Promise<void> {
    const { world } = this;
    const { prng } = world;
    const site = randomPick(prng, SITES);
    const here = machines.filter(({ placement }) => placement.site === site);
    const others = machines.filter((machine) => !here.includes(machine));
    const action = randomPick(prng, ["switch", "switch", "cut", "kill", "return", "return", "failover"]);
    if (here.length === 0) return;
    world.note(`SITES ${action} for ${site}`);
    if (action === "return") {
      world.network.repair();
      for (const machine of machines) machine.start();
      return await this.#pass(randomPick(prng, [0, 20]));
    }
    if (action === "switch") return this.#switch(site, machines.find(({ node }) => node?.leads)?.node);
    if (action === "kill") for (const other of others) other.end();
    if (action === "cut") world.network.separate(here, others);
    await this.#pass(randomPick(prng, [1, 5]));
    this.#failOver(site, randomPick(prng, here).node);
  }

  #switch(site: string, leader: Node | undefined): void {
    const plan = leader && judgeSwitch(site, surveyAt(leader), 0);
    if (plan !== undefined && "change" in plan) leader!.propose(plan.change);
  }

  /** Here an order counts as abandoned at once, so second failovers are frequent. */
  #failOver(site: string, asked: Node | undefined): void {
    const { world } = this;
    if (asked === undefined || asked.awaitsFailover) return;
    const plan = judgeFailover({ site, dryRun: false }, surveyAt(asked));
    if ("refusal" in plan) return world.note(plan.refusal);
    const chosen = [asked, ...asked.peers()].find(({ id }) => id === plan.sourceId)!;
    const source = world.machines.find(({ node }) => node === chosen)!;
    world.note(`${source.name} gets the order to fail over`);
    const [clusterId, agreeing] = [2n * world.nextId() + 1n, [asked, ...asked.peers()]];
    const abandoned = this.#orders
      .filter((order) => order.agreeing.some((node) => agreeing.includes(node)))
      .map((order) => order.clusterId);
    this.#orders.unshift({ clusterId, agreeing });
    const held = { ...endOf(source.disk.data!), revision: appliedOf(source.disk.data!).revision };
    source.disk.record = {
      ...source.disk.record,
      failoverOrder: { clusterId, held, abandoned, orderedAt: world.now },
    };
    source.restart();
    if (randomChance(world.prng, 0.3)) source.host!.changesLeft = randomInteger(world.prng, 1, 6);
  }

  async #pass(seconds: number): Promise<void> {
    for (let left = seconds; left > 0; left -= 1) await this.tick();
  }
}

function surveyAt(asked: Node): SiteSurvey {
  const reports = [asked, ...asked.peers()].map(({ id, data, leader, isStalled, awaitsFailover }) => ({
    id,
    last: endOf(data),
    applied: data.commit,
    revision: appliedOf(data).revision,
    isSound: data.commit > 0 && !isStalled && !awaitsFailover,
    hasLeader: leader !== undefined,
  }));
  return { membership: asked.membership, reports };
}
