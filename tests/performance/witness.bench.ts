// Measures how long writes pause in a cluster of two with a witness in MinIO, and how many requests the
// bucket gets. It needs root.
import { parseArgs } from "node:util";
import { maxOf, pause } from "@quorate/base";

import { eventually } from "../harness/eventually";
import { MINIO, S3_CREDENTIALS, startObjectStorage } from "../harness/object-storage";
import { relayStorage } from "../faults/networks/storage-relay";
import { median } from "./figures";
import { SitesCluster, type SiteMember } from "./sites-cluster";
import { textTable } from "./text-table";

const { values } = parseArgs({
  options: {
    "election-timeout": { type: "string", default: "1000" },
    rounds: { type: "string", default: "3" },
  },
});
const FLAGS = [
  "--witness=s3://backups/witness?endpoint=http://10.9.0.9:9000",
  `--election-timeout=${values["election-timeout"]}`,
];
const WAIT = { withinMs: 400_000, everyMs: 200 };
const KEY = Buffer.from("measured");
const ROUNDS = Number(values.rounds);
const IDLE_SECONDS = 60;

/** Each begins a fault. A cut takes the site off the bucket, too. */
const FAULTS: Readonly<Record<string, (cluster: SitesCluster, lost: SiteMember) => Promise<void>>> = {
  kill: (_cluster, { host }) => host.stopMember(),
  "silent cut": ({ network }, { site }) => network.cut(site, site === "main" ? "far" : "main", "store"),
};

async function untilProtected({ members }: SitesCluster): Promise<void> {
  await eventually("an open witness", WAIT, async () =>
    (await Promise.all(members.map(({ client }) => client.status()))).every(
      ({ witness }) => witness === "open",
    ),
  );
}

/**
 * Returns the longest time between two acknowledged writes of a client that stays at one member, until that
 * member serves alone.
 */
async function pauseMs({ client }: SiteMember, fault: () => Promise<void>): Promise<number> {
  const acknowledged: number[] = [];
  let isOver = false;
  const write = async (): Promise<void> => {
    while (!isOver)
      await client.put({ key: KEY }, 10_000).then(
        () => acknowledged.push(performance.now()),
        () => pause(10),
      );
  };
  // A write that was under way at the lost leader waits for its deadline. So new ones begin all the time, as
  // with many clients.
  const writers = [write()];
  await eventually("a first write", WAIT, () => acknowledged.length > 0);
  await fault();
  const faultAt = performance.now();
  while (acknowledged.at(-1)! < faultAt + 500) {
    writers.push(write());
    await pause(100);
  }
  isOver = true;
  await Promise.all(writers);
  return maxOf(acknowledged.slice(1).map((time, at) => time - acknowledged[at]!));
}

async function main(): Promise<void> {
  Object.assign(process.env, S3_CREDENTIALS);
  await using storage = await startObjectStorage(MINIO);
  await using cluster = await SitesCluster.create("quorate");
  await cluster.network.addSite("store", { delayMs: 10, rate: "10mbit" });
  await using relay = await relayStorage(
    await cluster.network.addHost("store", "10.9.0.9/24", "store"),
    storage.endpoint,
  );
  await cluster.found(["main", "far"], ...FLAGS);
  await untilProtected(cluster);
  const firstRequests = relay.requests;
  await pause(IDLE_SECONDS * 1000);
  const perDay = ((relay.requests - firstRequests) * 86_400) / IDLE_SECONDS;
  console.log(`Requests for the first test: ${firstRequests}; for each day: ${perDay}\n`);

  const rows: string[][] = [];
  for (const [name, fault] of Object.entries(FAULTS))
    for (const role of ["follower", "leader"]) {
      const [pauses, requests]: [number[], number[]] = [[], []];
      while (pauses.length < ROUNDS) {
        const { leader, header } = await cluster.members[0]!.client.status();
        const isFirstLost = (`${leader}` === `${header?.memberId}`) === (role === "leader");
        const [lost, left] = isFirstLost ? cluster.members : cluster.members.toReversed();
        const before = relay.requests;
        pauses.push(await pauseMs(left!, () => fault(cluster, lost!)));
        await cluster.network.heal();
        if (name === "kill") cluster.start(lost!, ...FLAGS);
        await untilProtected(cluster);
        requests.push(relay.requests - before);
      }
      rows.push([
        `${name} of the ${role}`,
        ...[median(pauses), maxOf(pauses), median(requests)].map((figure) => figure.toFixed(0)),
      ]);
    }
  console.log(textTable(["", "pause, median ms", "longest", "requests until the renewal"], rows, [""]));
}

main().catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
