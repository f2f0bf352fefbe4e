import { randomPick } from "@quorate/base";
import {
  ancestorsOf,
  compareLogEnds,
  findSignOfLife,
  isCautious,
  KEEP_GRACE_MS,
  lineageOf,
  mostUpToDateFirst,
  signOfLifeText,
  splitOf,
  successionOf,
  urlsAfterRecovery,
  withLossConfirmed,
  type Ancestor,
  type FoundData,
  type Survey,
} from "@quorate/lifecycle";
import { objectsOf, roleIn } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import { allCanApply, SINCE } from "@quorate/state-machine";
import { foundIn, hasCopy, setAsideAt, settingAside } from "./copies";
import { appliedOf, endOf, firstEntry, lastOf, type Holder } from "./data";
import { checkChoice, checkWitnessLines } from "./loss-check";
import { Machine } from "./machine";

type Holders = ReadonlyMap<FoundData, Holder>;

/**
 * `quorate recover` on a machine. If a fuller copy is elsewhere, the operator goes there, unless `insists` gives `--use`.
 *
 * @returns Why nothing was done.
 */
export function recover(machine: Machine, insists = false, rival?: Ancestor): string | undefined {
  const { disk, world } = machine;
  if ((disk.order ?? disk.succession) !== undefined) return undefined;
  if (rival === undefined && splitAt(machine) !== undefined) return "split brain";
  if (disk.etcd !== undefined) return "the folder has the data of etcd";
  const backup = world.backup?.disk.record.identity?.cluster === clusterOf(machine) ? [world.backup!] : [];
  const local = [
    ...(hasCopy(machine) ? [machine] : []),
    ...(rival ? [] : [...backup, ...setAsideAt(machine)]),
  ];
  if (local.length === 0) return "there is no copy";
  const { survey, holders } = surveyFrom(machine, local);
  const reason = rival && survey.led === undefined ? undefined : findSignOfLife(survey);
  if (reason !== undefined) return signOfLifeText(reason);
  const chosen = insists
    ? randomPick(world.prng, survey.copies.slice(0, local.length))
    : mostUpToDateFirst(survey.copies)[0]!;
  const holder = holders.get(chosen)!;
  if (holder instanceof Machine && holder !== machine) return recover(holder, false, rival);
  checkChoice(chosen, survey, holders, !insists);
  checkWitnessLines(chosen, holder, survey, world.objects);
  const canFollow = allCanApply(lastOf(holder.disk.data!).membership, SINCE.recovery);
  const isInPlace =
    holder === machine && disk.fence === undefined && (canFollow || world.isApart || rival !== undefined);
  if (isInPlace) orderInPlace(machine, chosen, survey, holders, rival);
  else if (rival !== undefined) return "--keep needs whole data";
  else stage(machine, chosen, survey, holders);
  if (!isCautious(disk.record)) world.objects.delete(machine, survey.witnessObjects ?? []);
  return undefined;
}

/** `quorate recover --keep`. @returns Why nothing was done. */
export function keepSide(machine: Machine): string | undefined {
  const { disk, world, name } = machine;
  const split = splitAt(machine);
  if (split === undefined) return "no split brain";
  const rival = { clusterId: split.rival.clusterId, replacedAt: split.rival.orderedAt };
  if (split.isHeld) return recover(machine, false, rival);
  world.note(`${name} keeps its side`);
  giveUp(machine, rival);
  const lineage = withLossConfirmed(lineageOf(disk.record, split.clusterId), rival, world.now);
  disk.succession ??= { lineage, isSource: false };
  return undefined;
}

function splitAt({ disk: { record, data } }: Machine): ReturnType<typeof splitOf> {
  return data && record.retirement?.clusterId !== data.clusterId
    ? splitOf(record, data.clusterId)
    : undefined;
}

function giveUp({ world }: Machine, { clusterId }: Ancestor): void {
  world.confirmLoss(
    world.origins.filter(({ identity }) => identity?.clusterId === clusterId),
    world.now + KEEP_GRACE_MS + 1000,
  );
}

function orderInPlace(
  machine: Machine,
  chosen: FoundData,
  { members }: Survey,
  holders: Holders,
  rival: Ancestor | undefined,
): void {
  const { world, disk, name, url } = machine;
  const inUse = [...holders].filter(([, { kind }]) => kind !== "set-aside");
  const { revision } = appliedOf(disk.data!);
  const succession = successionOf({
    ...{
      clusterId: 2n * world.nextId() + 1n,
      source: chosen.lineage,
      at: world.now,
      revision: revision + 1,
      isFailover: false,
    },
    fork: { ...chosen.last, revision },
    others: inUse.map(([{ lineage }]) => ({ ...lineage, ancestors: [] })),
    ...urlsAfterRecovery(
      disk.record,
      [url],
      members.flatMap(({ peerUrls }) => peerUrls),
    ),
  });
  world.confirmLoss(inUse.map(([, holder]) => holder.disk.data!.origin!));
  if (rival !== undefined) giveUp(machine, rival);
  world.note(`${name} is recovered in place`);
  disk.succession = {
    ...succession,
    lineage: rival ? withLossConfirmed(succession.lineage, rival, world.now) : succession.lineage,
  };
}

