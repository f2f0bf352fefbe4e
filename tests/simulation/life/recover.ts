import { randomPick } from "@quorate/base";
import {
  admittedIdOf,
  ancestorsOf,
  compareLogEnds,
  findSignOfLife,
  KEEP_GRACE_MS,
  lineageOf,
  mayBeClone,
  mostUpToDateFirst,
  NO_RECORD,
  orderFor,
  retirementIn,
  signOfLifeText,
  splitBrainIn,
  urlsAfterRecovery,
  withLossConfirmed,
  type Ancestor,
  type FoundData,
  type Survey,
} from "@quorate/lifecycle";
import { objectsOf, roleIn } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import { foundIn, hasCopy, quarantinedAt, quarantining } from "./copies";
import { appliedOf, endOf, firstEntry, lastOf, type Holder } from "./data";
import { checkChoice, checkWitnessLines } from "./loss-check";
import { Machine } from "./machine";

type Holders = ReadonlyMap<FoundData, Holder>;

/**
 * `quorate recover` on a machine. If a fuller copy is elsewhere, the operator goes there, unless `insists` gives `--use`.
 *
 * @returns Why nothing was done.
 */
export function recover(machine: Machine, insists = false, otherSide?: Ancestor): string | undefined {
  const { disk, world } = machine;
  if ((disk.restoreOrder ?? disk.inPlaceOrder) !== undefined) return undefined;
  if (otherSide === undefined && splitAt(machine) !== undefined) return "split brain";
  if (disk.etcd !== undefined) return "the folder has the data of etcd";
  const backup = world.backup?.disk.record.identity?.cluster === clusterOf(machine) ? [world.backup!] : [];
  const local = [
    ...(hasCopy(machine) ? [machine] : []),
    ...(otherSide ? [] : [...backup, ...quarantinedAt(machine)]),
  ];
  if (local.length === 0) return "there is no copy";
  const { survey, holders } = surveyFrom(machine, local);
  const reason = otherSide && survey.led === undefined ? undefined : findSignOfLife(survey);
  if (reason !== undefined) return signOfLifeText(reason);
  const chosen = insists
    ? randomPick(world.prng, survey.copies.slice(0, local.length))
    : mostUpToDateFirst(survey.copies)[0]!;
  const holder = holders.get(chosen)!;
  if (holder instanceof Machine && holder !== machine) return recover(holder, false, otherSide);
  checkChoice(chosen, survey, holders, !insists);
  checkWitnessLines(chosen, holder, survey, world.objects);
  const isInPlace = holder === machine && disk.corruption === undefined;
  if (isInPlace) orderInPlace(machine, chosen, survey, holders, otherSide);
  else if (otherSide !== undefined) return "--keep needs whole data";
  else stage(machine, chosen, survey, holders);
  if (!mayBeClone(disk.record.addresses)) world.objects.delete(machine, survey.witnessObjects ?? []);
  return undefined;
}

/** `quorate recover --keep`. @returns Why nothing was done. */
export function keepSide(machine: Machine): string | undefined {
  const { disk, world, name } = machine;
  const split = splitAt(machine);
  if (split === undefined) return "no split brain";
  const otherSide = { clusterId: split.otherSide.clusterId, replacedAt: split.otherSide.orderedAt };
  if (split.state === "fenced") return recover(machine, false, otherSide);
  world.note(`${name} keeps its side`);
  giveUp(machine, otherSide);
  const lineage = withLossConfirmed(lineageOf(disk.record, split.clusterId), otherSide, world.now);
  disk.inPlaceOrder ??= { lineage, isSource: false };
  return undefined;
}

function splitAt({ disk: { record, data } }: Machine): ReturnType<typeof splitBrainIn> {
  return data && retirementIn(record, data.clusterId) === undefined
    ? splitBrainIn(record, data.clusterId)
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
  otherSide: Ancestor | undefined,
): void {
  const { world, disk, name, url } = machine;
  const inUse = [...holders].filter(([, { kind }]) => kind !== "quarantined");
  const { revision } = appliedOf(disk.data!);
  const order = orderFor({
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
      disk.record.addresses,
      [url],
      members.flatMap(({ peerUrls }) => peerUrls),
    ),
  });
  world.confirmLoss(inUse.map(([, holder]) => holder.disk.data!.origin!));
  if (otherSide !== undefined) giveUp(machine, otherSide);
  world.note(`${name} is recovered in place`);
  disk.inPlaceOrder = {
    ...order,
    lineage: otherSide ? withLossConfirmed(order.lineage, otherSide, world.now) : order.lineage,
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
  const inUse = [...holders].filter(([, { kind }]) => kind !== "quarantined");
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
  disk.restoreOrder = {
    data: { ...ids, origin, term: 1, commit: 1, starts: 0, log },
    quarantined: quarantining(disk),
    record: {
      ...NO_RECORD,
      identity: { ...ids, name, cluster: clusterOf(machine), origin: "founder", hasRun: true, peers: [] },
      membership: {
        state: "active",
        admittedId: admittedIdOf(record.membership) === memberId ? memberId : undefined,
      },
      lineage: {
        clusterId,
        ancestors: ancestorsOf(chosen.lineage, fork, others, world.now),
        restoredIndex: fork.index,
      },
      addresses: { formerPeers: urlsAfterRecovery(record.addresses, [url], listed).formerPeers },
    },
  };
}
