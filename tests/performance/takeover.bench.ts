import { randomBytes } from "node:crypto";
import { readdir, rm, stat } from "node:fs/promises";
import { loadavg } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { parseArgs } from "node:util";

import { run } from "../harness/child-process";
import { EtcdClient } from "../harness/etcd-client";
import { EtcdMembers } from "../harness/etcd-members";
import { eventually } from "../harness/eventually";
import { MemberCluster } from "../harness/member-cluster";

const usage = `Measures how long no write succeeds when three etcds are replaced at once: prepared, and not.

  --mebibytes N     size of etcd's database (300). The disk needs seven times as much
  --value-bytes N   size of a value (3500)
  --only WORD       prepared or unprepared
  --logs            print the logs of the members`;

const MIB = 1024 * 1024;
const WITHIN_MS = 60 * 60_000;
const FLAGS = ["--quota-backend-bytes", `${16 * 1024 * MIB}`];
const FILLED_PUTS = 128;
const FILLED_BYTES = MIB;
/** For each member. */
const WRITERS = 2;
const WRITER_PAUSE_MS = 10;
/** While all members prepare on this one machine. */
const CALM_PAUSE_MS = 500;
const SAMPLE_MS = 8000;
/** The start of the command is not throttled. */
const START_MS = 3000;

/** Writers on all members that put and delete. A write that fails is not repeated. */
class Writers implements AsyncDisposable {
  /** When each write was acknowledged. */
  readonly times: number[] = [];
  revision = 0;
  pauseMs = WRITER_PAUSE_MS;
  #isStopped = false;
  readonly #all: readonly Promise<void>[];

  constructor(clients: readonly EtcdClient[], value: Buffer) {
    const write = async (client: EtcdClient, name: string): Promise<void> => {
      for (let step = 0; !this.#isStopped; step += 1) {
        const key = Buffer.from(`meanwhile/${name}/${step % 997}`);
        try {
          const { header } = await (step % 10 === 0
            ? client.deleteRange({ key })
            : client.put({ key, value }));
          this.revision = Math.max(this.revision, Number(header?.revision));
          this.times.push(performance.now());
          if (this.pauseMs > 0) await pause(this.pauseMs);
        } catch {
          await pause(2 * WRITER_PAUSE_MS);
        }
      }
    };
    this.#all = clients.flatMap((client, at) =>
      Array.from({ length: WRITERS }, (_, n) => write(client, `${at}-${n}`)),
    );
  }

  async untilAcknowledged(count: number): Promise<void> {
    const goal = this.times.length + count;
    await eventually("writes", { withinMs: WITHIN_MS }, () => this.times.length >= goal);
  }

  async perSecond(): Promise<number> {
    const before = this.times.length;
    await pause(SAMPLE_MS);
    return Math.round((1000 * (this.times.length - before)) / SAMPLE_MS);
  }

  /** The longest time between two acknowledged writes from the write `first` on, in seconds. */
  longestGap(first: number): number {
    return (
      this.times
        .slice(first + 1)
        .reduce((gap, time, at) => Math.max(gap, time - this.times[first + at]!), 0) / 1000
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#all);
  }
}

/**
 * Fills one etcd, and restores its database for each member. That takes a third of the work of filling three.
 */
async function fill(members: MemberCluster, mebibytes: number, valueBytes: number): Promise<void> {
  await using one = await MemberCluster.plan({ members: 1, flags: FLAGS });
  await using etcd = new EtcdMembers(one);
  etcd.start("m1");
  const client = new EtcdClient({ address: one.planOf("m1").address, deadlineMs: WITHIN_MS });
  await eventually("etcd to serve", { withinMs: WITHIN_MS }, () => client.status(1000));
  const puts = Math.max(1, Math.min(FILLED_PUTS, Math.floor(FILLED_BYTES / valueBytes)));
  while (Number((await client.status()).dbSize) < mebibytes * MIB) {
    const txns = Array.from({ length: 8 }, () => {
      const values = randomBytes(puts * valueBytes);
      const success = Array.from({ length: puts }, (_, at) => {
        const value = values.subarray(at * valueBytes, (at + 1) * valueBytes);
        return { requestPut: { key: Buffer.from(`filled/${value.toString("hex", 0, 12)}`), value } };
      });
      return client.txn({ success });
    });
    await Promise.all(txns);
  }
  client.close();
  await etcd.end("m1", "SIGTERM");
  const database = join(one.planOf("m1").dataDir, "member", "snap", "db");
  const all = members.plans.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
  for (const { name, dataDir, peerUrl } of members.plans) {
    const cluster = ["--name", name, "--initial-cluster", all, "--initial-advertise-peer-urls", peerUrl];
    const args = ["snapshot", "restore", database, "--skip-hash-check", "--data-dir", dataDir, ...cluster];
    const { exitCode, stderr } = await run("etcdctl", args, {
      timeoutMs: WITHIN_MS,
      environment: { ETCDCTL_API: "3" },
    });
    if (exitCode !== 0) throw new Error(stderr);
  }
}

