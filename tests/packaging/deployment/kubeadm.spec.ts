import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { writeFile, chmod, chown } from "node:fs/promises";
import { join } from "node:path";
import { testCertificate, testKey } from "@quorate/testing";
import { parse } from "yaml";

import { parseMemberOptions } from "../../../services/member/src/options/member-options";
import { CapturedOutput, killAndWait, run } from "../../harness/child-process";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

interface Probe {
  readonly httpGet: { readonly host: string; readonly path: string; readonly port: string };
}

interface StaticPod {
  readonly spec: {
    readonly containers: readonly [
      {
        readonly command: readonly string[];
        readonly securityContext: { readonly capabilities: { readonly add?: readonly string[] } };
        readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
      } & Readonly<Record<"startupProbe" | "readinessProbe" | "livenessProbe", Probe>>,
    ];
  };
}

const directory = join(repositoryRoot, "infra", "kubeadm");
const manifest = readYaml(join(directory, "etcd.yaml")) as StaticPod;
const [, , ...flags] = manifest.spec.containers[0].command;

/** The flags from kubeadm before its update to etcd 3.6. */
const FLAGS_OF_35 = flags.map((flag) =>
  flag
    .replace("--feature-gates=InitialCorruptCheck=true", "--experimental-initial-corrupt-check=true")
    .replace("--watch-progress", "--experimental-watch-progress"),
);

/** The kubeadm configuration behind the manifest. */
const nodeConfiguration = [
  {
    apiVersion: "kubeadm.k8s.io/v1beta4",
    kind: "InitConfiguration",
    localAPIEndpoint: { advertiseAddress: "10.0.0.11" },
    nodeRegistration: { name: "cp1", criSocket: "unix:///run/none" },
    patches: { directory: join(directory, "patches") },
  },
  { apiVersion: "kubeadm.k8s.io/v1beta4", kind: "ClusterConfiguration", kubernetesVersion: "v1.34.0" },
];

/**
 * As root, gives the directory to another user, as hardened nodes do.
 *
 * @returns The command for Node with the pod's capabilities.
 */
async function asInPod(dataDir: string): Promise<readonly string[]> {
  if (process.getuid?.() !== 0 || findProgram("setpriv") === undefined) return [nodeExecutable];
  await chown(dataDir, 2379, 2379);
  await chmod(dataDir, 0o700);
  const { add = [] } = manifest.spec.containers[0].securityContext.capabilities;
  const kept = ["-all", ...add.map((name) => `+${name.toLowerCase()}`)].join();
  return ["setpriv", "--no-new-privs", `--bounding-set=${kept}`, "--inh-caps=-all", nodeExecutable];
}

describe("the static pod of kubeadm", () => {
  (findProgram("kubeadm") === undefined ? it.skip : it)("is what kubeadm makes of the patch", async () => {
    await using place = await temporaryDirectory("kubeadm");
    const path = join(place.path, "configuration.json");
    await writeFile(path, nodeConfiguration.map((part) => JSON.stringify(part)).join("\n---\n"));
    const { stdout } = await run(
      "kubeadm",
      ["init", "phase", "etcd", "local", "--dry-run", "--config", path],
      {
        timeoutMs: 30_000,
        environment: { KUBEADM_INIT_DRYRUN_DIR: place.path },
      },
    );
    expect(parse(stdout.slice(stdout.indexOf("apiVersion:")))).toEqual(manifest);
  });

  it.each([
    ["3.5", FLAGS_OF_35],
    ["3.6", flags],
  ])("gets flags of etcd %s, which `quorate member` accepts", (_, given) => {
    const { options, warnings } = parseMemberOptions(given, {});
    expect(warnings).toEqual([expect.stringContaining("--snapshot-count has no effect")]);
    expect(options).toMatchObject({
      name: "cp1",
      dataDir: "/var/lib/etcd",
      listenClientUrls: ["https://127.0.0.1:2379", "https://10.0.0.11:2379"],
      clientCertAuth: true,
      peerCertFile: "/etc/kubernetes/pki/etcd/peer.crt",
      initialCorruptCheck: expect.stringMatching(/on|true/) as string,
      watchProgressNotifyMs: 5000,
    });
  });

  // Method: the manifest's command runs as a process, with the addresses, ports and files of this test.
  it("answers its probes, and etcdctl with a certificate", async () => {
    await using place = await temporaryDirectory("kubeadm");
    const [client, peer, metrics, nats] = (await freePorts(4)) as [number, number, number, number];
    const replaced: readonly (readonly [RegExp, string])[] = [
      [/10\.0\.0\.11/g, "127.0.0.2"],
      [/:2379/g, `:${client}`],
      [/:2380/g, `:${peer}`],
      [/:2381/g, `:${metrics}`],
      [/\/var\/lib\/etcd/, place.path],
      [/\/etc\/kubernetes\/pki\/etcd\/ca\.crt/, testCertificate("authority")],
      [/\/etc\/kubernetes\/pki\/etcd\/(?:server|peer)\.crt/, testCertificate("server")],
      [/\/etc\/kubernetes\/pki\/etcd\/(?:server|peer)\.key/, testKey("server")],
    ];
    const args = flags.map((flag) =>
      replaced.reduce((text, [pattern, value]) => text.replace(pattern, value), flag),
    );
    const [program, ...launch] = await asInPod(place.path);
    const child = spawn(
      program!,
      [...launch, serviceMain("quorate"), "member", ...args, `--listen-nats-url=nats://127.0.0.1:${nats}`],
      { stdio: ["ignore", "pipe", "pipe"] },
    );
    const output = new CapturedOutput(child);
    try {
      const probes = new HttpCaller(`127.0.0.1:${metrics}`);
      const { startupProbe, readinessProbe, livenessProbe, ports } = manifest.spec.containers[0];
      expect(ports).toEqual([expect.objectContaining({ name: "probe-port", containerPort: 2381 })]);
      for (const { httpGet } of [startupProbe, readinessProbe, livenessProbe]) {
        expect([httpGet.host, httpGet.port]).toEqual(["127.0.0.1", "probe-port"]);
        await eventually(`${httpGet.path} to be answered`, { withinMs: 60_000 }, async () => {
          expect(child.exitCode).toBeNull();
          return (await probes.get(httpGet.path)).status === 200;
        });
      }
      if (findProgram("etcdctl") === undefined) {
        process.stderr.write("etcdctl is not installed: the static pod of kubeadm was not asked by it.\n");
        return;
      }
      const identity = ["--cacert", testCertificate("authority"), "--cert", testCertificate("client")];
      const etcdctl = (...words: readonly string[]) =>
        run(
          "etcdctl",
          [`--endpoints=https://127.0.0.1:${client}`, ...identity, "--key", testKey("client"), ...words],
          {
            environment: { ETCDCTL_API: "3" },
            timeoutMs: 15_000,
          },
        );
      expect((await etcdctl("put", "/registry/minions/cp1", "node")).stdout).toBe("OK\n");
      expect((await etcdctl("get", "/registry/minions/cp1", "--print-value-only")).stdout).toBe("node\n");
      await killAndWait(child, "SIGTERM");
      expect(child.signalCode).toBe("SIGTERM");
    } catch (error) {
      process.stderr.write(output.stdout.slice(-4000));
      throw error;
    } finally {
      await killAndWait(child);
    }
  }, 120_000);
});

function readYaml(path: string): unknown {
  return parse(readFileSync(path, "utf8"));
}
