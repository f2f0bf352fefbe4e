import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { CapturedOutput, killAndWait, run } from "./child-process";
import { findProgram } from "./etcd-server";
import { eventually } from "./eventually";
import { JETSTREAM_LOGIN, JetStreamBucket } from "./jetstream-bucket";
import { freePorts } from "./ports";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";

/** The first version that can sync each write before it acknowledges it. */
const FIRST_SYNCING_VERSION = [2, 10] as const;
const READY_WITHIN_MS = 30_000;

/** Three NATS servers on this machine. Their JetStream has one key-value bucket with three replicas. */
export class JetStreamCluster implements AsyncDisposable {
  private constructor(
    private readonly directory: TemporaryDirectory,
    private readonly children: readonly ChildProcess[],
    readonly urls: readonly string[],
    /** True if acknowledged writes are on disk. Older servers can't do that and sync every two minutes. */
    readonly isSynced: boolean,
    private readonly certificates: string | undefined,
  ) {}

  /**
   * @param sync "always" syncs each write if the server can. "default" leaves `sync_interval` at two minutes.
   * @param certificates A directory with the files of `writeCertificates`. All connections then use TLS, and
   *   clients must log in.
   * @throws {Error} nats-server isn't installed, or the bucket could not be created. The message contains the
   *   servers' logs.
   */
  static async start(
    sync: "always" | "default" = "always",
    certificates?: string,
  ): Promise<JetStreamCluster> {
    const program = findProgram("nats-server");
    if (program === undefined) throw new Error("Cannot start JetStream: nats-server is not installed");
    const isSynced = sync === "always" && (await canSync(program));
    const directory = await temporaryDirectory("jetstream");
    const members = 3;
    const ports = await freePorts(2 * members);
    const routes = Array.from(
      { length: members },
      (_, index) => `"nats://127.0.0.1:${ports[2 * index + 1]}"`,
    );
    const started = routes.map((_, index) => {
      const name = nameOf(index);
      mkdirSync(join(directory.path, name));
      const path = join(directory.path, name, "nats-server.conf");
      const interval = isSynced ? ", sync_interval: always" : "";
      writeFileSync(
        path,
        `server_name: ${name}
listen: "127.0.0.1:${ports[2 * index]}"
jetstream { store_dir: "${join(directory.path, name)}"${interval} }
cluster { name: js, listen: "127.0.0.1:${ports[2 * index + 1]}", routes: [${routes.join(", ")}]
${tlsBlock(certificates, "peer")} }
${tlsBlock(certificates, "server")}
${certificates === undefined ? "" : `authorization ${JSON.stringify(JETSTREAM_LOGIN)}`}
`,
      );
      const child = spawn(program, ["-c", path], { stdio: ["ignore", "pipe", "pipe"] });
      return { child, output: new CapturedOutput(child), url: `nats://127.0.0.1:${ports[2 * index]}` };
    });
    const urls = started.map(({ url }) => url);
    const cluster = new JetStreamCluster(
      directory,
      started.map(({ child }) => child),
      urls,
      isSynced,
      certificates,
    );
    try {
      await eventually("JetStream to make a bucket", { withinMs: READY_WITHIN_MS }, async () => {
        await using bucket = await JetStreamBucket.create(urls, members, certificates);
        await bucket.put("ready", Buffer.from("1"));
        return true;
      });
      return cluster;
    } catch (error) {
      await cluster[Symbol.asyncDispose]();
      const logs = started.map(({ output }) => output.stderr).join("\n");
      throw new Error(`Cannot start JetStream\n${logs}`, { cause: error });
    }
  }

  get pids(): readonly number[] {
    return this.children.flatMap(({ pid }) => pid ?? []);
  }

  /** Returns the index in `urls` and `pids` of the bucket's leader, once its followers are up to date. */
  async leader(): Promise<number> {
    await using bucket = await JetStreamBucket.open(this.urls, this.certificates);
    const name = await eventually("the bucket to have a leader", { withinMs: READY_WITHIN_MS }, () =>
      bucket.settledLeader(),
    );
    return this.urls.findIndex((_, index) => nameOf(index) === name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.children.map((child) => killAndWait(child)));
    await this.directory[Symbol.asyncDispose]();
  }
}

function tlsBlock(certificates: string | undefined, name: string): string {
  if (certificates === undefined) return "";
  const quotedPath = (file: string): string => JSON.stringify(join(certificates, file));
  return `tls { cert_file: ${quotedPath(`${name}.crt`)}, key_file: ${quotedPath(`${name}.key`)}, ca_file: ${quotedPath("ca.crt")}, verify: true }`;
}

function nameOf(index: number): string {
  return `js${index + 1}`;
}

async function canSync(program: string): Promise<boolean> {
  const { stdout, stderr } = await run(program, ["--version"], { timeoutMs: 5000 });
  const [, major, minor] = /v(\d+)\.(\d+)/.exec(stdout + stderr) ?? [];
  return (
    Number(major) > FIRST_SYNCING_VERSION[0] ||
    (Number(major) === FIRST_SYNCING_VERSION[0] && Number(minor) >= FIRST_SYNCING_VERSION[1])
  );
}
