import { mayBeClone, storedRecoveryIntent, type MemberRecord } from "@quorate/lifecycle";
import { isSameCluster, supersedes, type Lineage } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import { lastAppliedEntry, includesWrites, lastEntry, type Origin } from "./data";
import type { Node, NodeMachine } from "./node";
import { check } from "./violation";

/** Checks that no empty cluster is bootstrapped beside a known one. */
export function checkBootstrap(
  initialMember: NodeMachine,
  { agreement }: MemberRecord,
  seenMachines: readonly NodeMachine[],
): void {
  const { world, flags, name } = initialMember;
  const isFollowing = world.machines.some(({ disk }) => disk.record.agreement === agreement);
  if (agreement === undefined || isFollowing) return;
  // A clone has the name of an initial member that says it is empty.
  const hasOnlyCopy = (candidate: NodeMachine): boolean =>
    candidate.disk.data !== undefined &&
    !world.machines.some((other) => other !== candidate && other.name === candidate.name);
  const existingMember =
    [
      ...world.network.callersOf(initialMember),
      ...flags.seedPeerUrls.flatMap((url) => world.network.reach(initialMember, url) ?? []),
    ].find(({ node, flags: { cluster } }) => node !== undefined && cluster === flags.cluster) ??
    seenMachines.find(hasOnlyCopy);
  check(existingMember === undefined, () => `${name} begins an empty cluster beside ${existingMember!.name}`);
}

/**
 * Checks that a member that has lost its data doesn't come back under its id, if any member that it reaches
 * knows that it has run. If none does, its start looks like a first one, as in etcd.
 */
export function checkFirstStart(machine: NodeMachine, memberId: MemberId, lineage: Lineage): void {
  const { directoryId } = machine.disk.record;
  const peersThatKnowIt = machine
    .linkedNodes()
    .filter((node) => isSameCluster(node.lineage, lineage) && node.data.origin?.voters.has(memberId));
  for (const { membership, machine: other } of peersThatKnowIt.filter(
    ({ data }) => data.origin!.hasRaftGuarantees,
  )) {
    const hasPublished = membership.members.some(
      ({ id, clientUrls }) => id === memberId && clientUrls.length > 0,
    );
    const hasLost = (other.disk.record.agreement?.directories.get(memberId) ?? directoryId) !== directoryId;
    check(
      !hasPublished && !hasLost,
      () => `${machine.name} votes again without its data, although ${other.name} knows better`,
    );
  }
  for (const { data } of peersThatKnowIt) data.origin!.hasRaftGuarantees = false;
}

/**
 * Checks that a quarantine loses no acknowledged write silently, and that data yield only to the cluster that
 * the operator has recovered from them.
 *
 * @param admitting The leader that would admit the member again.
 * @param isYielding True if that leader is of another cluster.
 */
export function checkQuarantine(
  { disk, name, world }: NodeMachine,
  admitting: Node,
  isYielding: boolean,
): void {
  const { data, corruption, record } = disk;
  if (data?.origin === undefined || corruption !== undefined) return;
  const { origin } = data;
  const extraWrites = record.retirement.state === "none" ? undefined : record.retirement.extraWrites;
  if (!isYielding) {
    const isKept = includesWrites(lastEntry(admitting.data).writes, lastAppliedEntry(data).writes);
    // The terms of compacted entries are gone, so the leader can't tell which of two entries at such an index
    // it has.
    const isUnknowable = !origin.hasRaftGuarantees && data.commit < (admitting.data.compacted ?? 0);
    check(
      isKept || isUnknowable || extraWrites !== undefined,
      () => `${name} sets aside writes that its leader lacks, and doesn't say so`,
    );
    return;
  }
  // A recovery commits entries that no client has seen acknowledged. They are lost again if it is cancelled.
  const initialWrites = world.recoveries.find((recovery) => recovery.origin === origin)?.writes ?? 0n;
  const unacknowledged = origin.replaces.reduce(
    (writes, former) => writes & ~former.acknowledged,
    initialWrites,
  );
  const own =
    lastEntry(data).writes &
    origin.acknowledged &
    ~(record.cancellation.state === "cancelled" ? unacknowledged : 0n);
  const survivingStates = [
    lastEntry(admitting.data),
    ...world.recoveries.filter((recovery) => recovery.origin.replaces.includes(origin)),
  ];
  check(
    origin.inPlace !== undefined || survivingStates.length > 1,
    () => `${name} gives way, but nobody has recovered ${origin.name}`,
  );
  const isSound = origin.hasRaftGuarantees && admitting.data.origin!.hasRaftGuarantees;
  check(
    extraWrites !== undefined ||
      !isSound ||
      survivingStates.some(({ writes }) => includesWrites(writes, own)),
    () => `${name} sets aside writes that the recovered cluster lacks, and doesn't say so`,
  );
}

/**
 * No acknowledged write leaves a cluster unless a person has confirmed that loss. The writes that a recovered
 * cluster began with belong to the cluster that acknowledged them.
 */
