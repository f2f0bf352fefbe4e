import type { SimulatedMember } from "../simulated-member";
import {
  pickSubset,
  NOTHING_TO_END,
  findVictim,
  type FaultInjector,
  type EndFault,
  type World,
} from "./world";

const VOTERS_MIN = 3;

/**
 * Whether a member may lose data now. That is allowed for only one member at a time, and only with at least
 * three voters: a member without its state or log votes but can't lead, and with two voters the other one may
 * need its vote. A member that is blocked at an entry counts like these, because it needs the state of
 * another one.
 *
 * With a witness two voters are enough, but not while a half serves alone. And a removal that is in a log may
 * still be committed, which leaves the other voters without a witness key.
 */
export function mayLoseData({ members, configuration, reliesOnWitness, isProtected }: World): boolean {
  const { incomingObject, outgoingObject } = configuration();
  const hasWitnessKey = (incomingObject ?? outgoingObject) !== undefined;
  if (hasWitnessKey && !isProtected()) return false;
  const usualMin = hasWitnessKey && reliesOnWitness ? 2 : VOTERS_MIN;
  const votersMin =
    reliesOnWitness && members.some(({ awaitsRemoval }) => awaitsRemoval) ? VOTERS_MIN + 1 : usualMin;
  return members.every(
    ({ hasIntactState: isWhole, isRepairing, mayBeHeld, failsEntries, voters }) =>
      isWhole && !isRepairing && !mayBeHeld && !failsEntries && voters >= votersMin,
  );
}

export function startLater(members: readonly SimulatedMember[]): EndFault {
  return () => members.forEach((member) => member.running || member.start());
}

export const crash: FaultInjector<"crash"> = (world, { victim, powerLoss, loses, pick }) => {
  const member = findVictim(world, victim);
  if (member?.running !== true) return undefined;
  const isLossy = loses !== "nothing" && (loses === "anchor-slot" || mayLoseData(world));
  member.crash(powerLoss, isLossy && loses === "state");
  if (isLossy && loses === "log") member.loseLog(pick);
  if (isLossy && loses === "anchor-slot") member.disks.loseAnchorSlot(pick % 2);
  return startLater([member]);
};

export const crashAll: FaultInjector<"crash-all"> = ({ members }, { powerLoss }) => {
  const down = members.filter(({ running }) => running);
  for (const member of down) member.crash(powerLoss);
  return down.length === 0 ? undefined : startLater(down);
};

export const crashAt: FaultInjector<"crash-at"> = (world, { victim, boundary, skip, powerLoss }) => {
  const member = findVictim(world, victim);
  if (member?.running !== true) return undefined;
  member.crashPoint.arm(boundary, skip, powerLoss);
  return () => {
    member.crashPoint.disarm();
    startLater([member])();
  };
};

export const restartStorm: FaultInjector<"restart-storm"> = (world, { victim, everyMs, atMs, forMs }) => {
  const member = findVictim(world, victim);
  if (member?.running !== true) return undefined;
  let isOver = false;
  const restart = (): void => {
    if (isOver) return;
    if (member.running) member.crash(true);
    member.start();
    if (world.time.now() + everyMs < atMs + forMs) world.time.setTimer(everyMs, restart);
  };
  restart();
  return () => {
    isOver = true;
    startLater([member])();
  };
};

export const pause: FaultInjector<"pause"> = (world, { victim }) => {
  const member = findVictim(world, victim);
  if (member?.running !== true) return undefined;
  member.pause();
  return () => member.resume();
};

export const foreignCluster: FaultInjector<"foreign-cluster"> = (world, { pick }) => {
  const processes = world.foreignCluster(pick);
  processes.start();
  return () => processes.crash();
};

export const crashWatching: FaultInjector<"crash-watching"> = ({ watchServices: watching }, { pick }) => {
  const victims = pickSubset(watching, pick).filter(({ running }) => running);
  if (victims.length === 0) return undefined;
  for (const process of victims) process.crash();
  return () => victims.forEach((process) => process.running || process.start());
};

export const roll: FaultInjector<"roll"> = ({ members }, { pick }) => {
  members[pick % members.length]!.rollingRestart();
  return NOTHING_TO_END;
};
