import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";

import { CapturedOutput } from "../harness/child-process";
import { EtcdClient } from "../harness/etcd-client";
import { EtcdMembers } from "../harness/etcd-members";
import { eventually } from "../harness/eventually";
import { MemberCluster } from "../harness/member-cluster";
import { forgetPeakMemory, peakMemoryMib } from "../harness/process-memory";
import { nodeExecutable } from "../harness/repository";

export interface BulkStoreOptions {
  readonly name: string;
  /** The path of a `quorate`; `undefined`: the store is etcd. */
  readonly program: string | undefined;
  readonly megabytes: number;
  readonly memoryLimit: string | undefined;
}

/**
 * The cost of one operation. `peakMib` is that of the largest process that took part; only Quorate has it.
 */
export interface Cost {
  readonly seconds: number;
  readonly peakMib: number | undefined;
}

const OBJECT_BYTES = 4096;
/** The rest of an object is random, so that it compresses about as well as one of Kubernetes. */
const COMMON = Buffer.from(
  Array.from({ length: 120 }, (_, at) => `"field${(at * 7919) % 1000}":{"f:name${at % 13}":{}},`).join(""),
).subarray(0, 2896);
const FILL = { callers: 4, puts: 50 };
const LONG = { withinMs: 3_600_000, everyMs: 100 };
const QUOTA = ["--quota-backend-bytes", `${2 ** 34}`];
/** So that a new member gets a snapshot, as it does in Quorate, and not the log. */
const ETCD_FLAGS = ["--snapshot-count", "100", "--experimental-snapshot-catchup-entries", "10"];
const FILLED = { key: Buffer.from("/filled/"), rangeEnd: Buffer.from("/filled0") };

/** One member of etcd or Quorate with many objects, and the operations that move all of them. */
export class BulkStore implements AsyncDisposable {
  readonly #keys: number;
  #peakMib = 0;

  private constructor(
    readonly options: BulkStoreOptions,
    private readonly source: Members,
  ) {
    this.#keys = Math.round((options.megabytes * 1e6) / OBJECT_BYTES);
  }

  static async start(options: BulkStoreOptions): Promise<BulkStore> {
    const store = new BulkStore(options, await Members.plan(options));
    await store.source.serve();
    return store;
  }

  get address(): string {
    return this.source.plans.planOf("m1").address;
  }

  async fill(): Promise<void> {
    let next = 0;
    const put = (at: number) => ({
      requestPut: {
        key: Buffer.from(`/filled/ns-${at % 200}/pod-${randomBytes(6).toString("hex")}`),
        value: Buffer.concat([COMMON, randomBytes(OBJECT_BYTES - COMMON.length)]),
      },
    });
    const fillSome = async (): Promise<void> => {
      while (next < this.#keys) {
        const success = Array.from({ length: Math.min(FILL.puts, this.#keys - next) }, () => put(next++));
        await this.source.client("m1").txn({ success });
      }
    };
    await Promise.all(Array.from({ length: FILL.callers }, fillSome));
  }

  /** Compacts all history, as Kubernetes does every five minutes. */
  async compact(): Promise<void> {
    const client = this.source.client("m1");
    await client.compact({ revision: (await client.status()).header!.revision!, physical: true });
    await this.source.write();
  }

  restart(): Promise<Cost> {
    return this.#cost(async () => {
      await this.source.kill("m1");
      await this.source.serve();
    });
  }

  saveSnapshot(): Promise<Cost> {
    return this.#costAtSource(() => this.#etcdctl("snapshot", "save", this.#path("snapshot")));
  }

  hash(): Promise<Cost> {
    return this.#costAtSource(() => this.#etcdctl("endpoint", "hashkv"));
  }

  async backUp(): Promise<Cost> {
    await rm(this.#path("backups"), { recursive: true, force: true });
    const place = ["--data-dir", this.source.plans.planOf("m1").dataDir, "--target", this.#path("backups")];
    return this.#costAtSource(() => this.#quorate("backup", "now", "--begin-anew", "--rate", "0", ...place));
  }

  /**
   * @param flags For the new member of Quorate.
   * @param around Gets the catch-up itself, without the changes of membership.
   */
  async catchUp(
    flags: readonly string[] = [],
    around = (work: Promise<Cost>): Promise<Cost> => work,
  ): Promise<Cost> {
    const { source } = this;
    const { peerUrl } = source.plans.planOf("m2");
    const added = await eventually("a new member", LONG, () =>
      this.#etcdctl("member", "add", "m2", "--learner", "--peer-urls", peerUrl),
    );
    const applied = async (name: string): Promise<number> =>
      Number((await source.client(name).status(2000)).raftAppliedIndex);
    const wanted = await applied("m1");
    const cost = await around(
      this.#costAtSource(async () => {
        source.start("m2", flags);
        await eventually("the new member", LONG, async () => (await applied("m2")) >= wanted);
        this.#note(source.peakMib("m2"));
      }),
    );
    await source.kill("m2");
    await this.#etcdctl("member", "remove", /Member\s+(\w+)/.exec(added)![1]!);
    await source.plans.wipe("m2");
    return cost;
  }

  /** Restores the last snapshot with etcd's own tool. */
  restoreSnapshot(): Promise<Cost> {
    return this.#restore((flags) =>
      this.#run("etcdutl", ["snapshot", "restore", this.#path("snapshot"), ...flags]),
    );
  }

