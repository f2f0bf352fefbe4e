import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { QuorateClient } from "@quorate/client";

import { brokerCredentialsPath } from "../../../services/member/src/data-directory/broker-files";
import { run, type ProcessResult } from "../../harness/child-process";
import { diskFaultsEnvironment } from "../../harness/disk-faults";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { findProgram } from "../../harness/etcd-server";
import { ManagedProcess, type ProcessPlan } from "../../harness/managed-process";
import { MemberCluster, type MemberClusterOptions } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { preloadingAvailable } from "../../harness/preloaded-library";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority, writePair } from "../../harness/test-authority";

export const withinMs = 60_000;

/** Like `describe`, but skipped without these programs, or without disks that can fail. */
export function describeWith(programs: readonly string[], title: string, suite: () => void): void {
  const missing = programs.filter((program) => findProgram(program) === undefined);
  if (!preloadingAvailable()) missing.push("Linux with a C compiler");
  if (missing.length === 0) return describe(title, suite);
  process.stderr.write(`Skipped "${title}": it needs ${missing.join(", ")}.\n`);
  describe.skip(title, suite);
}

export interface SceneOptions extends MemberClusterOptions {
  /** This member gets a certificate that expires tomorrow. */
  readonly expiring?: string;
  /** Data directories in other places, by member. */
  readonly dataDirs?: Readonly<Record<string, string>>;
}

/** A running cluster in which troubles are staged. */
export class Scene implements AsyncDisposable {
  readonly owned = new AsyncDisposableStack();
  cluster!: MemberCluster;
  directory!: string;
  /** A client of m1. */
  client!: EtcdClient;

  async start(options: SceneOptions): Promise<void> {
    this.directory = this.owned.use(await temporaryDirectory("scene")).path;
    mkdirSync(this.diskOf(""));
    const environment = { ...options.environment, ...diskFaultsEnvironment(this.diskOf("")) };
    // A busy test machine must not cause elections.
    const flags = ["--election-timeout", "3000", "--ballast-bytes", "0", ...(options.flags ?? [])];
    this.cluster = this.owned.use(await MemberCluster.plan({ ...options, environment, flags }));
    for (const name of this.cluster.initialMembers) {
      const tls = name === options.expiring ? await this.#expiringCertificate() : [];
      this.cluster.start(name, "--data-dir", options.dataDirs?.[name] ?? this.diskOf(name), ...tls);
    }
    await this.cluster.leader();
    this.client = this.connect("m1");
  }

  diskOf(name: string): string {
    return join(this.directory, "disks", name);
  }

  address(name = "m1"): string {
    return this.cluster.planOf(name).address;
  }

  connect(name: string): EtcdClient {
    return this.owned.adopt(new EtcdClient({ address: this.address(name) }), (client) => client.close());
  }

  /** Connects the client library to the broker of m1. */
  connectLibrary(): Promise<QuorateClient> {
    return QuorateClient.connect({
      servers: this.cluster.planOf("m1").natsUrl,
      cluster: this.cluster.name,
      timeoutMs: withinMs,
    });
  }

  async put(key: string, value: string | Uint8Array = "", client = this.client): Promise<number> {
    return Number((await client.put({ key: Buffer.from(key), value: Buffer.from(value) })).header?.revision);
  }

  /** Runs `quorate` against the client address of m1. */
  quorate(...words: readonly string[]): Promise<ProcessResult> {
    return this.command(...words, "--endpoints", this.address(), "--timeout", "30");
  }

  command(...words: readonly string[]): Promise<ProcessResult> {
    return run(nodeExecutable, [serviceMain("quorate"), ...words], { timeoutMs: withinMs });
  }

  async lead(name: string): Promise<void> {
    const { header } = await this.connect(name).status();
    const leader = this.connect(await this.cluster.leader());
    await leader.call(etcdMethods.moveLeader, { targetID: header!.memberId! });
  }

  /** Repeats `work` ten times a second until the result is disposed of. Staged troubles may let it fail. */
  load(work: () => Promise<unknown>): AsyncDisposable {
    const abort = new AbortController();
    const done = (async () => {
      while (!abort.signal.aborted) await Promise.allSettled([work(), pause(100)]);
    })();
    return {
      [Symbol.asyncDispose]: () => {
        abort.abort();
        return done;
      },
    };
  }

  /** Starts a program that ends with the scene. */
  launch(
    name: string,
    command: readonly string[],
    environment: ProcessPlan["environment"] = {},
  ): ManagedProcess {
    const kept = new ManagedProcess({ command, environment, logPath: join(this.directory, `${name}.log`) });
    this.owned.defer(() => kept.kill());
    kept.start();
    return kept;
  }

  /** Starts an agent that backs up into the directory `backups`. */
  launchAgent(...flags: readonly string[]): void {
    this.launchAgentAt(join(this.directory, "backups"), flags);
  }

  launchAgentAt(
    target: string,
    flags: readonly string[],
    environment?: ProcessPlan["environment"],
  ): ManagedProcess {
    const { natsUrl } = this.cluster.planOf("m1");
    const command = [
      ...[nodeExecutable, serviceMain("backup-agent"), "--nats-url", natsUrl, "--cluster", this.cluster.name],
      ...["--broker-credentials", brokerCredentialsPath(this.diskOf("m1"), "backup")],
      ...["--target", target, ...flags],
    ];
    return this.launch("agent", command, environment);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.owned.disposeAsync();
  }

  async #expiringCertificate(): Promise<string[]> {
    const paths = { cert: join(this.directory, "cert.pem"), key: join(this.directory, "key.pem") };
    writePair(paths, new TestAuthority("scene").issue());
    const [port] = await freePorts(1);
    return [
      "--cert-file",
      paths.cert,
      "--key-file",
      paths.key,
      "--listen-metrics-urls",
      `https://127.0.0.1:${port}`,
    ];
  }
}
