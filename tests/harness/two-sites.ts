import type { Operator } from "./operator";
import type { SecuredMembers } from "./secured-members";

export async function succeed(operator: Operator, member: string, ...args: string[]): Promise<string> {
  const result = await operator.quorate(member, ...args);
  expect(result).toMatchObject({ exitCode: 0, stderr: "" });
  return result.stdout;
}

export function untilSwitchable(operator: Operator, member: string, site: string, names: readonly string[]) {
  return operator.until(
    `site ${site} to keep up`,
    async () => {
      expect(await succeed(operator, member, "site", "switch", site, "--dry-run")).toContain(
        `site ${site}: ${names.join(", ")}.`,
      );
      return true;
    },
    1000,
  );
}

/**
 * Waits until the standbys have noticed that their leader is gone.
 *
 * @returns The member whose data a failover would use.
 */
export function untilLeaderMissed(operator: Operator, member: string): Promise<string> {
  return operator.until(
    "the standbys to miss their leader",
    async () => {
      const plan = await operator.quorate(member, "site", "failover", "--dry-run", "--write-out=json");
      return /"source":"(\w+)"/.exec(plan.stdout)?.[1];
    },
    500,
  );
}

/**
 * Bootstraps the site `west`, and adds the other members as standbys in the `east`. None of them runs with
 * --auto-heal.
 */
export async function startTwoSites(cluster: SecuredMembers, east: readonly string[]): Promise<void> {
  const { members, operator } = cluster;
  for (const { name, flags, environment } of members.plans)
    members.replan(name, {
      environment,
      flags: [...flags, ...(east.includes(name) ? ["--site=east", "--standby"] : ["--site=west"])],
    });
  await cluster.bootstrap();
  for (const [index, name] of east.entries()) {
    await succeed(
      operator,
      "m1",
      "member",
      "add",
      name,
      "--learner",
      `--peer-urls=${members.planOf(name).peerUrl}`,
    );
    members.start(name);
    await untilSwitchable(operator, "m1", "east", east.slice(0, index + 1));
  }
}
