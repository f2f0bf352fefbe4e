import { hexId, utf8 } from "@quorate/base";
import { findProblems, assessQuorum, type MemberOverview, type Problem } from "@quorate/inspection";
import { etcdserverpb } from "@quorate/protocol";
import { isStandby, roleIn } from "@quorate/quorum";
import type { NodeStatus } from "@quorate/wire";
import { sampleState } from "../../../libs/inspection/testing/sample-machine";
import { withLearnerHealthCheck } from "../../../services/kv-gateway/src/api/kv/learner-probe";
import type { NodeQueries } from "../../../services/kv-gateway/src/routing/node-queries";
import type { Node } from "./node";
import { check } from "./violation";

const HEALTH_PROBE = etcdserverpb.RangeRequest.encode({ key: utf8("health") }).finish();

/** Runs `quorate doctor` at a member, and checks that it counts no member that would acknowledge no write. */
export function doctor(queried: Node): Problem[] {
  const { members, configuration } = queried.membership;
  const acknowledging = queried.leader?.acknowledging();
  const overviews = members.map(({ id, name, peerUrls, clientUrls, site, standing }): MemberOverview => {
    const node = [queried, ...queried.peers()].find((candidate) => candidate.id === id);
    const state = sampleState({ otherCluster: node?.machine.otherCluster, witness: node?.witness?.report });
    return {
      ...{
        id: hexId(id),
        name: name || `member ${hexId(id)}`,
        peerUrls,
        clientUrls,
        isUnstarted: name === "",
      },
      ...{ site, isStandby: isStandby({ standing }) },
      role:
        id === queried.leader?.id ? "leader" : configuration.learners.includes(id) ? "learner" : "follower",
      absence:
        node && acknowledging?.includes(node) === false
          ? node.isStalled
            ? "stalled"
            : "unheard"
          : undefined,
      state: node && state,
    };
  });
  check(
    acknowledging === undefined || assessQuorum(overviews).up <= acknowledging.length,
    () => `doctor at ${queried.machine.name} counts a member that acknowledges no writes`,
  );
  return findProblems({ time: 0, members: overviews, alarms: [] });
}

/**
 * A rolling update restarts a member once a majority of the others pass `etcdctl endpoint health`. They must
 * all have a vote.
 */
export function mayUpdate({ id: own, leader, machine }: Node): boolean {
  if (leader === undefined) return false;
  const { incoming, outgoing } = leader.membership.configuration;
  const others = leader.acknowledging().filter(({ id }) => id !== own);
  const isMajority = (nodes: readonly Node[]): boolean =>
    new Set(nodes.map(({ id }) => id)).size * 2 > incoming.length;
  // For one round trip, a former voter doesn't know that a switch has ended.
  const isSwitching = others.some(
    ({ id, membership }) => !incoming.includes(id) && membership.configuration.outgoing.includes(id),
  );
  if (outgoing.length > 0 || isSwitching || !isMajority(others.filter(isEndpointHealthy))) return false;
  check(
    isMajority(others.filter(({ id }) => incoming.includes(id))),
    () => `an update of ${machine.name} takes the majority away`,
  );
  return true;
}

function isEndpointHealthy({ id, leader, isStalled, membership }: Node): boolean {
  const members = membership.members.map((member) => ({
    ...member,
    role: roleIn(membership.configuration, member.id),
  }));
  const queries: Pick<NodeQueries, "status"> = {
    status: (_member, _ms, respond) => respond({ members } as unknown as NodeStatus),
  };
  let isServed = false;
  const range = (): undefined => void (isServed = leader !== undefined && !isStalled);
  const probe = withLearnerHealthCheck(range, {
    queries,
    directory: { homeMember: id, isLearner: () => false },
  });
  probe(HEALTH_PROBE, {} as Parameters<typeof probe>[1], () => undefined);
  return isServed;
}