  restoreBackup(): Promise<Cost> {
    return this.#restore((flags) => this.#quorate("restore", "--from", this.#path("backups"), ...flags));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.source[Symbol.asyncDispose]();
  }

  /** Ends when the restored member has taken a write, and has counted all keys. */
  async #restore(restore: (flags: readonly string[]) => Promise<unknown>): Promise<Cost> {
    await using target = await Members.plan(this.options);
    const { dataDir, peerUrl } = target.plans.planOf("m1");
    const cluster = ["--initial-cluster", `m1=${peerUrl}`, "--initial-cluster-token", target.plans.name];
    return await this.#cost(async () => {
      await restore([
        "--name",
        "m1",
        "--data-dir",
        dataDir,
        "--initial-advertise-peer-urls",
        peerUrl,
        ...cluster,
      ]);
      await target.serve();
      const { count } = await target.client("m1").range({ ...FILLED, countOnly: true });
      if (Number(count) !== this.#keys) throw new Error(`${count} of ${this.#keys} keys were restored`);
      this.#note(target.peakMib("m1"));
    });
  }

  async #cost(work: () => Promise<unknown>): Promise<Cost> {
    this.#peakMib = 0;
    const begunAt = performance.now();
    await work();
    return { seconds: (performance.now() - begunAt) / 1000, peakMib: this.#peakMib || undefined };
  }

  #costAtSource(work: () => Promise<unknown>): Promise<Cost> {
    const pid = this.source.plans.pidOf("m1");
    if (pid !== undefined) forgetPeakMemory(pid);
    return this.#cost(async () => {
      await work();
      this.#note(this.source.peakMib("m1"));
    });
  }

  #note(peakMib: number): void {
    this.#peakMib = Math.max(this.#peakMib, peakMib);
  }

  #path(name: string): string {
    return join(dirname(this.source.plans.planOf("m1").dataDir), name);
  }

  #etcdctl(...words: readonly string[]): Promise<string> {
    return this.#run("etcdctl", ["--endpoints", this.address, "--command-timeout", "1h", ...words]);
  }

  #quorate(...words: readonly string[]): Promise<string> {
    return this.#run(nodeExecutable, ["--max-semi-space-size=8", this.options.program!, ...words]);
  }

  async #run(program: string, words: readonly string[]): Promise<string> {
    const env = { ...process.env, QUORATE_MEMORY_LIMIT: this.options.memoryLimit };
    const child = spawn(program, words, { stdio: ["ignore", "pipe", "pipe"], env });
    const output = new CapturedOutput(child);
    const watch = setInterval(() => {
      if (program === nodeExecutable && child.exitCode === null) this.#note(peakMemoryMib(child.pid!) || 0);
    }, LONG.everyMs);
    const [exitCode] = (await once(child, "close").finally(() => clearInterval(watch))) as [number | null];
    if (exitCode !== 0) throw new Error(`${words.join(" ")} failed: ${output.stderr}`);
    return output.stdout;
  }
}

/** A cluster of the member m1, with room for m2. */
class Members implements AsyncDisposable {
  readonly #clients = new Map<string, EtcdClient>();

  private constructor(
    readonly plans: MemberCluster,
    private readonly etcd: EtcdMembers | undefined,
  ) {}

  static async plan({ program, memoryLimit }: BulkStoreOptions): Promise<Members> {
    const flags = [...QUOTA, ...(program && memoryLimit ? ["--memory-limit", memoryLimit] : [])];
    const plans = await MemberCluster.plan({ members: 1, flags, ...(program && { program }) }, 1);
    return new Members(plans, program === undefined ? new EtcdMembers(plans, ETCD_FLAGS) : undefined);
  }

  start(name: string, flags: readonly string[] = []): void {
    if (this.etcd === undefined) this.plans.start(name, ...flags);
    else this.etcd.start(name);
  }

  kill(name: string): Promise<void> {
    return this.etcd?.end(name, "SIGKILL") ?? this.plans.kill(name);
  }

  async serve(): Promise<void> {
    this.start("m1");
    await this.write();
  }

  async write(): Promise<void> {
    await eventually("a write", LONG, () => this.client("m1").put({ key: Buffer.from("probe") }, 2000));
  }

  client(name: string): EtcdClient {
    const known = this.#clients.get(name);
    if (known !== undefined) return known;
    const client = new EtcdClient({ address: this.plans.planOf(name).address, deadlineMs: LONG.withinMs });
    this.#clients.set(name, client);
    return client;
  }

  /** 0 for etcd. */
  peakMib(name: string): number {
    return this.etcd === undefined ? peakMemoryMib(this.plans.pidOf(name)!) : 0;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients.values()) client.close();
    await this.etcd?.[Symbol.asyncDispose]();
    await this.plans[Symbol.asyncDispose]();
  }
}
