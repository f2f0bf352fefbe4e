// Goal: a write that has failed never undoes a later one, and the writes of a key keep their order. Method:
// the real client library, gateways and members on virtual time. One hop on the path of a write pauses for
// longer than the writers wait, and then delivers all that it has buffered.
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { HistoryRecorder } from "../../consistency/checkers/history-recorder";
import { Application } from "./application";
import type { Machine } from "./machine";
import { World } from "./world";

/**
 * Below the time after which a gateway gives up a proposal, so that some writes are still valid when the
 * pause ends.
 */
const PAUSE_MS = 4000;
const WRITE_TIMEOUT_MS = 700;

type Pause = (world: World, leader: Machine, other: Machine) => void;
const PAUSES: Record<string, Pause> = {
  "the way to a gateway": (world, _, other) => world.delayRequestsTo(other, PAUSE_MS),
  "a gateway": (world, _, other) => world.hangService(other, "gateway", PAUSE_MS),
  "the way from a gateway to the leader": (world, leader, other) =>
    world.cluster.network.faults.clogOneWay(other.nameOf("gateway"), leader.name, world.now + PAUSE_MS),
  "the leader": (world, leader) => world.hangService(leader, "raft-node", PAUSE_MS),
  "the way from the leader to its followers": (world, leader) => {
    for (const { name } of world.machines)
      world.cluster.network.faults.clogOneWay(leader.name, name, world.now + PAUSE_MS);
  },
  "a whole machine": (world, _, other) => world.pause([other], PAUSE_MS),
  // The new leader has seen none of the writes that should fence those in the gateway.
  "a gateway, while the leader changes": (world, leader, other) => {
    const endsAt = world.now + 3 * PAUSE_MS;
    world.hangService(other, "gateway", endsAt - world.now);
    world.cluster.time.setTimer(2 * PAUSE_MS, () => world.hangService(leader, "raft-node", PAUSE_MS));
  },
};

const { QUORATE_SEEDS: count = "2" } = process.env;
const SEEDS = Array.from({ length: Number(count) }, (_, index) => index + 1);

/** Writes one of a few keys several times, without waiting in between. */
function writeKey({ client, name, writes }: Application, { prng }: World, round: number): void {
  const key = `ordered/${name}/${randomInteger(prng, 1, 3)}`;
  for (let remaining = randomInteger(prng, 1, 4); remaining > 0; remaining -= 1) {
    const written = `${name}-${round}-${remaining}`;
    const value = randomChance(prng, 0.01) ? `${written} ${"x".repeat(600_000)}` : written;
    const options = randomPick(prng, [
      {},
      {},
      { ttlSeconds: randomInteger(prng, 900, 999) },
      { keepTtl: true },
    ]);
    void writes.record(key, written, client.put(key, value, { ...options, timeoutMs: WRITE_TIMEOUT_MS }));
  }
}

describe.each(Object.entries(PAUSES))("after a pause of %s", (_hop, pause) => {
  it.each(SEEDS)(
    "no write has passed an earlier one, or landed after a later one (seed %i)",
    async (seed) => {
      const world = new World(seed);
      const { machines } = world;
      await world.until(() => machines.some(({ isLeader: leads }) => leads), 10_000);
      await world.advance(500);
      const history = new HistoryRecorder(() => world.now);
      const applications = machines.map(
        (first, index) => new Application(`c${index + 1}`, first, world, history),
      );
      let round = 0;
      const write = async (ms: number): Promise<void> => {
        for (const end = world.now + ms; world.now < end; await world.advance(100))
          for (const application of applications) writeKey(application, world, (round += 1));
      };

      await write(1000);
      const followers = machines.filter(({ isLeader: leads }) => !leads);
      const busiest = followers.toSorted(
        (machine, other) => other.proposedWrites - machine.proposedWrites,
      )[0]!;
      pause(
        world,
        machines.find(({ isLeader: leads }) => leads)!,
        busiest,
      );
      await write(PAUSE_MS - 500);
      // The clients are idle, so a new leader learns nothing of the writes that they have given up.
      await world.advance(3 * PAUSE_MS);
      await write(500);
      await world.advance(2000);

      const log = world.log();
      for (const { writes } of applications) writes.check(log);
      const total = (outcome: "ok" | "unknown" | "pending"): number =>
        applications.reduce((sum, { writes }) => sum + writes.count(outcome), 0);
      expect([total("ok") > 100, total("unknown") > 0, total("pending")]).toEqual([true, true, 0]);
    },
  );
});
