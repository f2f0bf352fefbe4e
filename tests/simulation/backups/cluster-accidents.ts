/** Faults and events that hit clusters and their data. */
import { highestRevisionIn, originOf } from "@quorate/backup";
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { ANCESTORS_MAX, isSameCluster, type Lineage } from "@quorate/lineage";
import { randomSettings, type Accident } from "./agent-accidents";
import { checkedRevisionJump } from "./jump-checks";
import { Operator } from "./operator";
import { Site } from "./site";
import { ClusterTimeline, type State } from "./truth";
import { SECOND } from "./times";
import type { World } from "./world";

const SITES_MAX = 3;

export function bootstrapCluster(
  world: World<Site>,
  clusterId = reuseOrCreateClusterId(world, undefined),
): void {
  const timeline = beginTimeline(world, "founded", { clusterId, mark: world.nextId(), ancestors: [] });
  writeBurst(world, timeline);
  addSite(world, timeline);
}

/**
 * Returns the cluster id of `other` if it can be repeated, and otherwise a new one. Flags can repeat a
 * cluster id, but not the random id of a recovery, which therefore has no nonce.
 */
function reuseOrCreateClusterId(world: World<Site>, other: Lineage | undefined): bigint {
  return other?.mark === undefined ? BigInt(0xc00 + world.nextId()) : other.clusterId;
}

function beginTimeline(world: World<Site>, how: string, lineage: Lineage, source?: State): ClusterTimeline {
  const timeline = new ClusterTimeline(`life${world.nextId()}`, lineage, source, () => world.date());
  const from =
    source && ` from ${source.timeline.name} at revision ${source.last.revision}, index ${source.index}`;
  world.trace(
    `${timeline.name} is ${how}${from ?? ""}: cluster ${lineage.clusterId.toString(16)}-${lineage.mark?.toString(16)}`,
  );
  timeline.apply(); // its first election
  return timeline;
}

function addSite(world: World<Site>, timeline: ClusterTimeline): void {
  if (world.sites.size === SITES_MAX) retire(world, randomPick(world.prng, [...world.sites]));
  const site = new Site(world, timeline, randomSettings(world));
  world.trace(`${site.name} runs ${timeline.name}`, site.settings);
  world.sites.add(site);
  site.startAgent();
}

function retire(world: World<Site>, site: Site): void {
  for (const agent of site.agents) agent.kill();
  world.sites.delete(site);
}

function writeBurst(
  world: World<Site>,
  timeline: ClusterTimeline,
  count = randomInteger(world.prng, 0, 30),
): void {
  for (let done = 0; done < count; done += 1) world.write(timeline);
}

function compact(world: World<Site>, timeline: ClusterTimeline): void {
  const { last, compactRevision } = timeline.state;
  const revision = last.revision - randomPick(world.prng, [0, 1, 5, 20]);
  if (revision > Math.max(1, compactRevision)) timeline.apply({ compactRevision: revision });
  world.trace(
    `${timeline.name} is at revision ${last.revision}, compacted up to ${timeline.state.compactRevision}`,
  );
}

/**
 * Restarts the members of a site with other data. The agents keep running, are killed and restarted with the
 * members, or restart within their processes, as they do when they see another cluster.
 */
function replaceData(world: World<Site>, site: Site, timeline: ClusterTimeline): void {
  const { prng } = world;
  const { lineage } = site.timeline;
  const isUnrelated = !isSameCluster(lineage, timeline.lineage) && timeline.lineage.ancestors.length === 0;
  site.restartWith(timeline, randomInteger(prng, 2, 8) * SECOND);
  const how = randomPick(prng, ["run on", "are killed", "start again"]);
  world.trace(`${site.name} runs ${timeline.name}, and its agents ${how}`);
  for (const agent of how === "run on" ? [] : [...site.agents]) {
    if (how === "are killed") agent.kill();
    else agent.stop();
    site.startAgent(how === "start again" && isUnrelated);
  }
}

function pickOldCopy(world: World<Site>, site: Site): State {
  const copies = site.copies.filter(({ timeline }) => isSameCluster(timeline.lineage, site.timeline.lineage));
  return randomPick(world.prng, [site.timeline.state, ...copies.slice(-12)]);
}

/** Requests a backup, and lets either less or more time pass than the agent waits for a member. */
async function requestBackupAndWait(world: World<Site>, site: Site): Promise<void> {
  site.requestBackup(randomChance(world.prng, 0.5));
  await world.advance(randomPick(world.prng, [5, 70]) * SECOND);
  world.recordAccident();
}

