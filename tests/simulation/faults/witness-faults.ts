import type { Timer } from "@quorate/base";
import type { SimulatedMember } from "../simulated-member";
import { between } from "./cuts";
import { crashAll, startLater } from "./node-faults";
import {
  pickSubset,
  NOTHING_TO_END,
  otherParticipants,
  findVictim,
  type FaultInjector,
  type EndFault,
  type World,
} from "./world";

const HAND_OVER_MS = 2000;

export const storeFault: FaultInjector<"store-fault"> = ({ members, stores }, { fault, pick }) => {
  const hosts = pick % 3 === 0 ? members : pickSubset(members, pick);
  for (const { name } of hosts) stores.faults.set(name, fault);
  return () => hosts.forEach(({ name }) => stores.faults.delete(name));
};

/**
 * Empties the witness store. Two voters can't survive the loss of both a disk and the witness key, so a seed
 * has only one of these.
 */
export const storeEmptied: FaultInjector<"store-emptied"> = ({ stores, reliesOnWitness }) => {
  if (reliesOnWitness) return undefined;
  stores.empty();
  return NOTHING_TO_END;
};

/** Stops a member gracefully. The others claim the witness first. */
export const stop: FaultInjector<"stop"> = (world, { victim }) => {
  const member = findVictim(world, victim);
  const node = member?.node;
  if (member === undefined || node === undefined) return undefined;
  let isOver = false;
  const end = (): void => {
    if (member.node === node && !isOver) member.crash(false);
    isOver = true;
  };
  void node.prepareStop(HAND_OVER_MS).then(end);
  return () => {
    end();
    startLater([member])();
  };
};

export const loseHalf: FaultInjector<"lose-half"> = (world, fault) => {
  const { how, pick, address, afterMs } = fault;
  let heal: EndFault | undefined;
  const injectLoss = (): void => {
    const half = pickHalf(world, pick);
    if (afterMs !== undefined) world.rareStates.record("a half was lost in a change");
    if (how === "crash")
      heal = crashAll({ ...world, members: half }, { ...fault, kind: "crash-all", powerLoss: true });
    else heal = cutOff(world, half, how === "cut-with-gateway");
  };
  if (afterMs === undefined) {
    injectLoss();
    return heal;
  }
  // A change takes milliseconds, so the loss waits for its first or its second entry.
  let timer: Timer | undefined;
  const written = (): void => {
    const awaitsJoint = pick % 3 > 0 && world.configuration().outgoing.length === 0;
    if (!awaitsJoint) timer ??= world.time.setTimer(afterMs, injectLoss);
  };
  for (const { changeListeners } of world.members) changeListeners.add(written);
  if (address !== undefined) world.operator?.setWitness(address);
  return () => {
    for (const { changeListeners } of world.members) changeListeners.delete(written);
    timer?.cancel();
    heal?.();
  };
};

/** Returns half of the newest voters, rounded down. */
export function pickHalf(
  { members, configuration }: Pick<World, "members" | "configuration">,
  pick: number,
): SimulatedMember[] {
  const voters = members.filter(({ id }) => configuration().incoming.includes(id));
  return voters.filter((_, index) => (index + pick) % voters.length < voters.length >> 1);
}

/**
 * Without a gateway of its own, the half is cut off only from the other members, so that clients reach both
 * halves.
 */
function cutOff(world: World, half: readonly SimulatedMember[], hasGateway: boolean): EndFault {
  const side = [...half.map(({ name }) => name), ...(hasGateway ? [world.gateways[0]!] : [])];
  const otherSide = otherParticipants(world, side).filter(
    (name) => hasGateway || !world.gateways.includes(name),
  );
  return world.cuts.cut(between(side, otherSide));
}
