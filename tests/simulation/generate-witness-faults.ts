import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import type { Fault, ScheduleItem } from "./schedule";
import { STORE_FAULTS, STORES } from "./simulated-witness";

/**
 * The kinds of faults that concern the witness. Each must occur in every set of seeds with a witness that is
 * large enough.
 */
export const WITNESS_FAULTS = ["store-fault", "store-emptied", "stop", "lose-half", "set-witness"] as const;

const SECOND_LOSS_MS = 5000;

const randomChoice = (prng: Prng): number => randomInteger(prng, 0, 119);

/**
 * Generates the faults of the halves of the voters and of the witness store. They come on top of the faults
 * that all seeds have.
 */
export function generateWitnessFaults(prng: Prng, endMs: number): ScheduleItem[] {
  const items: ScheduleItem[] = [];
  const generators = [
    randomHalfFault,
    ...[randomHalfFault, randomStoreFault, randomStoreFault].filter(() => randomChance(prng, 0.4)),
  ];
  for (const generate of generators)
    for (let atMs = randomInteger(prng, 2000, 6000); atMs < endMs;) {
      // A follower claims the witness after three seconds, and a renewal comes after five quiet ones.
      const forMs = Math.min(randomInteger(prng, 1000, 8000), endMs - atMs);
      const fault = generate(prng);
      items.push({ atMs, forMs, ...fault });
      // At that time the leader has claimed the witness key, and a follower has not tried yet.
      if (fault.kind === "lose-half" && forMs > 3000 && randomChance(prng, 0.5))
        items.push({ atMs: atMs + 2500, forMs: 0, kind: "store-emptied" });
      atMs += forMs;
      // The half that has served alone is lost before the other one has heard from it.
      if (fault.kind === "lose-half" && atMs + SECOND_LOSS_MS <= endMs && randomChance(prng, 0.4)) {
        items.push({ atMs, forMs: SECOND_LOSS_MS, kind: "lose-half", how: fault.how, pick: fault.pick + 1 });
        atMs += SECOND_LOSS_MS;
      }
      atMs += randomInteger(prng, 0, 7000);
    }
  return items;
}

/**
 * Generates a scenario in which a disk loses data and half of the voters are lost. Among random faults that
 * hardly happens, because a disk may lose data only while the cluster has fault tolerance. Returns
 * `undefined` for most seeds.
 */
export function generateDataLossScenario(prng: Prng, endMs: number): ScheduleItem[] | undefined {
  if (!randomChance(prng, 0.25)) return undefined;
  const items: ScheduleItem[] = [];
  const add = (atMs: number, forMs: number, fault: Fault): void => {
    if (atMs < endMs) items.push({ atMs, forMs: Math.min(forMs, endMs - atMs), ...fault });
  };
  for (let atMs = randomInteger(prng, 4000, 7000); atMs < endMs; atMs += randomInteger(prng, 9000, 14_000)) {
    const victim = randomChoice(prng);
    const crash = { kind: "crash", victim, powerLoss: true, pick: randomInteger(prng, 1, 20) } as const;
    // The others may or may not have claimed the witness key when the victim returns.
    const downMs = randomPick(prng, [50, 50, 1500, 4000]);
    // With a slow state disk, only the anchor shows the victim that it has lost entries.
    if (randomChance(prng, 0.5)) add(atMs - 800, 800, { kind: "slow-sync", victim, disk: "state" });
    add(atMs, downMs, { ...crash, loses: randomPick(prng, ["log", "log", "log", "state"] as const) });
    const lostAtMs = atMs + downMs + randomPick(prng, [-20, -20, randomInteger(prng, 0, 300)]);
    const how = randomPick(prng, ["crash", "cut", "cut-with-gateway"] as const);
    add(lostAtMs, randomInteger(prng, 1000, 6000), { kind: "lose-half", how, pick: randomChoice(prng) });
    if (randomChance(prng, 0.3)) add(lostAtMs + 500, 200, { ...crash, loses: "nothing" });
    if (randomChance(prng, 0.3)) add(atMs + 1, randomInteger(prng, 1000, 6000), randomStoreFault(prng));
  }
  return items;
}

function randomHalfFault(prng: Prng): Fault {
  if (randomChance(prng, 0.2)) return { kind: "stop", victim: randomChoice(prng) };
  const how = randomPick(prng, ["crash", "cut", "cut-with-gateway"] as const);
  const afterMs = randomInteger(prng, 0, randomPick(prng, [1, 10, 100]));
  const move = { afterMs, address: `file:///store${randomChoice(prng)}` };
  return {
    kind: "lose-half",
    how,
    pick: randomChoice(prng),
    ...randomPick(prng, [{}, {}, { afterMs }, move, move]),
  };
}

function randomStoreFault(prng: Prng): Fault {
  if (randomChance(prng, 0.25)) return { kind: "store-emptied" };
  if (randomChance(prng, 0.2)) return { kind: "set-witness", address: randomPick(prng, [...STORES, ""]) };
  return { kind: "store-fault", fault: randomPick(prng, STORE_FAULTS), pick: randomChoice(prng) };
}
