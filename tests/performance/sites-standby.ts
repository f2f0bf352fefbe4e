import { pause, maxOf, minOf } from "@quorate/base";

import { eventually } from "../harness/eventually";
import { ClusterTraffic } from "./cluster-traffic";
import { median } from "./figures";
import type { SiteMember, SitesCluster } from "./sites-cluster";

const WAIT = { withinMs: 600_000, everyMs: 1000 };
const KEY = Buffer.from("measured");

/** Three voters, three standbys, and the traffic of 100 nodes at the main site. */
export async function lagAndSwitch(cluster: SitesCluster): Promise<Record<string, number>> {
  const leader = await cluster.found(["main", "main", "main"]);
  const addresses = await Promise.all(cluster.members.map(({ host }) => host.forward(2379)));
  const standbys = await addStandbys(cluster, 3);
  using traffic = new ClusterTraffic(addresses, 100);
  await traffic.prepare();
  await untilSwitchable(leader, standbys);

  // The lag is measured from outside: from the acknowledgement of a write until every standby shows it.
  const lags = await timesDuring(traffic.run(30), async () => {
    const { header } = await leader.client.put({ key: KEY });
    const from = performance.now();
    const hasWrite = async ({ client }: SiteMember): Promise<boolean> =>
      Number((await client.range({ key: KEY, serializable: true })).header!.revision) >=
      Number(header!.revision);
    await Promise.all(
      standbys.map((standby) => eventually("the write", { ...WAIT, everyMs: 5 }, () => hasWrite(standby))),
    );
    return performance.now() - from;
  });
  const figures: Record<string, number> = { "lag, median ms": median(lags), "lag, longest ms": maxOf(lags) };
  for (const site of ["far", "main"]) {
    const load = traffic.run(8);
    const writes = await timesDuring(Promise.all([load, command(leader, "switch", site)]), async () => {
      const from = performance.now();
      await leader.client.put({ key: KEY });
      return performance.now() - from;
    });
    figures[`switch to ${site}, longest write ms`] = maxOf(writes);
    figures[`switch to ${site}, failed calls`] = (await load).failures.length;
  }
  return figures;
}

/** The main site is cut off without a word. The times count from the start of the command. */
export async function failover(cluster: SitesCluster): Promise<Record<string, number>> {
  // A gigabyte for each standby would need 40 minutes on the link. So the voter stands beside them, and only
  // calls itself main.
  const leader = await cluster.found(["far"], "--site", "main");
  const standbys = await addStandbys(cluster, 3);
  await cluster.fill(10_000, 100_000);
  await untilSwitchable(leader, standbys);
  await leader.host.shell("ip address flush dev eth0");
  for (const { client } of standbys)
    await eventually("the loss to be noticed", WAIT, async () => `${(await client.status()).leader}` === "0");
  const from = performance.now();
  const seconds = (): number => (performance.now() - from) / 1000;
  const [done, ...served] = await Promise.all([
    command(standbys[0]!, "failover", "--yes").then(seconds),
    ...standbys.map(({ client }) =>
      eventually("a write", { ...WAIT, everyMs: 200 }, () => client.put({ key: KEY }, 1000)).then(seconds),
    ),
  ]);
  return {
    "seconds to the first write": minOf(served),
    "seconds until all members serve": maxOf(served),
    "seconds until all vote": done,
  };
}

async function addStandbys(cluster: SitesCluster, count: number): Promise<SiteMember[]> {
  const standbys: SiteMember[] = [];
  while (standbys.length < count) standbys.push(await cluster.join("far", "--standby"));
  await untilSwitchable(cluster.members[0]!, standbys);
  return standbys;
}

async function untilSwitchable(leader: SiteMember, standbys: readonly SiteMember[]): Promise<void> {
  const names = standbys.map(({ host }) => host.name).join(", ");
  await eventually("the standbys to keep up", WAIT, async () =>
    (await command(leader, "switch", "far", "--dry-run")).includes(names),
  );
}

async function command({ host }: SiteMember, ...words: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await host.quorate("site", ...words);
  if (exitCode !== 0) throw new Error(`${stdout}${stderr}`);
  return stdout;
}

async function timesDuring(work: Promise<unknown>, measure: () => Promise<number>): Promise<number[]> {
  const times: number[] = [];
  const ended = work.then(() => true);
  do times.push(await measure());
  while ((await Promise.race([ended, pause(20)])) !== true);
  return times;
}
