import { eventually } from "../../harness/eventually";
import type { MemberCluster } from "../../harness/member-cluster";
import type { Host, TestNetwork } from "../networks/test-network";
import { SupervisedMembers } from "./healing/supervised-members";

export const WITHIN_MS = 120_000;

/**
 * Waits until a write through this member succeeds. A connected quorum must serve even while a fault lasts.
 */
export async function untilWritable(cluster: SupervisedMembers, name: string): Promise<void> {
  await eventually(`a write at ${name}`, { withinMs: WITHIN_MS, everyMs: 200 }, () =>
    cluster.withClient(name, (client) => client.put({ key: Buffer.from("harness/writable") })),
  );
}

/**
 * Starts each initial member at a site of the same name. Clients call a member's own loopback address, so
 * they stay with it when its site is cut off.
 *
 * @param variables Environment variables for the members.
 */
export async function startSites(
  network: TestNetwork,
  subnet: string,
  plan: MemberCluster,
  variables: Readonly<Record<string, string>> = {},
): Promise<SupervisedMembers> {
  const isIpv6 = subnet.includes(":");
  const ipOf = (index: number): string => `${subnet}${index + 1}`;
  const urlOf = (index: number): string => `http://${isIpv6 ? `[${ipOf(index)}]` : ipOf(index)}:2380`;
  const initialMembers = plan.initialMembers.map((name, index) => `${name}=${urlOf(index)}`).join();
  const hosts = new Map<string, Host>();
  for (const [index, { name, address, natsUrl, flags, environment }] of plan.plans.entries()) {
    await network.addSite(name, { delayMs: 10, rate: "10mbit" });
    const host = await network.addHost(name, `${ipOf(index)}/${isIpv6 ? 64 : 24}`, name);
    hosts.set(name, host);
    // The same ports on both sides, because brokers tell their clients of each other.
    for (const port of [address, natsUrl].map((url) => Number(url.split(":").at(-1))))
      await host.forward(port, port);
    const urls = ["--listen-peer-urls", "http://0.0.0.0:2380", "--initial-advertise-peer-urls", urlOf(index)];
    plan.replan(name, {
      environment,
      flags: [...flags, ...urls, "--initial-cluster", initialMembers, "--site", name],
    });
  }
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  return SupervisedMembers.supervise(plan, (name, command) =>
    hosts.get(name)!.inside(["env", ...assignments, ...command]),
  );
}