export function checkYieldLosesNothing(
  { disk: { data, corruption }, name, world }: NodeMachine,
  record: MemberRecord,
): void {
  const intent = storedRecoveryIntent(record);
  const origin = data?.origin;
  if (origin?.hasRaftGuarantees !== true || corruption !== undefined) return;
  const until = Math.max(
    -1,
    ...world.confirmedLosses.flatMap((loss) => (loss.origin === origin ? loss.until : [])),
  );
  const initialWrites = (cluster: Origin | undefined): bigint =>
    world.recoveries.find((recovery) => recovery.origin === cluster)?.writes ?? 0n;
  const elsewhere = initialWrites(origin) | initialWrites(intent && world.originsOf(intent.lineage)[0]);
  const unconfirmedWrite = data!.log.find(({ writes, wroteAt = 0 }, index) => {
    const write = writes & ~(data!.log[index - 1]?.writes ?? writes) & origin.acknowledged & ~elsewhere;
    return write !== 0n && wroteAt > until;
  });
  check(
    unconfirmedWrite === undefined,
    () =>
      `${name} gives way with a write of ${unconfirmedWrite!.wroteAt} ms, whose loss nobody has confirmed`,
  );
}

/**
 * Checks that all members of a cluster agree on their readiness. If they know of another cluster with a
 * leader, a single ready member would get all traffic from a load balancer.
 */
export function checkReadiness(nodes: readonly Node[]): void {
  const isReady = ({ machine: { otherCluster } }: Node): boolean =>
    otherCluster?.mayBeIdle ?? otherCluster === undefined;
  for (const node of nodes.filter(({ leader }) => leader !== undefined).filter(isReady)) {
    const peer = node.peers().find((other) => !isReady(other));
    check(
      peer === undefined,
      () => `${node.machine.name} is ready, and ${peer!.machine.name} in its cluster is not`,
    );
  }
}

/**
 * Checks that, once the members have settled, no cluster keeps serving beside a successor that has reported
 * writes of its own to it.
 */
export function checkOneSideServes(nodes: readonly Node[]): void {
  for (const { machine, data, isLeader: leads } of nodes) {
    const own = machine.lastReview.outgoingReport?.report;
    if (!leads || own?.state !== "outlived") continue;
    const receivedReports = [
      ...machine.linkedNodes().flatMap(({ notice }) => notice.sideReport ?? []),
      ...machine.sideReports(),
    ];
    check(
      !receivedReports.some(
        ({ state, from, about }) => state === "used" && from === own.about && about === data.clusterId,
      ),
      () => `${machine.name} serves on, although it hears that its successor is in use`,
    );
  }
}

const REPORT_MS = 20_000;

/** Checks that two clusters that see each other are reported on both sides. */
export class RivalReportCheck {
  /** Since when a member has met another cluster without a report. */
  #since = new Map<Node, number>();

  check(nodes: readonly Node[], { now, network }: NodeMachine["world"]): void {
    if (nodes.filter(({ isLeader: leads }) => leads).length < 2) return this.#since.clear();
    const led = nodes.filter(({ leader, data }) => leader !== undefined && data.origin !== undefined);
    const meet = (node: Node, other: Node): boolean =>
      node.data.origin !== other.data.origin &&
      node.machine.flags.cluster === other.machine.flags.cluster &&
      network.callersOf(node.machine).includes(other.machine);
    const unreporting = led.filter(
      (candidate) =>
        !candidate.machine.otherCluster &&
        led.some((other) => meet(candidate, other) || meet(other, candidate)),
    );
    this.#since = new Map(unreporting.map((node) => [node, this.#since.get(node) ?? now]));
    for (const [{ machine }, since] of this.#since)
      check(now - since < REPORT_MS, () => `${machine.name} meets another cluster, and doesn't report it`);
  }
}

const YIELD_MS_MAX = 6000;

/**
 * Checks that a member stops serving soon after it can learn that its cluster is replaced, unless it has
 * outlived that successor.
 */
export class YieldCheck {
  #since = new Map<Node, number>();

  check(nodes: readonly Node[], { now, network, isSeparateNode }: NodeMachine["world"]): void {
    const seesSuccessor = ({ lineage, machine, membership, isFenced }: Node): boolean =>
      // A copy keeps away from its original, and a restored cluster is meant to stay.
      !isFenced &&
      !mayBeClone(machine.disk.record.addresses) &&
      machine.disk.record.etcdRestore.revivedClusterId === undefined &&
      membership.members.some(({ peerUrls }) => {
        const other = network.reach(machine, peerUrls[0]!)?.node;
        return (
          other !== undefined &&
          // Raft-nodes meet only on the subjects of their cluster's name.
          (!isSeparateNode || other.machine.flags.cluster === machine.flags.cluster) &&
          other.lineage.ancestors.length > 0 &&
          supersedes({ ...other.lineage, outlived: undefined }, lineage)
        );
      });
    this.#since = new Map(nodes.filter(seesSuccessor).map((node) => [node, this.#since.get(node) ?? now]));
    for (const [{ machine }, since] of this.#since)
      check(now - since < YIELD_MS_MAX, () => `${machine.name} runs on after it has heard of a recovery`);
  }
}

const UNREACHED_MS = 6000;

/**
 * A member that has a leader is ready. So its gateway must reach that leader, which it does through the
 * brokers.
 */
export class LeaderReachabilityCheck {
  #since = new Map<Node, number>();

  check(nodes: readonly Node[], { now }: NodeMachine["world"]): void {
    const cut = nodes.filter(
      ({ isLeader: leads, leader, machine }) => !leads && leader && !machine.linkedNodes().includes(leader),
    );
    if (cut.length + this.#since.size > 0)
      this.#since = new Map(cut.map((node) => [node, this.#since.get(node) ?? now]));
    for (const [{ machine }, since] of this.#since)
      check(now - since < UNREACHED_MS, () => `${machine.name} is ready, and its puts time out`);
  }
}
