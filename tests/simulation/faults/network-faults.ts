import { between } from "./cuts";
import {
  pickSubset,
  NOTHING_TO_END,
  allParticipants,
  otherParticipants,
  findVictim,
  type FaultInjector,
  type EndFault,
  type World,
} from "./world";

export const isolate: FaultInjector<"isolate"> = (world, { victim }) => {
  const name = findVictim(world, victim)?.name;
  return name === undefined ? undefined : world.cuts.cut(between([name], otherParticipants(world, [name])));
};

export const isolateWatching: FaultInjector<"isolate-watching"> = (world, { pick, from }) => {
  const { name } = world.watchServices[pick % world.watchServices.length]!;
  return world.cuts.cut(between([name], pickSubset(otherParticipants(world, [name]), from)));
};

export const halves: FaultInjector<"halves"> = (world, { left }) => {
  const names = pickSubset(allParticipants(world), left);
  return world.cuts.cut(between(names, otherParticipants(world, names)));
};

/** Two halves, and one member that reaches both. */
export const bridge: FaultInjector<"bridge"> = (world, { left, victim }) => {
  const name = findVictim(world, victim)?.name;
  if (name === undefined) return undefined;
  const names = pickSubset(otherParticipants(world, [name]), left);
  return world.cuts.cut(between(names, otherParticipants(world, [...names, name])));
};

/**
 * Each member only reaches its two neighbours: with three members that is all of them, with five only half.
 */
export const ring: FaultInjector<"ring"> = ({ members, cuts }) => {
  const names = members.filter(({ started }) => started).map(({ name }) => name);
  if (names.length < 4) return undefined;
  const nonNeighborLinks = names.flatMap((name, index) =>
    names.slice(index + 2, names.length - (index === 0 ? 1 : 0)).flatMap((other) => between([name], [other])),
  );
  return cuts.cut(nonNeighborLinks);
};

export const oneWay: FaultInjector<"one-way"> = (world, { victim, deaf }) => {
  const name = findVictim(world, victim)?.name;
  if (name === undefined) return undefined;
  return world.cuts.cut(
    otherParticipants(world, [name]).map((other) =>
      deaf ? ([other, name] as const) : ([name, other] as const),
    ),
  );
};

export const clog: FaultInjector<"clog"> = (world, { victim, way, atMs, forMs }) => {
  const name = findVictim(world, victim)?.name;
  if (name === undefined) return undefined;
  const { faults } = world.network;
  for (const other of otherParticipants(world, [name])) {
    if (way !== "in") faults.clogOneWay(name, other, atMs + forMs);
    if (way !== "out") faults.clogOneWay(other, name, atMs + forMs);
  }
  return NOTHING_TO_END;
};

function connected(world: World): string[] {
  return [...world.members, ...world.watchServices].filter(({ running }) => running).map(({ name }) => name);
}

/** Also used for slow consumers. The two differ only in their duration. */
export function disconnect(world: World, { pick }: { readonly pick: number }): EndFault | undefined {
  const names = connected(world);
  const name = names[pick % names.length];
  if (name === undefined) return undefined;
  world.network.disconnect(name);
  return () => world.network.reconnect(name);
}

export const replay: FaultInjector<"replay"> = ({ network }, { from, count }) =>
  network.replay(from / 100, count) === 0 ? undefined : NOTHING_TO_END;

export const networkQuality: FaultInjector<"network-quality"> = ({ network }, fault) => {
  const { lossChance, duplicateChance, reorderChance, reorderMs, outliveChance, interestLagMs } = fault;
  network.faults.setEverywhere({
    delayMs: { min: 0, max: fault.delayMs },
    lossChance,
    duplicateChance,
    reorderChance,
    reorderMs,
    outliveChance,
    interestLagMs,
  });
  return NOTHING_TO_END;
};

export const brokerCrash: FaultInjector<"broker-crash"> = ({ brokers }, { broker, reconnectMs }) =>
  brokers.crash(broker, reconnectMs);

export const brokerPause: FaultInjector<"broker-pause"> = ({ brokers }, { broker, atMs, forMs }) => {
  brokers.pause(broker, atMs + forMs);
  return NOTHING_TO_END;
};

export const routeCut: FaultInjector<"route-cut"> = ({ brokers }, { broker }) => brokers.cutRoute(broker);
