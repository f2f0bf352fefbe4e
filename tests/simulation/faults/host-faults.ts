import { findVictim, type FaultInjector } from "./world";

// Faults of disks and clocks.

export const syncError: FaultInjector<"sync-error"> = (world, { victim, disk, reaches }) => {
  const member = findVictim(world, victim);
  if (member?.running !== true) return undefined;
  member.disks.failWrites(disk, reaches);
  return () => {
    member.disks.mend();
    if (!member.running) member.start();
  };
};

export const diskFull: FaultInjector<"disk-full"> = (world, { victim }) => {
  const member = findVictim(world, victim);
  if (member?.running !== true) return undefined;
  member.disks.fill();
  // A supervisor starts the member again and again without success.
  const retry = (): void => {
    if (!member.disks.isFull) return;
    if (!member.running) member.start();
    world.time.setTimer(500, retry);
  };
  world.time.setTimer(500, retry);
  return () => {
    member.disks.free();
    if (!member.running) member.start();
  };
};

export const slowSync: FaultInjector<"slow-sync"> = (world, { victim, disk }) => {
  const member = findVictim(world, victim);
  if (member === undefined) return undefined;
  member.hang(disk);
  return () => member.unhang(disk);
};

export const clockRate: FaultInjector<"clock-rate"> = (world, { victim, percent }) => {
  const clock = findVictim(world, victim)?.clock;
  clock?.setRate(percent / 100);
  return clock && (() => clock.setRate(1));
};

export const clockStall: FaultInjector<"clock-stall"> = (world, { victim }) => {
  const clock = findVictim(world, victim)?.clock;
  clock?.stall();
  return clock && (() => clock.unstall());
};
