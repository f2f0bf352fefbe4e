/** What happens to clusters and their data. */
import { highestRevisionIn, originOf } from "@quorate/backup";
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { ANCESTORS_MAX, isSameCluster, type Lineage } from "@quorate/lineage";
import { drawSettings, type Accident } from "./agent-accidents";
import { jump } from "./jump-checks";
import { Operator } from "./operator";
import { Site } from "./site";
import { Life, type State } from "./truth";
import { SECOND } from "./times";
import type { World } from "./world";

const SITES_MAX = 3;

export function foundCluster(world: World<Site>, clusterId = idLike(world, undefined)): void {
  const life = begin(world, "founded", { clusterId, mark: world.draw(), ancestors: [] });
  burst(world, life);
  addSite(world, life);
}

/** Flags can repeat a cluster id, but not the random one of a recovery, which therefore has no mark. */
function idLike(world: World<Site>, other: Lineage | undefined): bigint {
  return other?.mark === undefined ? BigInt(0xc00 + world.draw()) : other.clusterId;
}

function begin(world: World<Site>, how: string, lineage: Lineage, source?: State): Life {
  const life = new Life(`life${world.draw()}`, lineage, source, () => world.date());
  const from =
    source && ` from ${source.life.name} at revision ${source.last.revision}, index ${source.index}`;
  world.trace(
    `${life.name} is ${how}${from ?? ""}: cluster ${lineage.clusterId.toString(16)}-${lineage.mark?.toString(16)}`,
  );
  life.apply(); // its first election
  return life;
}

function addSite(world: World<Site>, life: Life): void {
  if (world.sites.size === SITES_MAX) retire(world, randomPick(world.prng, [...world.sites]));
  const site = new Site(world, life, drawSettings(world));
  world.trace(`${site.name} runs ${life.name}`, site.settings);
  world.sites.add(site);
  site.startAgent();
}

function retire(world: World<Site>, site: Site): void {
  for (const agent of site.agents) agent.kill();
  world.sites.delete(site);
}

function burst(world: World<Site>, life: Life, count = randomInteger(world.prng, 0, 30)): void {
  for (let done = 0; done < count; done += 1) world.write(life);
}

function compact(world: World<Site>, life: Life): void {
  const { last, compactRevision } = life.state;
  const revision = last.revision - randomPick(world.prng, [0, 1, 5, 20]);
  if (revision > Math.max(1, compactRevision)) life.apply({ compactRevision: revision });
  world.trace(`${life.name} is at revision ${last.revision}, compacted up to ${life.state.compactRevision}`);
}

/** The agents run on, start again with the members, or start again within their processes as they do for another cluster. */
function replaceData(world: World<Site>, site: Site, life: Life): void {
  const { prng } = world;
  const { lineage } = site.life;
  const isUnrelated = !isSameCluster(lineage, life.lineage) && life.lineage.ancestors.length === 0;
  site.restartWith(life, randomInteger(prng, 2, 8) * SECOND);
  const how = randomPick(prng, ["run on", "are killed", "start again"]);
  world.trace(`${site.name} runs ${life.name}, and its agents ${how}`);
  for (const agent of how === "run on" ? [] : [...site.agents]) {
    if (how === "are killed") agent.kill();
    else agent.stop();
    site.startAgent(how === "start again" && isUnrelated);
  }
}

function oldCopy(world: World<Site>, site: Site): State {
  const copies = site.copies.filter(({ life }) => isSameCluster(life.lineage, site.life.lineage));
  return randomPick(world.prng, [site.life.state, ...copies.slice(-12)]);
}

/** Asks for a backup, and waits for less or more than the agent does. */
async function requestDuring(world: World<Site>, site: Site): Promise<void> {
  site.requestBackup(randomChance(world.prng, 0.5));
  await world.pass(randomPick(world.prng, [5, 70]) * SECOND);
  world.disturb();
}

