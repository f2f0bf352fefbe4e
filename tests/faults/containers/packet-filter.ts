import { run } from "../../harness/child-process";
import type { ClusterContainer } from "./cluster-container";
import { programOf } from "./docker-access";

const TIMEOUT_MS = 10_000;
/** Options of `tc`: a varying delay, or little bandwidth for kernels that can't delay. */
const SLOW = "netem delay 120ms 40ms";
const NARROW = "tbf rate 400kbit burst 8kb latency 400ms";

/** Drops packets from `others` to `container`, but not the other way. */
export async function dropFrom(
  container: ClusterContainer,
  others: readonly ClusterContainer[],
): Promise<void> {
  for (const other of others)
    await inNetworkOf(container, "iptables", ["-A", "INPUT", "-s", await other.address(), "-j", "DROP"]);
}

/** Drops all packets between the groups. */
export async function separate(groups: readonly (readonly ClusterContainer[])[]): Promise<void> {
  await Promise.all(
    groups.flatMap((group) =>
      group.map((container) => dropFrom(container, groups.filter((other) => other !== group).flat())),
    ),
  );
}

/** Drops each packet to `container` in the private network with this probability. */
export async function losePackets(container: ClusterContainer, probability: number): Promise<void> {
  const chance = ["-m", "statistic", "--mode", "random", "--probability", `${probability}`];
  await inNetworkOf(container, "iptables", [
    "-A",
    "INPUT",
    "-d",
    await container.address(),
    ...chance,
    "-j",
    "DROP",
  ]);
}

/**
 * Delays all packets from `container` in the private network.
 *
 * @returns The method.
 */
export async function slowDown(container: ClusterContainer): Promise<string> {
  const device = await deviceOf(container);
  const add = (how: string): Promise<string> =>
    inNetworkOf(container, "tc", ["qdisc", "replace", "dev", device, "root", ...how.split(" ")]);
  try {
    await add(SLOW);
    return SLOW;
  } catch {
    await add(NARROW);
    return NARROW;
  }
}

/**
 * Lets all packets pass again.
 *
 * @returns The number of dropped packets.
 */
export async function letThrough(container: ClusterContainer): Promise<number> {
  const rules = await inNetworkOf(container, "iptables", ["-L", "INPUT", "-v", "-x", "-n"]);
  await inNetworkOf(container, "iptables", ["-F", "INPUT"]);
  // This fails if there is no rule to delete.
  await inNetworkOf(container, "tc", ["qdisc", "del", "dev", await deviceOf(container), "root"]).catch(
    () => "",
  );
  const dropped = [...rules.matchAll(/^\s*(\d+)\s+\d+\s+DROP/gm)].map(([, packets]) => Number(packets));
  return dropped.reduce((sum, packets) => sum + packets, 0);
}

async function deviceOf(container: ClusterContainer): Promise<string> {
  const listed = await inNetworkOf(container, "ip", ["-o", "-4", "address"]);
  const address = await container.address();
  const line = listed.split("\n").find((each) => each.includes(` ${address}/`));
  return line?.split(/\s+/)[1] ?? "";
}

/** Runs a program of this machine in the network namespace of a container. */
async function inNetworkOf(
  container: ClusterContainer,
  program: string,
  args: readonly string[],
): Promise<string> {
  const target = ["-t", `${await container.pid()}`, "-n"];
  const nsenter = programOf("nsenter") ?? "nsenter";
  const { exitCode, stdout, stderr } = await run(
    nsenter,
    [...target, programOf(program) ?? program, ...args],
    {
      timeoutMs: TIMEOUT_MS,
    },
  );
  if (exitCode !== 0)
    throw new Error(`${program} ${args.join(" ")} failed in ${container.name} (${exitCode})\n${stderr}`);
  return stdout;
}
