import { hexId, utf8 } from "@quorate/base";
import { problemsOf, reserveOf, type MemberOverview, type Problem } from "@quorate/inspection";
import {
  ancestorsOf,
  compareLogEnds,
  fullestFirst,
  lineageOf,
  livingReason,
  lossLines,
  type FoundData,
  type Survey,
} from "@quorate/lifecycle";
import { etcdserverpb } from "@quorate/protocol";
import { roleIn } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import type { NodeStatus } from "@quorate/wire";
import { refusingProbeAtLearner } from "../../../services/kv-gateway/src/api/kv/learner-probe";
import type { NodeQueries } from "../../../services/kv-gateway/src/routing/node-queries";
import { appliedOf, endOf, firstEntry, includes, lastOf, type Data } from "./data";
import { foundIn } from "./loss-check";
import type { Machine } from "./machine";
import type { Node } from "./node";
import { check } from "./violation";

const HEALTH_PROBE = etcdserverpb.RangeRequest.encode({ key: utf8("health") }).finish();

/** `quorate doctor` at a member. It must not count a member that would acknowledge no write. */
export function doctor(asked: Node): Problem[] {
  const { members, configuration } = asked.membership;
  const acknowledging = asked.leader?.acknowledging();
  const overviews = members.map(({ id, name, peerUrls, clientUrls }): MemberOverview => {
    const node = [asked, ...asked.peers()].find((one) => one.id === id);
    const machine = { settings: {}, otherCluster: node?.machine.otherCluster };
    const state = { version: "1", lagEntries: 0, usedBytes: 0, quotaBytes: 0, machine };
    return {
      ...{
        id: hexId(id),
        name: name || `member ${hexId(id)}`,
        peerUrls,
        clientUrls,
        isUnstarted: name === "",
      },
      role: id === asked.leader?.id ? "leader" : configuration.learners.includes(id) ? "learner" : "follower",
      absence:
        node && acknowledging?.includes(node) === false
          ? node.isStalled
            ? "stalled"
            : "unheard"
          : undefined,
      state: node && (state as MemberOverview["state"]),
    };
  });
  check(
    acknowledging === undefined || reserveOf(overviews).up <= acknowledging.length,
    () => `doctor at ${asked.machine.name} counts a member that acknowledges no writes`,
  );
  return problemsOf({ time: 0, members: overviews, alarms: [] });
}

/** A rolling update restarts a member once a majority of the others pass `etcdctl endpoint health`. They must all have a vote. */
export function mayUpdate({ id: own, leader, machine }: Node): boolean {
  if (leader === undefined) return false;
  const { incoming, outgoing } = leader.membership.configuration;
  const others = leader.acknowledging().filter(({ id }) => id !== own);
  const isMajority = (some: readonly Node[]): boolean =>
    new Set(some.map(({ id }) => id)).size * 2 > incoming.length;
  if (outgoing.length > 0 || !isMajority(others.filter(isEndpointHealthy))) return false;
  check(
    isMajority(others.filter(({ id }) => incoming.includes(id))),
    () => `an update of ${machine.name} takes the majority away`,
  );
  return true;
}

function isEndpointHealthy({ id, leader, isStalled, membership }: Node): boolean {
  const members = membership.members.map((one) => ({
    ...one,
    role: roleIn(membership.configuration, one.id),
  }));
  const queries: Pick<NodeQueries, "status"> = {
    status: (_member, _ms, answer) => answer({ members } as unknown as NodeStatus),
  };
  let isServed = false;
  const range = (): undefined => void (isServed = leader !== undefined && !isStalled);
  const probe = refusingProbeAtLearner(range, id, { queries, directory: { isLearner: () => false } });
  probe(HEALTH_PROBE, {} as Parameters<typeof probe>[1], () => undefined);
  return isServed;
}

export function hasCopy({ disk }: Machine): boolean {
  return disk.data !== undefined && disk.data.log.length > 0 && disk.fence?.part !== "log";
}

/**
 * `quorate recover` on a machine. If a fuller copy is elsewhere, the operator goes there, unless `insists` gives `--use`.
 *
 * @returns Why nothing was done.
 */