export const CLUSTER_ACCIDENTS = {
  "the load changes": (world, site) => {
    site.writeChance = randomPick(world.prng, [0, 0, 0.03, 0.1, 0.4]);
    writeBurst(world, site.timeline);
  },
  "a leader is elected": (_, site) => site.timeline.apply(),
  "the history is compacted": (world, { timeline }) => {
    if (randomChance(world.prng, 0.5)) writeBurst(world, timeline);
    compact(world, timeline);
  },
  "a member lags": (_, site) => void (site.lagging = site.timeline.state),
  "users or quotas change": (world, site) => {
    world.changeAccess(site.timeline);
    if (randomChance(world.prng, 0.5)) writeBurst(world, site.timeline);
  },
  "only a member that lags is not busy": async (world, site) => {
    site.lagging ??= site.timeline.state;
    writeBurst(world, site.timeline);
    for (const member of site.members.slice(0, 2)) site.busy.add(member);
    await requestBackupAndWait(world, site);
    site.busy.clear();
  },
  "the members replay their logs": async (world, site) => {
    if (site.partition !== undefined) return;
    const { state } = site.timeline;
    const from = world.time.now();
    writeBurst(world, site.timeline);
    site.replayFrom(state);
    await requestBackupAndWait(world, site);
    [site.replaying, site.lastPartition] = [undefined, { from, to: world.time.now() }];
  },
  "the agents are cut off from the majority": (world, site) => {
    if (site.partition !== undefined) return;
    const at = world.time.now();
    site.partition = { at, state: randomChance(world.prng, 0.7) ? site.timeline.state : undefined };
    site.writeChance ||= 0.1;
    const { partition } = site;
    world.time.setTimer(randomPick(world.prng, [5, 30, 150]) * SECOND, () => {
      if (site.partition !== partition) return;
      world.trace(`the partition of ${site.name} ends`);
      world.recordAccident();
      [site.partition, site.lastPartition] = [undefined, { from: at, to: world.time.now() }];
    });
  },
  "another cluster of the name begins": (world, site) =>
    bootstrapCluster(
      world,
      reuseOrCreateClusterId(world, randomPick(world.prng, [site.timeline.lineage, undefined])),
    ),
  "a cluster is shut down": (world, site) => void (world.sites.size > 1 && retire(world, site)),
  "the disk is emptied": (world, site) => {
    const clusterId = reuseOrCreateClusterId(world, site.timeline.lineage);
    replaceData(
      world,
      site,
      beginTimeline(world, "founded", { clusterId, mark: world.nextId(), ancestors: [] }),
    );
  },
  "the data are rolled back": (world, site) => {
    const lost = site.timeline.state.last.revision;
    const timeline = beginTimeline(world, "rolled back", site.timeline.lineage, pickOldCopy(world, site));
    if (randomChance(world.prng, 0.5)) {
      // The rolled-back cluster passes the revision of its backups before an agent notices the rollback.
      writeBurst(
        world,
        timeline,
        Math.max(0, lost - timeline.state.last.revision) + randomInteger(world.prng, 0, 5),
      );
      if (randomChance(world.prng, 0.3)) compact(world, timeline);
    }
    replaceData(world, site, timeline);
  },
  "the cluster is recovered": async (world, site) => {
    const { prng } = world;
    const source = randomPick(prng, [
      site.timeline.state,
      site.copies.findLast(({ timeline }) => timeline === site.timeline) ?? site.timeline.state,
    ]);
    const { clusterId, mark, ancestors } = site.timeline.lineage;
    const fork = { term: 1, index: source.index, revision: source.last.revision };
    const { manifests } = await new Operator(world).repository.list();
    const nextRevision = checkedRevisionJump(world, site, source, highestRevisionIn(manifests));
    const replaced = { clusterId, mark, fork, replacedAt: site.date(), nextRevision };
    const lineage = {
      clusterId: reuseOrCreateClusterId(world, undefined),
      ancestors: [replaced, ...ancestors].slice(0, ANCESTORS_MAX),
    };
    const timeline = beginTimeline(world, "recovered", lineage, source);
    world.write(timeline, nextRevision - fork.revision);
    // At another site, the abandoned cluster goes on.
    if (randomChance(prng, 0.5)) addSite(world, timeline);
    else replaceData(world, site, timeline);
  },
  "a backup is restored": async (world, site) => {
    const { prng, ledger } = world;
    const operator = new Operator(world);
    const contents = await operator.repository.list();
    if (contents.histories.length === 0) return;
    const { id: history, ownBackups: made } = randomPick(prng, contents.histories);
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
    const clusterId = reuseOrCreateClusterId(world, randomPick(prng, [state.timeline.lineage, undefined]));
    const hasJumped = randomChance(prng, 0.7); // otherwise with --keep-revisions
    const origin = { ...originOf(plan), ...(hasJumped && { hasJumped }) };
    const compactRevision = Math.min(state.compactRevision, last.revision);
    const source = { timeline: state.timeline, last, access, index: plan.point.index, compactRevision };
    const timeline = beginTimeline(
      world,
      "restored",
      { clusterId, mark: world.nextId(), ancestors: [], origin },
      source,
    );
    if (hasJumped)
      world.write(
        timeline,
        checkedRevisionJump(world, site, source, highestRevisionIn(contents.manifests)) - last.revision,
      );
    if (randomChance(prng, 0.5)) addSite(world, timeline);
    else replaceData(world, site, timeline);
  },
} satisfies Record<string, Accident>;
