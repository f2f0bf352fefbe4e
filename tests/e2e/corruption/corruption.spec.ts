import { randomBytes } from "node:crypto";
import { closeSync, openSync, readdirSync, readFileSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";

import { STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import { RocksKeyValueStore } from "@quorate/storage-rocksdb";
import { etcdctl } from "../../compatibility/etcd/etcdctl-script";
import { run } from "../../harness/child-process";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { leaderOf, settledMemberStates } from "../../harness/member-states";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";

const FENCED = 74;
const recoveryMaxMs = 60_000;

const SCRUB = ["--scrub-interval", "6s"];
const NO_SCRUB = ["--scrub-interval", "0"];
const HASH_CHECK = ["--corrupt-check-time", "5s"];
const NO_HASH_CHECK = ["--corrupt-check-time", "0"];

// Goal: corruption on one member is found, this member ends, the others continue, and one command repairs it.
describe("a member with corrupt data", () => {
  let bench: CorruptionBench;

  beforeAll(async () => {
    bench = await CorruptionBench.start(...SCRUB, ...NO_HASH_CHECK);
    for (const name of ["diverged", "other"]) await bench.put(name, "before");
  }, 60_000);

  afterAll(async () => {
    await bench?.[Symbol.asyncDispose]();
  }, 30_000);

  it("is fenced by its scrub after corruption to its state, and repaired by one command", async () => {
    const { cluster } = bench;
    // Random bytes can't be compressed, so the table contains them as they are.
    const value = randomBytes(64 * 1024);
    await bench.client.put({ key: Buffer.from("damaged"), value });
    const victim = await bench.someFollower();
    await bench.restartedTwice(victim); // the second start moves everything into tables
    await cluster.control("kill", victim);
    flipIn(join(bench.dataDirOf(victim), "state"), value.subarray(1000, 1032));
    await cluster.control("start", victim);

    await bench.fencedAndAlarmed(victim, /database in .*state is corrupt/);
    await bench.recovered(victim);
    expect(readdirSync(bench.dataDirOf(victim))).toContain("state.damaged-1");
  }, 180_000);

  it("reports corruption that its scrub finds during the start", async () => {
    const { cluster } = bench;
    // With this much data a pass begins early, and finds the corruption before the member has asked all
    // brokers.
    const values = Array.from({ length: 300 }, () => randomBytes(64 * 1024));
    for (const [n, value] of values.entries())
      await bench.client.put({ key: Buffer.from(`early-${n}`), value });
    const victim = await bench.someFollower();
    await bench.restartedTwice(victim);
    await cluster.control("kill", victim);
    for (const value of [values[0]!, values.at(-1)!])
      flipIn(join(bench.dataDirOf(victim), "state"), value.subarray(1000, 1032));
    expect((await bench.startByHand(victim, "--scrub-interval", "1s")).exitCode).toBe(FENCED);

    await bench.fencedAndAlarmed(victim, /database in .*state is corrupt/);
    await bench.recovered(victim);
  }, 180_000);

  it("is fenced when a write has other effects than on the other members", async () => {
    const victim = await bench.someFollower();
    await bench.changeState(victim, (batch) => batch.del("latest", Buffer.from("diverged")));
    await bench.put("diverged", "after"); // creates the key on this member, and updates it on the others

    await bench.fencedAndAlarmed(victim, /effect hashes are not equal/);
    await bench.recovered(victim);
  }, 180_000);

  it("is fenced when its state can't be opened", async () => {
    const victim = await bench.someFollower();
    await bench.cluster.control("kill", victim);
    writeFileSync(join(bench.dataDirOf(victim), "state", "CURRENT"), "MANIFEST-that-is-not-there\n");
    // The member must end at once. Otherwise a supervisor would restart it while an operator repairs it.
    expect((await bench.startByHand(victim)).exitCode).toBe(FENCED);
    await bench.cluster.control("start", victim);

    await bench.fencedAndAlarmed(victim, /database in .*state is corrupt/);
    await bench.recovered(victim);
  }, 180_000);

  it("hands its leadership over when it leads", async () => {
    const victim = await leaderOf(bench.cluster, recoveryMaxMs);
    await bench.changeState(victim, (batch) => batch.del("latest", Buffer.from("other")));
    await bench.moveLeaderTo(victim);
    await bench.put("other", "after");

    await bench.fencedAndAlarmed(victim, /effect hashes are not equal/);
    await bench.recovered(victim);
  }, 180_000);
});

describe("a member with a changed row that no write touches", () => {
  it("is fenced when the leader compares all key-values", async () => {
    await using bench = await CorruptionBench.start(...NO_SCRUB, ...HASH_CHECK);
    for (const name of ["untouched", "other"]) await bench.put(name, "before");
    const victim = await bench.someFollower();
    await bench.changeState(victim, (batch) => batch.del("latest", Buffer.from("untouched")));

    await bench.fencedAndAlarmed(victim, /key-values differ/);
    await bench.recovered(victim);
  }, 240_000);
});

/** A cluster of three members, with functions to corrupt a member, see it fenced, and repair it. */
class CorruptionBench implements AsyncDisposable {
  private constructor(
    readonly cluster: QuorateCluster,
    readonly client: EtcdClient,
  ) {}

  static async start(...flags: readonly string[]): Promise<CorruptionBench> {
    // With healing, a member would repair itself and never wait for the operator's command.
    const cluster = await QuorateCluster.start({ members: 3, flags: [...flags, "--auto-heal", "off"] });
    return new CorruptionBench(cluster, new EtcdClient({ address: cluster.address() }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client.close();
    await this.cluster[Symbol.asyncDispose]();
  }

  async put(key: string, value: string): Promise<void> {
    await this.client.put({ key: Buffer.from(key), value: Buffer.from(value) });
  }

  async someFollower(): Promise<string> {
    const leader = await leaderOf(this.cluster, recoveryMaxMs);
    return this.cluster.members.find((name) => name !== leader)!;
  }

  async moveLeaderTo(name: string): Promise<void> {
    await eventually(`${name} to lead`, { withinMs: recoveryMaxMs, everyMs: 1000 }, async () => {
      await quorate(
        "move-leader",
        this.cluster.process(name).memberId!,
        "--nats-url",
        this.cluster.brokerUrl,
      );
      return (await leaderOf(this.cluster, recoveryMaxMs)) === name;
    });
  }

  async restartedTwice(name: string): Promise<void> {
    for (let times = 0; times < 2; times += 1) {
      await this.cluster.control("kill", name);
      await this.cluster.control("start", name);
      await settledMemberStates(this.cluster, recoveryMaxMs);
    }
  }

  /** Changes the state of a member outside of its process. */
  async changeState(
    name: string,
    change: (batch: ReturnType<RocksKeyValueStore<StateColumn>["batch"]>) => void,
  ): Promise<void> {
    await settledMemberStates(this.cluster, recoveryMaxMs);
    await this.cluster.control("kill", name);
    {
      await using store = await RocksKeyValueStore.open<StateColumn>({
        directory: join(this.dataDirOf(name), "state"),
        columns: STATE_COLUMNS,
        smallColumns: ["lease", "meta"],
      });
      const batch = store.batch();
      change(batch);
      batch.write({ sync: true });
    }
    await this.cluster.control("start", name);
  }

  /**
   * Checks that the member has ended and stays down, that it gives the reason, and that an alarm names it
   * while the others serve.
   */
  async fencedAndAlarmed(name: string, why: RegExp): Promise<void> {
    const { memberId } = this.cluster.process(name);
    const mark = await eventually(`${name} to fence itself`, { withinMs: recoveryMaxMs }, () =>
      this.fenceOf(name),
    );
    expect(mark.why).toMatch(why);
    await eventually(
      `${name} to end`,
      { withinMs: 20_000 },
      () => this.cluster.process(name).pid === undefined,
    );
    const alarm = { memberID: BigInt(`0x${memberId}`).toString(), alarm: 2 };
    await eventually("the alarm", { withinMs: 20_000 }, async () => (await this.alarms()).length > 0);
    expect(await this.alarms()).toEqual([alarm]);
    if (findProgram("etcdctl") !== undefined) {
      const { stdout } = await etcdctl(this.cluster.address(), { args: ["alarm", "list"] });
      expect(stdout).toBe(`memberID:${alarm.memberID} alarm:CORRUPT \n`);
    }
    await this.put("while fenced", name);
    const again = await this.startByHand(name);
    expect(again.exitCode).toBe(FENCED);
    expect(again.stdout).toContain(`quorate member recover --data-dir ${this.dataDirOf(name)}`);
  }

  /** Runs the supervisor's command until the process ends. */
  startByHand(name: string, ...more: readonly string[]): ReturnType<typeof run> {
    const [program, ...args] = this.cluster.process(name).command as [string, ...string[]];
    return run(program, [...args, ...more], { timeoutMs: 30_000 });
  }

  async recovered(name: string): Promise<void> {
    const { exitCode, stderr } = await quorate("member", "recover", "--data-dir", this.dataDirOf(name));
    expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr: "" });
    await this.cluster.control("start", name);
    await eventually(
      "the alarm to go",
      { withinMs: recoveryMaxMs },
      async () => (await this.alarms()).length === 0,
    );
    const states = await settledMemberStates(this.cluster, recoveryMaxMs);
    expect(new Set(states.map(({ effectHash }) => effectHash)).size).toBe(1);
  }

  async alarms(): Promise<{ memberID: string; alarm: number }[]> {
    const response = await this.client.call(etcdMethods.alarm, {});
    return (response.alarms ?? []).map(({ memberID, alarm }) => ({
      memberID: `${memberID}`,
      alarm: Number(alarm),
    }));
  }

  fenceOf(name: string): { readonly why: string } | undefined {
    const text = readdirSync(this.dataDirOf(name)).includes("fenced.json")
      ? readFileSync(join(this.dataDirOf(name), "fenced.json"), "utf8")
      : undefined;
    return text === undefined ? undefined : (JSON.parse(text) as { why: string });
  }

  dataDirOf(name: string): string {
    return join(this.cluster.dataDir, name);
  }
}

function quorate(...args: readonly string[]): ReturnType<typeof run> {
  return run(nodeExecutable, [serviceMain("quorate"), ...args], { timeoutMs: 30_000 });
}

/** Flips a bit at each occurrence of `bytes` in the tables of a database. */
function flipIn(directory: string, bytes: Uint8Array): void {
  let flipped = 0;
  for (const name of readdirSync(directory).filter((file) => file.endsWith(".sst"))) {
    const path = join(directory, name);
    const content = readFileSync(path);
    for (let at = content.indexOf(bytes); at !== -1; at = content.indexOf(bytes, at + 1)) {
      const file = openSync(path, "r+");
      writeSync(file, Buffer.of(content[at]! ^ 1), 0, 1, at);
      closeSync(file);
      flipped += 1;
    }
  }
  expect(flipped).toBeGreaterThan(0);
}
