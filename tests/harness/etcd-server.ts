import { spawn, type ChildProcess } from "node:child_process";
import { join } from "node:path";

import { findProgram as findIn, pathDirectories } from "@quorate/programs";

import { clientTls, memberTlsFlags } from "./certificate-directory";
import type { AdvertisedHost } from "./advertised-host";
import { CapturedOutput, killAndWait, run } from "./child-process";
import { EtcdClient } from "./etcd-client";
import { eventually } from "./eventually";
import { freePorts } from "./ports";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";

/** Returns the full path of a program on the PATH, or `undefined` if it isn't installed. */
export function findProgram(name: string): string | undefined {
  return findIn(name, pathDirectories());
}

/**
 * Returns the path of etcd, or `undefined` if it isn't installed. `ETCD_PROGRAM` can name another one than
 * that on the PATH.
 */
export function etcdProgram(): string | undefined {
  return process.env["ETCD_PROGRAM"] ?? findProgram("etcd");
}

export interface EtcdServerOptions {
  /** Default: {@link etcdProgram}. */
  readonly program?: string;
  /** A file from which each member is restored first, with etcd's own tool. */
  readonly snapshot?: string;
  /** Where the members reach each other. Default: 127.0.0.1. */
  readonly advertised?: AdvertisedHost;
  /**
   * A directory with the files of `writeCertificates`. All URLs are https then, and clients and peers need
   * certificates.
   */
  readonly certificates?: string | undefined;
}

/** A real etcd cluster on this machine. Each member has its own process, ports and data. */
export class EtcdServer implements AsyncDisposable {
  readonly #directory: TemporaryDirectory;
  readonly #members: readonly { readonly process: ChildProcess; readonly address: string }[];

  private constructor(
    directory: TemporaryDirectory,
    members: readonly { readonly process: ChildProcess; readonly address: string }[],
    private readonly certificates: string | undefined,
  ) {
    this.#directory = directory;
    this.#members = members;
  }

  /**
   * Starts etcd with its default settings: every write is synced to disk.
   *
   * @param memberCount 1, 3 or 5.
   * @param flags Added to the command line of each member.
   * @throws {NotInTimeError} There is no leader after 20 s. The message contains the members' logs.
   */
  static async start(
    memberCount: number,
    flags: readonly string[] = [],
    { program = etcdProgram(), snapshot, advertised, certificates }: EtcdServerOptions = {},
  ): Promise<EtcdServer> {
    if (program === undefined) throw new Error("Cannot start etcd: it is not installed");
    const directory = await temporaryDirectory("etcd");
    const ports = await freePorts(memberCount * 2);
    const scheme = certificates === undefined ? "http" : "https";
    const plan = Array.from({ length: memberCount }, (_, i) => ({
      name: `etcd${i + 1}`,
      clientUrl: `${scheme}://127.0.0.1:${ports[2 * i]}`,
      peerUrl: `${scheme}://127.0.0.1:${ports[2 * i + 1]}`,
      advertisedPeerUrl: `${scheme}://${advertised?.host ?? "127.0.0.1"}:${ports[2 * i + 1]}`,
      address: `127.0.0.1:${ports[2 * i]}`,
    }));
    for (const { peerUrl } of plan) await advertised?.open(Number(new URL(peerUrl).port));
    const initialCluster = plan.map((member) => `${member.name}=${member.advertisedPeerUrl}`).join(",");
    if (snapshot !== undefined) {
      for (const { name, advertisedPeerUrl } of plan) {
        const dataDir = join(directory.path, name);
        const { exitCode, stderr } = await run(
          "etcdctl",
          [
            ...["snapshot", "restore", snapshot, "--data-dir", dataDir, "--name", name],
            ...["--initial-cluster", initialCluster, "--initial-advertise-peer-urls", advertisedPeerUrl],
          ],
          { environment: { ETCDCTL_API: "3" }, timeoutMs: 30_000 },
        );
        if (exitCode !== 0) throw new Error(`Cannot restore ${snapshot}\n${stderr}`);
      }
    }
    const members = plan.map(({ name, clientUrl, peerUrl, advertisedPeerUrl, address }) => {
      const child = spawn(
        program,
        [
          ...["--name", name, "--data-dir", join(directory.path, name)],
          ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
          ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", advertisedPeerUrl],
          ...["--initial-cluster", initialCluster, "--initial-cluster-state", "new"],
          ...(certificates === undefined ? [] : memberTlsFlags(certificates)),
          ...flags,
          ...["--logger", "zap", "--log-outputs", "stderr", "--log-level", "warn"],
        ],
        { stdio: ["ignore", "pipe", "pipe"] },
      );
      return { process: child, address, output: new CapturedOutput(child) };
    });
    const server = new EtcdServer(directory, members, certificates);
    try {
      await server.leaderAddress();
      return server;
    } catch (error) {
      await server[Symbol.asyncDispose]();
      const logs = members.map(({ output }) => output.stderr).join("\n");
      throw new Error(`Cannot start etcd\n${logs}`, { cause: error });
    }
  }

  get pids(): readonly number[] {
    return this.#members.flatMap(({ process }) => process.pid ?? []);
  }

  /** The `host:port` of each member. */
  get addresses(): readonly string[] {
    return this.#members.map(({ address }) => address);
  }

  /** The `host:port` of the first member. */
  get address(): string {
    return this.addresses[0] as string;
  }

  /** The `host:port` of the leader, once all members agree on it. */
  async leaderAddress(): Promise<string> {
    const clients = this.addresses.map(
      (address) => new EtcdClient({ address, tls: clientTls(this.certificates) }),
    );
    try {
      return await eventually("etcd to elect a leader", { withinMs: 20_000 }, async () => {
        const statuses = await Promise.all(clients.map((client) => client.status(1000)));
        const leaders = new Set(statuses.map(({ leader }) => leader.toString()));
        const [leader] = leaders;
        if (leaders.size !== 1 || leader === "0") return undefined;
        const leaderIndex = statuses.findIndex(({ header }) => header?.memberId?.toString() === leader);
        return this.addresses[leaderIndex];
      });
    } finally {
      for (const client of clients) client.close();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#members.map(({ process }) => killAndWait(process)));
    await this.#directory[Symbol.asyncDispose]();
  }
}
