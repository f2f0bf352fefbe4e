// Goal: after the loss of disks, a cluster serves the data that are left, or nothing. Method: each scenario
// runs in the worlds of many seeds, which differ in their topology, their flags and the order of their steps.
import { randomChance, randomInteger, randomPick } from "@quorate/base";
import { ACTIVE_RECORD } from "@quorate/lifecycle";
import { FIRST_SEED_WITHOUT_IDS } from "./seed-context";
import { doctor } from "./commands";
import { emptyDisk, firstEntry, type Origin } from "./data";
import { CLUSTER, contactFlags, FLAGS_CLUSTER_ID } from "./flags";
import type { Machine } from "./machine";
import { recover } from "./recover";
import { World } from "./world";

const SEEDS = Array.from({ length: 150 }, (_, index) => FIRST_SEED_WITHOUT_IDS + index);

async function advance(world: World, seconds: number): Promise<void> {
  for (let left = seconds; left > 0; left -= 1) await world.tick();
}

/** Runs a scenario in each world that fits, once its cluster serves. */
async function inWorlds(
  fits: (world: World) => boolean,
  scenario: (world: World) => Promise<void>,
): Promise<void> {
  const worlds = SEEDS.map((seed) => ({ seed, world: new World(seed) })).filter(
    ({ world }) => !world.hasInitialBackup && fits(world),
  );
  expect(worlds.length).toBeGreaterThan(20);
  for (const { seed, world } of worlds) {
    await advance(world, 10);
    await scenario(world).catch((cause: Error) =>
      Promise.reject(new Error(`seed ${seed}: ${cause.message}`, { cause })),
    );
  }
}

function wipe(machines: readonly Machine[]): void {
  for (const machine of machines) {
    machine.end();
    machine.disk = emptyDisk();
  }
}

async function startAll(world: World): Promise<void> {
  for (const machine of world.machines) machine.start();
  await advance(world, 30);
}

async function startInAnyOrder(world: World): Promise<void> {
  const order = new Map(world.machines.map((machine) => [machine, randomInteger(world.prng, 0, 1000)]));
  for (const machine of world.machines.toSorted((a, b) => order.get(a)! - order.get(b)!)) {
    machine.start();
    await advance(world, randomPick(world.prng, [0, 1, 40]));
  }
  await advance(world, 20);
}

/** Gives all machines a target. Those of `holders` get a backup. */
function backUp(world: World, holders: readonly Machine[]): void {
  for (const machine of world.machines) machine.flags = { ...machine.flags, backupTarget: "target" };
  for (const machine of holders)
    machine.backupListing = {
      kind: "listed",
      last: { id: "id", time: world.now, timeText: "" },
      listedAt: world.now,
    };
}

/** `quorate restore` on these machines, with all machines as the members. */
function restore(world: World, machines: readonly Machine[], revision: number): Origin {
  const listed = world.machines.map(({ name }, index) => ({ id: BigInt(index + 1), name }));
  const members = world.membersOf(listed);
  const clusterId = world.hasIdsInFlags ? FLAGS_CLUSTER_ID : 2n * world.nextId();
  const source = { clusterId: 1n, index: 1, revision };
  const lineage = { clusterId, mark: revision, ancestors: [], restoredIndex: 1, origin: source };
  const bootstrap = { origin: world.newOrigin("restored"), log: [firstEntry(clusterId, members)] };
  for (const machine of machines) {
    const { id: memberId, name } = members.find((member) => member.name === machine.name)!;
    const peers = members.flatMap(({ id, peerUrls }) => (id === memberId ? [] : peerUrls));
    const identity = {
      name,
      memberId,
      clusterId,
      cluster: CLUSTER,
      origin: "founder",
      hasRun: true,
      peers,
    } as const;
    machine.disk = {
      record: { ...ACTIVE_RECORD, lineage, ...(!world.isSeparateNode && { identity }) },
      data: { memberId, clusterId, ...bootstrap, term: 1, commit: 1, starts: 0 },
    };
  }
  return bootstrap.origin;
}

async function addJoiner(world: World): Promise<Machine> {
  const joiner = world.addMachine({
    mustJoin: true,
    requestedRole: "voter",
    ...contactFlags(world.machines[0]!),
  });
  await startAll(world);
  return joiner;
}

/** Returns the cluster that each machine serves. */
function served(world: World): (string | undefined)[] {
  return world.machines.map(({ node }) => node?.leader && node.data.origin?.name);
}

