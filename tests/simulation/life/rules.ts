import {
  isSameCluster,
  hasFailedOverFrom,
  isCautious,
  type Lineage,
  type MemberRecord,
} from "@quorate/lifecycle";
import type { MemberId } from "@quorate/raft";
import { appliedOf, includes, lastOf } from "./data";
import type { Node, Place } from "./node";
import { check } from "./violation";

/** No empty cluster begins beside a known one. */
export function checkFounding(
  founder: Place,
  { agreement }: MemberRecord,
  met: readonly Place[],
  connectedAt: number | undefined,
): void {
  const { world, flags, name } = founder;
  const isFollowing = world.machines.some(({ disk }) => disk.record.agreement === agreement);
  if (agreement === undefined || isFollowing) return;
  // A clone has the name of a founder that says it is empty.
  const isOnlyHolder = (one: Place): boolean =>
    one.disk.data !== undefined && !world.machines.some((other) => other !== one && other.name === one.name);
  const known =
    [
      // Brokers call once a second. Only a lone founder waits for that.
      ...(connectedAt === world.now && flags.founders.length > 1 ? [] : world.network.callersOf(founder)),
      ...flags.givenPeers.flatMap((url) => world.network.reach(founder, url) ?? []),
    ].find(({ node, flags: { cluster } }) => node !== undefined && cluster === flags.cluster) ??
    met.find(isOnlyHolder);
  check(known === undefined, () => `${name} begins an empty cluster beside ${known!.name}`);
}

/**
 * A member that has lost its data doesn't come back under its id, if any member that it hears knows that it has run. If none does, its
 * start looks like a first one, as in etcd.
 */
export function checkFirstStart(machine: Place, memberId: MemberId, lineage: Lineage): void {
  const { directoryId } = machine.disk.record;
  const knowing = machine
    .linkedNodes()
    .filter((node) => isSameCluster(node.lineage, lineage) && node.data.origin?.voters.has(memberId));
  for (const { membership, machine: other } of knowing.filter(({ data }) => data.origin!.isSound)) {
    const hasPublished = membership.members.some(
      ({ id, clientUrls }) => id === memberId && clientUrls.length > 0,
    );
    const hasLost = (other.disk.record.agreement?.directories.get(memberId) ?? directoryId) !== directoryId;
    check(
      !hasPublished && !hasLost,
      () => `${machine.name} votes again without its data, although ${other.name} knows better`,
    );
  }
  for (const { data } of knowing) data.origin!.isSound = false;
}

/**
 * No acknowledged write vanishes in silence, and data give way only to the cluster that the operator has made of them.
 *
 * @param admitting The leader that would admit the member again. `undefined`: it gives way to a recovered cluster.
 */
export function checkSetAside({ disk, name, world }: Place, admitting: Node | undefined): void {
  const { data, fence, record } = disk;
  if (data?.origin === undefined || fence !== undefined) return;
  const { origin } = data;
  const kept = record.retirement?.kept;
  if (admitting !== undefined) {
    const isHeld = includes(lastOf(admitting.data).writes, appliedOf(data).writes);
    // The terms of compacted entries are gone, so the leader can't tell which of two entries at such an index it has.
    const isUnknowable = !origin.isSound && data.commit < (admitting.data.compacted ?? 0);
    check(
      isHeld || isUnknowable || kept !== undefined,
      () => `${name} sets aside writes that its leader lacks, and doesn't say so`,
    );
    return;
  }
  const successors = world.recoveries.filter((recovery) => recovery.origin.replaces.includes(origin));
  check(successors.length > 0, () => `${name} gives way, but nobody has recovered ${origin.name}`);
  const own = lastOf(data).writes & origin.acknowledged;
  check(
    kept !== undefined || !origin.isSound || successors.some(({ writes }) => includes(writes, own)),
    () => `${name} sets aside writes that the recovered cluster lacks, and doesn't say so`,
  );
}