export const CLUSTER_ACCIDENTS = {
  "the load changes": (world, site) => {
    site.writeChance = randomPick(world.prng, [0, 0, 0.03, 0.1, 0.4]);
    burst(world, site.life);
  },
  "a leader is elected": (_, site) => site.life.apply(),
  "the history is compacted": (world, { life }) => {
    if (randomChance(world.prng, 0.5)) burst(world, life);
    compact(world, life);
  },
  "a member lags": (_, site) => void (site.lagging = site.life.state),
  "users or quotas change": (world, site) => {
    world.changeAccess(site.life);
    if (randomChance(world.prng, 0.5)) burst(world, site.life);
  },
  "only a member that lags is not busy": async (world, site) => {
    site.lagging ??= site.life.state;
    burst(world, site.life);
    for (const member of site.members.slice(0, 2)) site.busy.add(member);
    await requestDuring(world, site);
    site.busy.clear();
  },
  "the members replay their logs": async (world, site) => {
    if (site.partition !== undefined) return;
    const { state } = site.life;
    const from = world.time.now();
    burst(world, site.life);
    site.replayFrom(state);
    await requestDuring(world, site);
    [site.replaying, site.lastPartition] = [undefined, { from, to: world.time.now() }];
  },
  "the agents are cut off from the majority": (world, site) => {
    if (site.partition !== undefined) return;
    const at = world.time.now();
    site.partition = { at, state: randomChance(world.prng, 0.7) ? site.life.state : undefined };
    site.writeChance ||= 0.1;
    const { partition } = site;
    world.time.setTimer(randomPick(world.prng, [5, 30, 150]) * SECOND, () => {
      if (site.partition !== partition) return;
      world.trace(`the partition of ${site.name} ends`);
      world.disturb();
      [site.partition, site.lastPartition] = [undefined, { from: at, to: world.time.now() }];
    });
  },
  "another cluster of the name begins": (world, site) =>
    foundCluster(world, idLike(world, randomPick(world.prng, [site.life.lineage, undefined]))),
  "a cluster is shut down": (world, site) => void (world.sites.size > 1 && retire(world, site)),
  "the disk is emptied": (world, site) => {
    const clusterId = idLike(world, site.life.lineage);
    replaceData(world, site, begin(world, "founded", { clusterId, mark: world.draw(), ancestors: [] }));
  },
  "the data are rolled back": (world, site) => {
    const lost = site.life.state.last.revision;
    const life = begin(world, "rolled back", site.life.lineage, oldCopy(world, site));
    if (randomChance(world.prng, 0.5)) {
      // It overtakes its backups before an agent sees it.
      burst(world, life, Math.max(0, lost - life.state.last.revision) + randomInteger(world.prng, 0, 5));
      if (randomChance(world.prng, 0.3)) compact(world, life);
    }
    replaceData(world, site, life);
  },
  "the cluster is recovered": async (world, site) => {
    const { prng } = world;
    const source = randomPick(prng, [
      site.life.state,
      site.copies.findLast(({ life }) => life === site.life) ?? site.life.state,
    ]);
    const { clusterId, mark, ancestors } = site.life.lineage;
    const fork = { term: 1, index: source.index, revision: source.last.revision };
    const { manifests } = await new Operator(world).repository.list();
    const nextRevision = jump(world, site, source, highestRevisionIn(manifests));
    const replaced = { clusterId, mark, fork, replacedAt: site.date(), nextRevision };
    const lineage = {
      clusterId: idLike(world, undefined),
      ancestors: [replaced, ...ancestors].slice(0, ANCESTORS_MAX),
    };
    const life = begin(world, "recovered", lineage, source);
    world.write(life, nextRevision - fork.revision);
    // At another site, the abandoned cluster goes on.
    if (randomChance(prng, 0.5)) addSite(world, life);
    else replaceData(world, site, life);
  },
  "a backup is restored": async (world, site) => {
    const { prng, ledger } = world;
    const operator = new Operator(world);
    const contents = await operator.repository.list();
    if (contents.histories.length === 0) return;
    const { id: history, made } = randomPick(prng, contents.histories);
    const { revision } = randomPick(prng, made);
    const target = randomPick(prng, [
      "newest",
      { revision },
      { revision: Math.max(1, revision - 1) },
    ] as const);
    const restored = await operator.restore({ target, history }, "later");
    if (restored instanceof Error) return;
    const { plan, last, access } = restored;
    const { state } = ledger.backups.get(plan.point.chain.at(-1)!.id)!;
    const clusterId = idLike(world, randomPick(prng, [state.life.lineage, undefined]));
    const hasJumped = randomChance(prng, 0.7); // otherwise with --keep-revisions
    const origin = { ...originOf(plan), ...(hasJumped && { hasJumped }) };
    const compactRevision = Math.min(state.compactRevision, last.revision);
    const source = { life: state.life, last, access, index: plan.point.index, compactRevision };
    const life = begin(world, "restored", { clusterId, mark: world.draw(), ancestors: [], origin }, source);
    if (hasJumped)
      world.write(life, jump(world, site, source, highestRevisionIn(contents.manifests)) - last.revision);
    if (randomChance(prng, 0.5)) addSite(world, life);
    else replaceData(world, site, life);
  },
} satisfies Record<string, Accident>;
