import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";

import { succeed } from "./child-process";
import { eventually } from "./eventually";
import { HttpCaller } from "./http-caller";
import { ManagedProcess } from "./managed-process";
import { freePorts } from "./ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "./repository";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";
import { TestAuthority, writePair } from "./test-authority";

export interface KubeadmMember {
  readonly process: ManagedProcess;
  readonly clientUrl: string;
  readonly probes: HttpCaller;
}

/** Returns the flags of the static pod in infra/kubeadm. */
export function kubeadmFlags(): readonly string[] {
  const pod = parse(readFileSync(join(repositoryRoot, "infra/kubeadm/etcd.yaml"), "utf8")) as {
    spec: { containers: [{ command: string[] }] };
  };
  return pod.spec.containers[0].command.slice(2);
}

/**
 * Writes `ca.crt`, and certificates of that CA for 127.0.0.1 and 127.0.0.2: `server`, `peer` and `client`.
 *
 * @param authority Default: an intermediate CA.
 */
export function writeCertificates(
  directory: string,
  authority = new TestAuthority("etcd-ca", new TestAuthority("root")),
): void {
  writeFileSync(join(directory, "ca.crt"), authority.pair.cert);
  for (const name of ["server", "peer", "client"]) {
    const pair = authority.issue({ commonName: name, hosts: ["127.0.0.1", "127.0.0.2"] });
    writePair({ cert: join(directory, `${name}.crt`), key: join(directory, `${name}.key`) }, pair);
  }
}

/** Three members with kubeadm's command line. Only names, addresses and paths differ. */
export class KubeadmMembers implements AsyncDisposable {
  private constructor(
    private readonly directory: TemporaryDirectory,
    readonly members: readonly KubeadmMember[],
  ) {}

  static async start(): Promise<KubeadmMembers> {
    const directory = await temporaryDirectory("kubeadm");
    writeCertificates(directory.path);
    const ports = await freePorts(9);
    const nodes = [0, 1, 2].map((index) => ({
      name: `cp${index + 1}`,
      ports: ports.slice(3 * index, 3 * index + 3),
    }));
    const initialMembers = nodes.map(({ name, ports }) => `${name}=https://127.0.0.2:${ports[1]}`).join();
    const members = nodes.map(({ name, ports }) => {
      const flags = kubeadmFlags().map((flag) =>
        flag.startsWith("--initial-cluster=")
          ? `--initial-cluster=${initialMembers}`
          : flag
              .replace("=cp1", `=${name}`)
              .replaceAll("10.0.0.11", "127.0.0.2")
              .replace(/:(2379|2380|2381)\b/g, (_, port) => `:${ports[Number(port) - 2379]}`)
              .replace("/var/lib/etcd", join(directory.path, name))
              .replace("/etc/kubernetes/pki/etcd", directory.path),
      );
      const command = [nodeExecutable, serviceMain("quorate"), "member", ...flags];
      const process = new ManagedProcess({ command, logPath: join(directory.path, `${name}.log`) });
      process.start();
      return {
        process,
        clientUrl: `https://127.0.0.1:${ports[0]}`,
        probes: new HttpCaller(`127.0.0.1:${ports[2]}`),
      };
    });
    const cluster = new KubeadmMembers(directory, members);
    await cluster.untilReady().catch(async (error: unknown) => {
      await cluster[Symbol.asyncDispose]();
      throw error;
    });
    return cluster;
  }

  /** The flags that kubeadm gives an API server for the certificates. */
  get apiServerFlags(): readonly string[] {
    const files = { cafile: "ca.crt", certfile: "client.crt", keyfile: "client.key" };
    return Object.entries(files).map(([flag, file]) => `--etcd-${flag}=${join(this.directory.path, file)}`);
  }

  /**
   * Runs a command of `quorate` with the certificate of an API server.
   *
   * @returns Its output.
   */
  quorate(...args: readonly string[]): Promise<string> {
    const files = { cacert: "ca.crt", cert: "client.crt", key: "client.key" };
    return succeed(nodeExecutable, [
      ...[
        serviceMain("quorate"),
        ...args,
        "--endpoints",
        this.members.map(({ clientUrl }) => clientUrl).join(),
      ],
      ...Object.entries(files).map(([flag, file]) => `--${flag}=${join(this.directory.path, file)}`),
    ]);
  }

  async untilReady(): Promise<void> {
    for (const { probes } of this.members)
      await eventually(
        "a member to be ready",
        { withinMs: 60_000 },
        async () => (await probes.get("/readyz")).status === 200,
      );
  }

  leader(): Promise<KubeadmMember> {
    return eventually("a leader", { withinMs: 20_000 }, async () => {
      const pages = await Promise.all(this.members.map(({ probes }) => probes.get("/metrics")));
      return this.members[pages.findIndex(({ text }) => /^etcd_server_is_leader 1$/m.test(text))];
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.members.map(({ process }) => process.kill()));
    await this.directory[Symbol.asyncDispose]();
  }
}