/** The operator has given up the writes before a recovery. A member that holds later ones leaves the choice to a person. */
export function checkGivingWay({ disk: { data, fence }, name, world }: Place): void {
  const origin = data?.origin;
  if (origin?.isSound !== true || fence !== undefined) return;
  const last = world.recoveries.findLast((recovery) => recovery.origin.replaces.includes(origin));
  // Only the first successor of a cluster knows where and when it has left it.
  const isOnlyOne = world.recoveries.filter((one) => one.origin.replaces.includes(origin)).length === 1;
  check(
    !isOnlyOne ||
      last!.origin.failover !== undefined ||
      (appliedOf(data!).writes & origin.acknowledged) < last!.lastWrite,
    () => `${name} gives way with writes that were acknowledged after the recovery`,
  );
}

/** If the members of a cluster know of another one with a leader, none of them is ready. A load balancer would send everybody to it. */
export function checkReadiness(nodes: readonly Node[]): void {
  const isReady = ({ machine: { otherCluster } }: Node): boolean =>
    otherCluster?.mayBeIdle ?? otherCluster === undefined;
  for (const node of nodes.filter(({ leader }) => leader !== undefined).filter(isReady)) {
    const fellow = node.peers().find((other) => !isReady(other));
    check(
      fellow === undefined,
      () => `${node.machine.name} is ready, and ${fellow!.machine.name} in its cluster is not`,
    );
  }
}

const REPORT_MS = 20_000;

/** Two clusters that meet are reported on both sides. */
export class MeetingCheck {
  /** Since when a member has met another cluster without a report. */
  #since = new Map<Node, number>();

  check(nodes: readonly Node[], { now, network }: Place["world"]): void {
    if (nodes.filter(({ leads }) => leads).length < 2) return this.#since.clear();
    const led = nodes.filter(({ leader, data }) => leader !== undefined && data.origin !== undefined);
    const meet = (one: Node, other: Node): boolean =>
      one.data.origin !== other.data.origin &&
      one.machine.flags.cluster === other.machine.flags.cluster &&
      network.callersOf(one.machine).includes(other.machine);
    const silent = led.filter(
      (one) => !one.machine.otherCluster && led.some((other) => meet(one, other) || meet(other, one)),
    );
    this.#since = new Map(silent.map((node) => [node, this.#since.get(node) ?? now]));
    for (const [{ machine }, since] of this.#since)
      check(now - since < REPORT_MS, () => `${machine.name} meets another cluster, and doesn't report it`);
  }
}

const GIVE_WAY_MS = 6000;

/** A member stops soon after it can hear that a site has failed over from its cluster. */
export class GivingWayCheck {
  #since = new Map<Node, number>();

  check(nodes: readonly Node[], { now, network }: Place["world"]): void {
    const hears = ({ lineage, machine, membership }: Node): boolean =>
      // A copy keeps away from its original.
      !isCautious(machine.disk.record) &&
      membership.members.some(({ peerUrls }) =>
        hasFailedOverFrom(network.reach(machine, peerUrls[0]!)?.node?.lineage, lineage),
      );
    this.#since = new Map(nodes.filter(hears).map((node) => [node, this.#since.get(node) ?? now]));
    for (const [{ machine }, since] of this.#since)
      check(now - since < GIVE_WAY_MS, () => `${machine.name} runs on after it has heard of a failover`);
  }
}

const UNREACHED_MS = 6000;

/** A member that has a leader is ready. So its gateway must reach that leader, which it does through the brokers. */
export class ReachCheck {
  #since = new Map<Node, number>();

  check(nodes: readonly Node[], { now }: Place["world"]): void {
    const cut = nodes.filter(
      ({ leads, leader, machine }) => !leads && leader && !machine.linkedNodes().includes(leader),
    );
    if (cut.length + this.#since.size > 0)
      this.#since = new Map(cut.map((node) => [node, this.#since.get(node) ?? now]));
    for (const [{ machine }, since] of this.#since)
      check(now - since < UNREACHED_MS, () => `${machine.name} is ready, and its puts time out`);
  }
}
