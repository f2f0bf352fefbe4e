import { randomBytes } from "node:crypto";
import { parseArgs } from "node:util";

import { QuorateClient } from "@quorate/client";

import { protobufValue, type Field } from "../../libs/kubernetes/testing/encoded-values";
import { run } from "../harness/child-process";
import { MemberCluster, SMALL_BALLAST } from "../harness/member-cluster";
import { processUsage } from "../harness/process-usage";
import { nodeExecutable, serviceMain } from "../harness/repository";
import { textTable } from "./text-table";

const usage = `Writes the traffic of a Kubernetes into a member, without compactions, and times \`quorate changes\` for one namespace.

  --nodes N      nodes of the Kubernetes, each with ten pods (1000)
  --minutes N    of traffic (60)`;

const NAMESPACES = 100;
const WANTED = "team-7";
const WRITES_AT_ONCE = 200;
/**
 * The objects that seldom change, for each node. They lie between the busy resources, so no read of a
 * namespace finds an empty range.
 */
const QUIET_OBJECTS = { configmaps: 5, limitranges: 1, networkpolicies: 5, replicasets: 10 };
/** The sizes and rates are those of `ClusterTraffic`, whose values aren't objects that could be compared. */
const BYTES = { lease: 500, pod: 8000, event: 700, quiet: 2000 };
const TEXT = Buffer.from(randomBytes(1 << 20).toString("hex"));

type Write = readonly [key: string, value: Uint8Array];

/** Returns the write of an object. An annotation makes up its size, and its status has `version`. */
function objectWrite(resource: string, kind: string, number: number, bytes: number, version: number): Write {
  const namespace = kind === "Lease" ? "kube-node-lease" : `team-${number % NAMESPACES}`;
  const name = `${resource}-${number}`;
  const from = (number * 7919) % (TEXT.length - bytes);
  // prettier-ignore
  const fields: Field[] = [[1, [[1, name], [3, namespace], [12, [[1, "note"], [2, TEXT.subarray(from, from + bytes)]]]]], [3, [[3, `version ${version}`]]]];
  return [`/registry/${resource}/${namespace}/${name}`, protobufValue("v1", kind, fields)];
}

function* traffic(nodes: number, seconds: number): Generator<Write> {
  const pods = 10 * nodes;
  let update = 0;
  for (let second = 0; second < seconds; second += 1) {
    for (let at = 0; at < nodes / 10; at += 1)
      yield objectWrite(
        "leases",
        "Lease",
        Math.floor((second * nodes) / 10 + at) % nodes,
        BYTES.lease,
        second,
      );
    for (let at = 0; at < nodes / 50; at += 1)
      yield objectWrite("pods", "Pod", (update++ * 7919) % pods, BYTES.pod, second + 1);
    for (let at = 0; at < nodes / 100; at += 1)
      yield objectWrite("events", "Event", second * Math.ceil(nodes / 100) + at, BYTES.event, 0);
  }
}

function* firstObjects(nodes: number): Generator<Write> {
  for (let number = 0; number < 10 * nodes; number += 1)
    yield objectWrite("pods", "Pod", number, BYTES.pod, 0);
  for (const [resource, count] of Object.entries(QUIET_OBJECTS))
    for (let number = 0; number < count * nodes; number += 1)
      yield objectWrite(resource, "Quiet", number, BYTES.quiet, 0);
}

async function writeAll(client: QuorateClient, writes: Iterator<Write>): Promise<void> {
  const write = async (): Promise<void> => {
    for (let next = writes.next(); next.done !== true; next = writes.next())
      await client.put(...next.value, { timeoutMs: 60_000 });
  };
  await Promise.all(Array.from({ length: WRITES_AT_ONCE }, write));
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { nodes: { type: "string", default: "1000" }, minutes: { type: "string", default: "60" } },
  });
  const nodes = Number(values.nodes);
  const minutes = Number(values.minutes);
  if (!(nodes >= NAMESPACES && minutes >= 1))
    throw new TypeError(`It needs ${NAMESPACES} nodes and one minute at least`);
  await using members = await MemberCluster.plan({
    members: 1,
    flags: [...SMALL_BALLAST, "--quota-backend-bytes", `${8 * 1024 ** 3}`],
  });
  members.startInitialMembers();
  const name = await members.leader();
  const { natsUrl, address, dataDir } = members.planOf(name);
  await using client = await QuorateClient.connect({ servers: natsUrl, cluster: members.name });
  await writeAll(client, firstObjects(nodes));
  const { revision: start } = await client.put("start", "");
  await writeAll(client, traffic(nodes, minutes * 60));
  const { revision: end } = await client.delete(`/registry/configmaps/${WANTED}/configmaps-7`);
  const rows: string[][] = [];
  for (const connection of [
    ["--data-dir", dataDir],
    ["--endpoints", address],
  ]) {
    const words = ["changes", "--kubernetes-namespace", WANTED, "--since", `${start}`, ...connection];
    const before = { time: performance.now(), cpu: processUsage([members.pidOf(name)!]).cpuSeconds };
    const { stdout, stderr } = await run(nodeExecutable, [serviceMain("quorate"), ...words], {
      timeoutMs: 600_000,
    });
    const seconds = (performance.now() - before.time) / 1000;
    if (!stdout.includes(`rev ${end} `)) throw new Error(`The last change is missing:\n${stdout}${stderr}`);
    const cpuSeconds = processUsage([members.pidOf(name)!]).cpuSeconds - before.cpu;
    rows.push([
      connection[0]!,
      seconds.toFixed(1),
      cpuSeconds.toFixed(1),
      /Left out: (.*?)\. /.exec(stderr)![1]!,
    ]);
  }
  console.log(`${end - start} writes in ${minutes} minutes of ${nodes} nodes\n`);
  console.log(
    textTable(["connection", "seconds", "CPU seconds of the member", "left out"], rows, [
      "connection",
      "left out",
    ]),
  );
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