describe("empty initial members", () => {
  it("join a recovered member that had joined later, also if they start together", () =>
    inWorlds(
      (world) => world.autoHeal && !world.isSeparateNode,
      async (world) => {
        const initialMembers = [...world.machines];
        const joiner = await addJoiner(world);
        wipe(initialMembers);
        joiner.end();
        expect(recover(joiner)).toBeUndefined();
        joiner.start();
        await advance(world, 30);
        await startAll(world);
        await advance(world, 60);
        expect(new Set(served(world))).toEqual(new Set([joiner.node!.data.origin!.name]));
      },
    ));

  it("begin no cluster beside the backups on any of their machines, but for those that were given up", () =>
    inWorlds(
      () => true,
      async (world) => {
        for (const _loss of ["first", "second"]) {
          const holder = randomPick(world.prng, world.machines);
          const ignoreBackupsUntil = world.now;
          backUp(world, [holder]);
          wipe(world.machines);
          await startAll(world);
          expect([world.nodes.length, holder.exitReason?.kind]).toEqual([0, "has-backups"]);
          wipe(world.machines);
          for (const machine of world.machines) machine.flags = { ...machine.flags, ignoreBackupsUntil };
          await startAll(world);
          expect(served(world)).not.toContain(undefined);
        }
      },
    ));

  it("agree on nothing while one of them finds --initial-backup out of date", () =>
    inWorlds(
      (world) => !world.hasIdsInFlags,
      async (world) => {
        wipe(world.machines);
        for (const machine of world.machines) machine.flags = { ...machine.flags, hasInitialBackup: true };
        const judge = randomPick(world.prng, world.machines);
        const last = { id: "b2", time: 2000, timeText: "" };
        judge.initialBackup = { kind: "old-initial-backup", backupId: "b1", newest: "b2", last };
        await startAll(world);
        expect(judge.exitReason?.kind).toBe("old-initial-backup");
        expect(world.machines.filter(({ disk }) => disk.record.agreement !== undefined)).toHaveLength(0);
      },
    ));

  it("wait for a target that one of them can't read, which delays no member of a cluster that runs", () =>
    inWorlds(
      (world) => world.autoHeal && world.initialMembers.length >= 3,
      async (world) => {
        const blind = randomPick(world.prng, world.machines);
        const { backupListing: target } = blind;
        backUp(world, []);
        blind.backupListing = { kind: "unreadable", problem: "no answer" };
        wipe([blind]);
        await startAll(world);
        expect(served(world)).not.toContain(undefined);
        wipe(world.machines);
        await startAll(world);
        expect([world.nodes.length, blind.wait?.text]).toEqual([0, expect.stringContaining("no answer")]);
        blind.backupListing = target;
        await advance(world, 10);
        expect(served(world)).not.toContain(undefined);
      },
    ));
});

describe("a restore", () => {
  it("of one initial member brings back the others, which start empty and in any order", () =>
    inWorlds(
      () => true,
      async (world) => {
        const restored = randomPick(world.prng, world.machines);
        // A majority may then need members that have `--join`.
        if (world.autoHeal && !world.hasIdsInFlags)
          while (randomChance(world.prng, 0.4) && world.machines.length < 6) await addJoiner(world);
        backUp(world, world.machines);
        wipe(world.machines);
        const { name } = restore(world, [restored], 5);
        await startInAnyOrder(world);
        // A supervisor starts a member again whose `--join` got no response in time.
        if (world.machines.length > world.initialMembers.length) await startAll(world);
        expect(new Set(served(world))).toEqual(new Set([name]));
      },
    ));

  it("to different points fails doctor everywhere, until the operator has chosen one", () =>
    inWorlds(
      (world) => world.initialMembers.length >= 3,
      async (world) => {
        const [chosen, ...others] = world.machines as [Machine, ...Machine[]];
        wipe(world.machines);
        const { name } = restore(world, [chosen], 5);
        restore(world, others, 9);
        await startInAnyOrder(world);
        const expectChoice = (machines: readonly Machine[]): void => {
          for (const { node } of machines) {
            const problems = doctor(node!);
            expect(problems[0]).toMatchObject({ state: "error", action: { kind: "choose-restore" } });
            expect(problems[0]!.text).toMatch(
              /(?=.*m1: restored to revision 5)(?=.*m2, m3.*: restored to revision 9)/,
            );
            expect(problems.map(({ remedy }) => remedy).join()).not.toMatch(/empty|recover/);
          }
        };
        expectChoice(world.machines);
        chosen.end();
        await advance(world, 30);
        expectChoice(others);
        wipe(others);
        await startAll(world);
        expect(new Set(served(world))).toEqual(new Set([name]));
        expect(world.nodes.flatMap(doctor).filter(({ state }) => state === "error")).toEqual([]);
      },
    ));

  it("to different points gets no majority from an empty member", () =>
    inWorlds(
      (world) => world.initialMembers.length === 3,
      async (world) => {
        const [first, other, empty] = world.machines as [Machine, Machine, Machine];
        wipe(world.machines);
        restore(world, [first], 5);
        restore(world, [other], 9);
        for (const machine of [first, other]) machine.start();
        await advance(world, 5);
        await startAll(world);
        expect([world.leaders.length, empty.wait?.remedy]).toEqual([0, { kind: "choose-restore" }]);
      },
    ));
});
