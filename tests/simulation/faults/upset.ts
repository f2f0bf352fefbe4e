import type { Timer } from "@quorate/base";
import type { RareState } from "../rare-states";
import type { SimulatedMember } from "../simulated-member";
import { between } from "./cuts";
import { crash, mayLoseData } from "./node-faults";
import {
  pickSubset,
  NOTHING_TO_END,
  otherParticipants,
  findVictim,
  type FaultInjector,
  type EndFault,
  type World,
} from "./world";

const RARE_STATES: readonly (readonly [RareState, (member: SimulatedMember) => boolean])[] = [
  ["a change of the voters was cut while a member was held", ({ isHeld }) => isHeld],
  ["a change of the voters was cut while a member was in repair", ({ isRepairing }) => isRepairing],
  ["a change of the voters was cut while a member was damaged", ({ hasIntactState: isWhole }) => !isWhole],
  ["a change of the voters was cut while a member fetched a snapshot", ({ isFetching }) => isFetching],
];

/** How often a member that has lost its state is checked for a snapshot. */
const POLL_INTERVAL_MS = 5;

/**
 * Puts a member into a rare state, and partitions it in the middle of a change of the voters. Such a change
 * takes milliseconds, so by chance alone it would hardly ever meet both a rare state and a partition.
 */
export const upset: FaultInjector<"upset"> = (world, fault) => {
  const { state, pick } = fault;
  const member = findVictim(world, fault.victim);
  if (member?.running !== true || !mayLoseData(world)) return undefined;
  if (state === "held") member.failsEntries = true;
  else {
    const loses = state === "log-lost" ? "log" : "state";
    crash(world, { ...fault, kind: "crash", powerLoss: true, loses, pick: 1 + (pick % 20) })?.();
  }
  let pollTimer: Timer | undefined;
  const changeWhileFetching = (): void => {
    if (member.isFetching) world.operator?.act(pick % 3 === 0 ? "remove" : "replace", pick);
    else pollTimer = world.time.setTimer(POLL_INTERVAL_MS, changeWhileFetching);
  };
  if (state === "state-lost") changeWhileFetching();
  // A member in repair has no new entry yet, so its partition begins when another member writes the change.
  const writers = state === "held" ? [member] : world.members;
  let changesToSkip = fault.skip;
  let heal: EndFault = NOTHING_TO_END;
  const written = (): void => {
    changesToSkip -= 1;
    if (changesToSkip === -1) heal = cutOff(world, member, pick);
  };
  for (const { changeListeners } of writers) changeListeners.add(written);
  return () => {
    for (const { changeListeners } of writers) changeListeners.delete(written);
    member.failsEntries = false;
    pollTimer?.cancel();
    heal();
  };
};

function cutOff(world: World, { name }: SimulatedMember, pick: number): EndFault {
  for (const [rareState, isIn] of RARE_STATES)
    if (world.members.some(isIn)) world.rareStates.record(rareState);
  const side = [name, ...(pick % 2 === 0 ? [] : pickSubset(otherParticipants(world, [name]), pick))];
  return world.cuts.cut(between(side, otherParticipants(world, side)));
}