async function prepare(members: MemberCluster, writers: Writers): Promise<void> {
  writers.pauseMs = 0;
  await writers.untilAcknowledged(2000);
  const before = await writers.perSecond();
  const first = members.takeover("m1", "prepare");
  await pause(START_MS);
  const during = await writers.perSecond();
  first.child.kill();
  await first.ended;
  const after = await writers.perSecond();
  writers.pauseMs = CALM_PAUSE_MS;
  say(
    `writes per second in etcd: ${before} before, ${during} during and ${after} after a preparation at the default rate`,
  );
  for (const round of ["preparing", "preparing again"]) {
    const from = performance.now();
    const all = members.initialMembers.map((name) => members.takeover(name, "prepare", "--rate", "0").ended);
    for (const { exitCode, stderr } of await Promise.all(all)) if (exitCode !== 0) throw new Error(stderr);
    say(
      `${round}, all members at once and without a limit: ${((performance.now() - from) / 1000).toFixed(1)} s`,
    );
  }
  writers.pauseMs = WRITER_PAUSE_MS;
}

function say(text: string): void {
  console.log(`${text} (load average ${loadavg()[0]!.toFixed(1)})`);
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      mebibytes: { type: "string", default: "300" },
      "value-bytes": { type: "string", default: "3500" },
      only: { type: "string" },
      logs: { type: "boolean" },
    },
  });
  const mebibytes = Number(values.mebibytes);
  const valueBytes = Number(values["value-bytes"]);
  if (!(mebibytes >= 1) || !(valueBytes >= 12))
    throw new TypeError("the size is from 1 MiB on, and a value from 12 bytes");
  const ways = ["prepared", "unprepared"].filter((way) => way === (values.only ?? way));
  if (ways.length === 0) throw new TypeError("--only takes prepared or unprepared");
  await using members = await MemberCluster.plan({ members: 3, flags: FLAGS });
  await using etcd = new EtcdMembers(members);
  using stack = new DisposableStack();
  const names = members.initialMembers;
  const clients = members.plans.map(({ address }) =>
    stack.adopt(new EtcdClient({ address }), (each) => each.close()),
  );
  const everything = { key: Buffer.from("filled/"), rangeEnd: Buffer.from("filled0"), countOnly: true };
  // A count of millions of keys is not repeated, because a busy etcd would pile the calls up.
  const counts = (): Promise<string[]> =>
    Promise.all(
      clients.map(async (client) => {
        await eventually("a member to serve", { withinMs: WITHIN_MS, everyMs: 500 }, () =>
          client.range({ key: Buffer.from("probe") }, 5000),
        );
        return `${(await client.range(everything, WITHIN_MS)).count}`;
      }),
    );
  await fill(members, mebibytes, valueBytes);

  for (const way of ways) {
    for (const name of names) etcd.start(name);
    const expected = await counts();
    const { size } = await stat(join(members.planOf("m1").dataDir, "member", "snap", "db"));
    say(`etcd has ${expected[0]} keys in ${Math.round(size / MIB)} MiB`);
    {
      await using writers = new Writers(clients, randomBytes(valueBytes));
      if (way === "prepared") await prepare(members, writers);
      // A compaction takes away changes that the prepared data lack.
      await writers.untilAcknowledged(1000);
      await clients[0]!.compact({ revision: writers.revision });
      await writers.untilAcknowledged(200);
      const first = writers.times.length - 1;
      const stoppedAt = new Date().toISOString();
      await Promise.all(names.map((name) => etcd.end(name, "SIGKILL")));
      members.startInitialMembers();
      await writers.untilAcknowledged(200);
      say(`${way}: ${writers.longestGap(first).toFixed(1)} s without a write`);
      if (values.logs) console.log(`etcd was stopped at ${stoppedAt}`);
    }
    if ((await counts()).join() !== expected.join()) throw new Error("keys are missing");
    const fetched = names.filter((name) => members.logOf(name).includes("gets a snapshot"));
    if (fetched.length > 0) say(`${fetched.join(", ")} got a snapshot`);
    for (const { name, dataDir } of members.plans) {
      await members.kill(name);
      if (values.logs) console.log(members.logOf(name));
      for (const own of ["quorate", "proxy"]) await rm(join(dataDir, own), { recursive: true });
      for (const mark of await readdir(join(dataDir, "member")))
        if (mark.startsWith("taken-over-")) await rm(join(dataDir, "member", mark), { recursive: true });
    }
  }
}

main().catch((error: unknown) => {
  if (error instanceof TypeError) console.error(`${error.message}\n\n${usage}`);
  else console.error(error);
  process.exitCode = 1;
});