export function recover(machine: Machine, insists = false): string | undefined {
  if (machine.disk.order !== undefined) return undefined;
  const { survey, holders } = surveyFrom(machine);
  const reason = livingReason(survey);
  if (reason !== undefined) return reason;
  const chosen = insists ? survey.copies[0]! : fullestFirst(survey.copies)[0]!;
  const holder = holders.get(chosen)!;
  if (holder !== machine) return recover(holder);

  const data = machine.disk.data!;
  const origin = data.origin!;
  const lost = [...holders.values()].find(
    ({ disk }) => !includes(lastOf(data).writes, lastOf(disk.data!).writes & origin.acknowledged),
  );
  const saysLost = lossLines(chosen, survey).some((line) => line.startsWith("LOST"));
  check(
    lost === undefined || !origin.isSound || (insists && saysLost),
    () => `recover on ${machine.name} loses a write that ${lost!.name} has, and doesn't say so`,
  );
  stage(machine, data, survey);
  return undefined;
}

function surveyFrom(machine: Machine): { survey: Survey; holders: Map<FoundData, Machine> } {
  const own = machine.disk.data!;
  const listed = machine.node?.membership ?? lastOf(own).membership;
  // A member that runs asks the others through its broker, and the list of the fullest copy counts.
  const heard =
    machine.node
      ?.peers()
      .filter(({ id, data }) => data.commit > 0 && listed.members.some((one) => one.id === id)) ?? [];
  const [fullest] = [...(machine.node ? [machine.node] : []), ...heard].sort((a, b) =>
    compareLogEnds(endOf(b.data), endOf(a.data)),
  );
  const { members: all, configuration } = fullest?.membership ?? listed;
  const members = all.map((member) => ({ ...member, role: roleIn(configuration, member.id) }));
  const joint = configuration.outgoing.length > 0 ? configuration : undefined;
  const others = [...listed.members, ...members]
    .flatMap(({ peerUrls }) => machine.world.network.reach(machine, peerUrls[0]!) ?? [])
    .filter((other) => other !== machine && other.node?.data.origin === own.origin);
  const holders = new Map([machine, ...new Set(others)].map((one) => [copyIn(one, one === machine), one]));
  const nodes = [...holders.values()].flatMap(({ node }) => node ?? []);
  const copies = [...holders.keys()];
  const gaps = members
    .filter(({ id }) => !copies.some(({ memberId }) => memberId === id))
    .map(({ id, name }) => ({ name, memberId: id, why: "no answer" }));
  const led = nodes.find(({ leader }) => leader !== undefined)?.machine.name;
  return { holders, survey: { members, joint, copies, gaps, led, running: nodes.map(({ id }) => id) } };
}

function copyIn(machine: Machine, isHere: boolean): FoundData {
  return { ...foundIn(machine, machine.node ? "running" : "whole"), ...(isHere && { folder: machine.name }) };
}

function stage({ world, disk, name, url }: Machine, data: Data, { members }: Survey): void {
  const { record } = disk;
  const { memberId } = data;
  const clusterId = 2n * world.nextId() + 1n;
  const origin = world.newOrigin("recovered", [data.origin!, ...data.origin!.replaces]);
  const source = lineageOf(record, data.clusterId);
  const fork = { ...endOf(data), revision: appliedOf(data).revision, at: world.now };
  const formerPeers = [...members.flatMap(({ peerUrls }) => peerUrls), ...(record.formerPeers ?? [])];
  const self = { id: memberId as MemberId, name, peerUrls: [url], clientUrls: [] };
  world.recoveries.push({ origin, writes: lastOf(data).writes, lastWrite: world.nextWrite() });
  world.note(`${name} is recovered as ${origin.name}`);
  disk.order = {
    data: {
      memberId,
      clusterId,
      origin,
      term: 1,
      commit: 1,
      starts: 0,
      log: [firstEntry(clusterId, [self], lastOf(data))],
    },
    record: {
      hasBegun: true,
      identity: {
        name,
        memberId,
        clusterId,
        cluster: record.identity!.cluster,
        origin: "founder",
        hasRun: true,
        peers: [],
      },
      lineage: { clusterId, ancestors: ancestorsOf(source, fork, [source]) },
      formerPeers: [...new Set(formerPeers)].filter((peer) => peer !== url),
    },
  };
}
