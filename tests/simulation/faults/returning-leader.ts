import type { SimulatedMember } from "../simulated-member";
import { between } from "./cuts";
import { allParticipants, otherParticipants, findVictim, type FaultInjector, type EndFault } from "./world";

const POLL_INTERVAL_MS = 20;
/** With `holdsUp`, client requests after this time are delayed. */
const DELAY_REQUESTS_AFTER_MS = 200;
/** Delayed requests arrive this long before the fault ends. By then the old leader should lead again. */
const ARRIVAL_BEFORE_END_MS = 300;

/**
 * Isolates the leader together with all clients. When another member leads, the old leader hears of it and
 * may lead again soon, because the new leader then fails before it gets any request.
 */
export const returningLeader: FaultInjector<"returning-leader"> = (world, { holdsUp, atMs, forMs }) => {
  const { members, cuts, time, network } = world;
  const former = findVictim(world, "leader");
  if (former === undefined) return undefined;
  const otherMembers = members.filter((member) => member !== former).map(({ name }) => name);
  const callers = allParticipants(world).filter(
    (name) => name !== former.name && !otherMembers.includes(name),
  );
  let heal: EndFault | undefined = cuts.cut(between([former.name, ...callers], otherMembers));
  const replacePartition = (end: EndFault | undefined): void => {
    heal?.();
    heal = end;
  };
  /** Calls `then` as soon as `find` returns something, unless the fault has ended. */
  const once = <T>(find: () => T | undefined, then: (result: T) => void): void => {
    if (heal === undefined) return;
    const result = find();
    if (result === undefined) time.setTimer(POLL_INTERVAL_MS, () => once(find, then));
    else then(result);
  };
  const newLeader = (): SimulatedMember | undefined =>
    members.find((member) => member !== former && member.node?.status().leader === member.id);
  const follows = (leader: SimulatedMember) => (): true | undefined =>
    former.node?.status().commitIndex === leader.node?.status().lastIndex ? true : undefined;

  if (holdsUp)
    time.setTimer(DELAY_REQUESTS_AFTER_MS, () => {
      for (const name of callers)
        network.faults.clogOneWay(name, former.name, atMs + forMs - ARRIVAL_BEFORE_END_MS);
    });
  once(newLeader, (leader) => {
    replacePartition(cuts.cut(between(callers, otherMembers)));
    once(follows(leader), () =>
      replacePartition(cuts.cut(between([leader.name], otherParticipants(world, [leader.name])))),
    );
  });
  return () => replacePartition(undefined);
};
