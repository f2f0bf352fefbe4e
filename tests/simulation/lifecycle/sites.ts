import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { withRecoveryIntent, createSourceIntent, storedRecoveryIntent } from "@quorate/lifecycle";
import { isVoter } from "@quorate/quorum";
import { planFailover } from "../../../services/raft-node/src/sites/failover-rules";
import { planSwitch, type SiteSurvey } from "../../../services/raft-node/src/sites/site-rules";
import { lastAppliedEntry, endOf, includesWrites, lastEntry, storeRecord } from "./data";
import { addedFlags, contactFlags } from "./flags";
import type { Machine } from "./machine";
import type { Node } from "./node";
import { check } from "./violation";
import type { World } from "./world";

const SITES = ["a", "b", "a", "b", "c"];

/** The operator's commands for sites, and the faults of whole sites. They mix with the other accidents. */
export class SiteOperator {
  constructor(
    private readonly world: World,
    private readonly tick: () => Promise<void>,
  ) {}

  async addStandbys(): Promise<void> {
    const { world } = this;
    const { prng } = world;
    await this.#advance(10);
    for (const site of randomPick(prng, ["b", "bb", "bbb", "bbc"])) {
      const [leader] = world.leaders;
      if (leader === undefined) return;
      const id = world.nextId();
      const joins = world.autoHeal && !world.hasIdsInFlags;
      const machine = world.addMachine(
        joins
          ? { mustJoin: true, requestedRole: "standby", ...contactFlags(leader.machine) }
          : addedFlags(id, leader),
      );
      machine.placement = { site, leaderPriority: 1, isStandby: true };
      const member = { id, name: "", peerUrls: [machine.url], clientUrls: [] };
      if (joins || leader.command({ kind: "add", member, role: "learner", learnersMax: 8 })) machine.start();
      else world.lose(machine);
      await this.#advance(3);
    }
    for (const machine of world.machines)
      machine.placement = { ...machine.placement, leaderPriority: randomPick(prng, [0, 1, 1, 2]) };
    await this.#advance(8);
  }

  /** @param machines Those of the operator's own cluster, without copies for staging. */
  async act(machines: readonly Machine[]): Promise<void> {
    const { world } = this;
    const { prng } = world;
    const site = randomPick(prng, SITES);
    const siteMachines = machines.filter(({ placement }) => placement.site === site);
    const others = machines.filter((machine) => !siteMachines.includes(machine));
    const action = randomPick(prng, ["switch", "switch", "cut", "kill", "return", "return", "failover"]);
    if (siteMachines.length === 0) return;
    world.recordEvent(`SITES ${action} for ${site}`);
    if (action === "return") {
      world.network.repair();
      for (const machine of machines) machine.start();
      return await this.#advance(randomPick(prng, [0, 20]));
    }
    if (action === "switch") return this.#switch(site, machines.find(({ node }) => node?.isLeader)?.node);
    if (action === "kill") for (const other of others) other.end();
    if (action === "cut") world.network.separate(siteMachines, others);
    await this.#advance(randomPick(prng, [1, 5]));
    failOver(world, site, randomPick(prng, siteMachines).node, true);
    if (randomChance(prng, 0.7)) return;
    // The operator repeats the command, at whatever step the first one is. Its source may be lost meanwhile.
    await this.#advance(randomInteger(prng, 0, 4));
    const source = machines.find(
      ({ disk }) => storedRecoveryIntent(disk.record)?.isSource ?? disk.record.lineage?.ancestors.length,
    );
    if (randomChance(prng, 0.5)) source?.end();
    await this.#advance(randomInteger(prng, 0, 4));
    failOver(world, site, randomPick(prng, siteMachines).node, true);
  }

  #switch(site: string, leader: Node | undefined): void {
    const plan = leader && planSwitch(site, surveySites(leader), 0);
    if (plan !== undefined && "change" in plan) leader!.propose(plan.change);
  }

  async #advance(seconds: number): Promise<void> {
    for (let left = seconds; left > 0; left -= 1) await this.tick();
  }
}

/**
 * `quorate site failover`, as `SiteRequestHandler` carries it out.
 *
 * @returns The source, unless the command refuses.
 */
export function failOver(
  world: World,
  site: string,
  queried: Node | undefined,
  mayBeKilled = false,
): Machine | undefined {
  if (queried === undefined || queried.isFenced) return undefined;
  const survey = surveySites(queried);
  const plan = planFailover({ site, dryRun: false }, survey, world.now);
  if ("refusal" in plan) return void world.recordEvent(plan.refusal);
  const responsive = [queried, ...queried.peers()];
  const { data, lineage } = responsive.find(({ id }) => id === plan.sourceId)!;
  check(
    plan.sites === undefined ||
      !data.origin!.hasRaftGuarantees ||
      responsive.every(
        ({ id, isStalled, data: other }) =>
          isStalled ||
          !isVoter(queried.membership.configuration, id) ||
          includesWrites(lastEntry(data).writes, lastEntry(other).writes & data.origin!.acknowledged),
      ),
    () => "a failover drops acknowledged writes of a voter that answers",
  );
  const source = world.machines.find(({ disk }) => disk.data === data)!;
  world.recordEvent(`${source.name} gets the order to fail over`);
  const clusterId = 2n * world.nextId() + 1n;
  const others = [...new Set(survey.reports.flatMap(({ abandoned = [] }) => abandoned))].map((id) => ({
    clusterId: id,
    ancestors: [],
  }));
  for (const { disk } of responsive.map(({ machine }) => machine))
    disk.record = {
      ...disk.record,
      proposedFailovers: [clusterId, ...(disk.record.proposedFailovers ?? [])].slice(0, 2),
    };
  const { revision } = lastAppliedEntry(data);
  const intent = createSourceIntent({
    ...{ clusterId, source: lineage, fork: { ...endOf(data), revision }, others, confirmedAt: world.now },
    ...{ sites: plan.sites, revision: plan.sites && revision + 1, isFailover: true },
  });
  world.confirmLoss([data.origin!, ...others.flatMap((other) => world.originsOf(other))]);
  storeRecord(source.disk, withRecoveryIntent(source.disk.record, intent));
  source.restart();
  if (!mayBeKilled || randomChance(world.prng, 0.7)) return source;
  source.host!.changesLeft = randomInteger(world.prng, 1, 6);
  world.interruptsUntil = world.now + 10_000;
  return source;
}

function surveySites(queried: Node): SiteSurvey {
  const reports = [queried, ...queried.peers()].map(
    ({ id, data, leader, isStalled, awaitsRecovery, machine }) => ({
      id,
      last: endOf(data),
      applied: data.commit,
      revision: lastAppliedEntry(data).revision,
      isSound: data.commit > 0 && !isStalled,
      isAwaiting: awaitsRecovery,
      hasLeader: leader !== undefined,
      abandoned: machine.disk.record.proposedFailovers,
    }),
  );
  return { membership: queried.membership, reports };
}