function clusterOf({ disk, flags }: Machine): string {
  return disk.record.identity?.cluster ?? flags.cluster;
}

/** @param local The copies that this machine can read. The first one names the members. */
function surveyFrom(machine: Machine, local: readonly Holder[]): { survey: Survey; holders: Holders } {
  const own = local[0]!.disk.data!;
  const node = local[0] === machine ? machine.node : undefined;
  const listed = node?.membership ?? lastOf(own).membership;
  // A member that runs asks the others through its broker, and the list of the fullest copy counts.
  const heard =
    node?.peers().filter(({ id, data }) => data.commit > 0 && listed.members.some((one) => one.id === id)) ??
    [];
  const [fullest] = [...(node ? [node] : []), ...heard].sort((a, b) =>
    compareLogEnds(endOf(b.data), endOf(a.data)),
  );
  const { members: all, configuration } = fullest?.membership ?? listed;
  const members = all.map((member) => ({ ...member, role: roleIn(configuration, member.id) }));
  const joint = configuration.outgoing.length > 0 ? configuration : undefined;
  const others = [...listed.members, ...members]
    .flatMap(({ peerUrls }) => machine.world.network.reach(machine, peerUrls[0]!) ?? [])
    .filter((other) => other !== machine && other.node?.data.origin === own.origin);
  const holders = new Map(
    [...local, ...new Set(others)].map((one) => [copyIn(one, local.includes(one)), one]),
  );
  const nodes = [...(node ? [node] : []), ...others.map((other) => other.node!)];
  const copies = [...holders.keys()];
  const gaps = members
    .filter(({ id }) => !copies.some(({ memberId }) => memberId === id))
    .map(({ id, name }) => ({ name, memberId: id, why: "no answer" }));
  const led = nodes.find(({ leader }) => leader !== undefined)?.machine.name;
  const witnessObjects = Object.values(objectsOf(configuration));
  return {
    holders,
    survey: { members, joint, witnessObjects, copies, gaps, led, running: nodes.map(({ id }) => id) },
  };
}

function copyIn(holder: Holder, isHere: boolean): FoundData {
  const stored = holder.disk.data!.compacted === undefined ? "whole" : "compacted";
  const found = foundIn(holder, holder instanceof Machine && holder.node ? "running" : stored);
  return isHere && holder.kind !== "backup" ? { ...found, folder: holder.name } : found;
}

function stage(machine: Machine, chosen: FoundData, { members }: Survey, holders: Holders): void {
  const { world, disk, name, url } = machine;
  const { record } = disk;
  const data = holders.get(chosen)!.disk.data!;
  const memberId = (disk.data?.memberId ??
    machine.flags.givenIds?.memberId ??
    record.identity?.memberId ??
    world.nextId()) as MemberId;
  const clusterId = 2n * world.nextId() + 1n;
  const own = record.identity ? [lineageOf(record, record.identity.clusterId)] : [];
  const inUse = [...holders].filter(([, { kind }]) => kind !== "set-aside");
  const replaced = [
    data.origin!,
    ...inUse.map(([, holder]) => holder.disk.data!.origin!),
    ...own.flatMap((lineage) => world.originsOf(lineage)),
  ];
  const origin = world.newOrigin("recovered", [...replaced, ...replaced.flatMap(({ replaces }) => replaces)]);
  const others = [...own, ...inUse.map(([{ lineage }]) => ({ ...lineage, ancestors: [] }))];
  const fork = { ...endOf(data), revision: appliedOf(data).revision };
  const listed = members.flatMap(({ peerUrls }) => peerUrls);
  const log = [
    firstEntry(clusterId, [{ id: memberId, name, peerUrls: [url], clientUrls: [] }], lastOf(data)),
  ];
  const ids = { memberId, clusterId };
  world.recoveries.push({ origin, writes: lastOf(data).writes });
  world.confirmLoss(origin.replaces);
  world.note(`${name} is recovered from ${chosen.name} as ${origin.name}`);
  disk.order = {
    data: { ...ids, origin, term: 1, commit: 1, starts: 0, log },
    setAside: settingAside(disk),
    record: {
      hasBegun: true,
      identity: { ...ids, name, cluster: clusterOf(machine), origin: "founder", hasRun: true, peers: [] },
      admission: record.admission?.memberId === memberId ? record.admission : undefined,
      lineage: {
        clusterId,
        ancestors: ancestorsOf(chosen.lineage, fork, others, world.now),
        restoredIndex: fork.index,
      },
      formerPeers: urlsAfterRecovery(record, [url], listed).formerPeers,
    },
  };
}
