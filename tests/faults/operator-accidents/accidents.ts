import { cpSync, renameSync, rmSync } from "node:fs";

import type { Write } from "../../harness/operator";
import { readKeptWrites } from "./advice";
import type { Site } from "./site";

// The accidents that happen to both topologies. Each begins with a healthy cluster.

/**
 * Copies the disk of a stopped or frozen member.
 *
 * @returns Puts the copy back, like the rollback of a virtual machine.
 */
export function snapshotDisk(site: Pick<Site, "diskOf">, name: string): () => void {
  const disk = site.diskOf(name);
  cpSync(disk, `${disk}.snapshot`, { recursive: true });
  return () => {
    rmSync(disk, { recursive: true });
    renameSync(`${disk}.snapshot`, disk);
  };
}

export function wipe(site: Site, name: string): void {
  rmSync(site.diskOf(name), { recursive: true });
}

export async function writeSome({ operator }: Site, name: string): Promise<Write[]> {
  return [await operator.write(name), await operator.write(name), await operator.write(name)];
}

/**
 * Starts the third member on its disk from before its last start.
 *
 * @returns Its id until then.
 */
export async function rollBackPastStart(site: Site): Promise<string> {
  const { operator, names } = site;
  const [first, , third] = names;
  const id = await operator.idOf(third);
  await site.kill(third);
  const rollBack = snapshotDisk(site, third);
  site.start(third);
  await operator.write(third);
  await operator.untilConverged(names);
  await site.kill(third);
  rollBack();
  await operator.write(first);
  site.start(third);
  return id;
}

export async function healRolledBackDisk(site: Site): Promise<void> {
  const { operator, names } = site;
  const [first, second, third] = names;
  const formerId = await rollBackPastStart(site);
  await operator.untilHealthy(names);
  expect(await operator.idOf(third)).not.toBe(formerId);

  // The reserve that doctor has counted is real.
  await site.kill(first);
  await operator.write(second);
  site.start(first);
  await operator.untilConverged(names);
}

/**
 * The second member's disk goes back, and it elects a leader with the third, which has missed the same
 * writes.
 *
 * @param keptPath Where the first member must keep its data.
 */
export async function keepWritesOfOnlyHolder(site: Site, keptPath: string): Promise<void> {
  const { operator, names } = site;
  const [holder, rolledBack, lagging] = names;
  await operator.moveLeaderTo(holder);
  await site.kill(lagging);
  await operator.write(holder);
  site.signal(rolledBack, "SIGSTOP");
  const rollBack = snapshotDisk(site, rolledBack);
  site.signal(rolledBack, "SIGCONT");
  const writes = await writeSome(site, holder);
  await site.kill(rolledBack);
  await site.stop(holder);
  rollBack();
  operator.acceptLossOf(writes);
  site.start(rolledBack, lagging);
  await operator.write(rolledBack);

  site.start(holder);
  await operator.untilConverged(names);
  await readKeptWrites(operator, rolledBack, { holder, path: keptPath, writes });
  await operator.untilHealthy(names);
  expect(site.logOf(holder).match(/.*(?:a bug|are corrupt).*/g)).toBeNull();
}

export async function cutOffOneMember(site: Site): Promise<void> {
  const { operator, names } = site;
  const [leader, , alone] = names;
  await operator.moveLeaderTo(leader);
  {
    using _cut = await site.cutOff(alone);
    await operator.write(leader);
    await operator.until(`${alone} to be not ready`, async () => !(await operator.isReady(alone)));
    const [atLeader, atAlone] = await Promise.all([
      operator.untilDoctor(leader, "count no reserve", ({ faultTolerance: reserve }) => reserve === 0),
      // With one follower left, a busy machine may cost the leader its term, and doctor then finds no leader
      // anywhere.
      operator.untilDoctor(alone, "find the others' leader", ({ problems }) =>
        problems.includes("sees no leader"),
      ),
    ]);
    expect(atLeader).toMatchObject({ exitCode: 0, problems: expect.stringContaining(`${alone}: `) });
    expect(atAlone.exitCode).toBe(1);
    expect(atAlone.problems).not.toMatch(/the cluster (?:has no leader|takes no writes)|quorate recover/);
    await operator.write(leader);
  }
  await operator.untilHealthy(names);
}

/**
 * Wipes the third member, and kills the second one while the third is a learner. Checks what doctor says at
 * the first.
 */
export async function loseMemberDuringHealing(site: Site): Promise<void> {
  const { operator, names } = site;
  const [survivor, dying, healing] = names;
  await operator.moveLeaderTo(survivor);
  await site.kill(healing);
  wipe(site, healing);
  site.start(healing);
  // A learner is promoted only after five election timeouts.
  await operator.until(
    `${healing} to run as a learner`,
    () => site.logOf(healing).includes("member is up"),
    10,
  );
  await site.kill(dying);
  const { exitCode } = await operator.untilDoctor(survivor, "advise a recovery", ({ problems }) =>
    problems.includes("`quorate recover --data-dir "),
  );
  expect(exitCode).toBe(1);
}

/** The writes by which a test tells two clusters apart. */
export interface TwoClusters {
  readonly ofGrown: Write;
  readonly ofEmpty: Write;
}

/**
 * Checks that the first member and the other two report each other as another cluster, and that no gateway
 * mixes them.
 */
export async function checkTwoClusters(site: Site, { ofGrown, ofEmpty }: TwoClusters): Promise<void> {
  const { operator, names } = site;
  const [initialMember, second] = names;
  const marks = new Map<string, Set<string>>(names.map((name) => [name, new Set()]));
  let round = 0;
  /** A gateway may refuse. If it answers, it must have its own writes, and the data of one cluster. */
  const sample = async (name: string): Promise<void> => {
    const key = `written/sample ${name} ${(round += 1)}`;
    const listed = await operator
      .client(name)
      .put({ key: Buffer.from(key) }, 1000)
      .then(() => operator.list(name))
      .catch(() => undefined);
    if (listed === undefined) return;
    if (!listed.keys.includes(key)) marks.get(name)!.add("a lost write");
    marks.get(name)!.add(listed.keys.filter((one) => [ofGrown.key, ofEmpty.key].includes(one)).join());
  };
  const sampleAll = (): Promise<unknown> => Promise.all(names.map(sample));
  const isMixed = (): boolean => [...marks.values()].some(({ size }) => size > 1);
  const hasLogged = (side: readonly string[]): boolean =>
    side.some((name) => site.logOf(name).includes("TWO CLUSTERS"));

  await operator.until("both sides to log TWO CLUSTERS", async () => {
    await sampleAll();
    return isMixed() || (hasLogged([initialMember]) && hasLogged(names.slice(1)));
  });
  expect([...marks].filter(([, { size }]) => size > 1)).toEqual([]);
  for (const name of [initialMember, second]) {
    const { problems } = await operator.untilDoctor(
      name,
      "report two clusters",
      (found) => found.exitCode === 1 && found.problems.includes("two clusters"),
    );
    expect(problems).toContain("Stop all members of the other one, and move their data directories away");
    await operator.until(`${name} to be not ready`, async () => !(await operator.isReady(name)));
    await sampleAll();
  }
  expect([...marks].filter(([, { size }]) => size > 1)).toEqual([]);
}
