import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { renderChart } from "../../packaging/deployment/chart/render-chart";
import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { ManagedProcess } from "../../harness/managed-process";
import { kubeadmFlags, writeCertificates } from "../../harness/kubeadm-members";
import { probeWithoutCredentials, listenersOf } from "../../harness/listeners";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

jest.setTimeout(120_000);

/** Gives the shipped settings the addresses and paths of this test. */
type Localize = (text: string) => string;

interface Launch {
  readonly flags: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
}

function kubeadm(...more: readonly string[]): (local: Localize) => Launch {
  return (local) => ({ flags: [...kubeadmFlags(), ...more].map(local) });
}

function chart(local: Localize, directory: string): Launch {
  const tls = { client: { secretName: "c" }, peer: { secretName: "p" } };
  const { data } = renderChart({ tls, members: { replicas: 1, founders: 1 } }).find(
    ({ kind, metadata }) => kind === "ConfigMap" && metadata.name === "demo-quorate-settings",
  )!;
  const path = join(directory, "member.yaml");
  writeFileSync(path, local(Object.values(data!)[0]!).replace("connections: 2383", "connections: auto"));
  return { flags: [`--config-file=${path}`] };
}

function unit(local: Localize): Launch {
  const text = readFileSync(join(repositoryRoot, "infra/systemd/member.env"), "utf8").replace(/,m2=.*/, "");
  const variables = [...local(text).matchAll(/^(\w+)=(.*)$/gm)].map(
    ([, name, value]) => [name!, value!] as const,
  );
  return { flags: [local("--data-dir=/var/lib/etcd")], environment: Object.fromEntries(variables) };
}

/** The package sets nothing. These are the default addresses. */
function defaults(local: Localize): Launch {
  const urls = ["--listen-client-urls=http://127.0.0.1:2379", "--listen-peer-urls=http://127.0.0.1:2380"];
  return { flags: [...urls, "--data-dir=/var/lib/etcd"].map(local) };
}

/**
 * Every socket of a member, with what it gives to a process without credentials. A socket without a known
 * port is named by its process: the member has one for direct connections, and the broker may have one for
 * the member. Clients and peers have the same CA here, so the member listens at the peer URL, and the broker
 * has one more for the member's relay.
 */
const CLOSED = ["client: ", "metrics: metrics", "peer: ", "other of the member: ", "other of the broker: "];
const SETUPS: readonly (readonly [
  string,
  (local: Localize, directory: string) => Launch,
  readonly string[],
])[] = [
  ["kubeadm's flags", kubeadm(), [...CLOSED, "client: ", "applications: "]],
  ["the chart's settings", chart, [...CLOSED, "applications: "]],
  ["the variables of the unit's example", unit, [...CLOSED, "applications: "]],
  [
    "--listen-nats-url off",
    kubeadm("--listen-nats-url=off"),
    [...CLOSED, "client: ", "other of the broker: "],
  ],
  [
    "a plain --listen-nats-url, which is INSECURE",
    kubeadm("--listen-nats-url=nats://127.0.0.1:2382"),
    [...CLOSED, "client: ", "applications: key by nats, broker", "other of the broker: "],
  ],
  [
    "the package's settings, which are as open as etcd's",
    defaults,
    [
      ...["client: key by grpc, key by json, metrics", "peer: broker", "applications: key by nats, broker"],
      ...["other of the member: ", "other of the broker: "],
    ],
  ],
];

(process.platform === "linux" ? describe : describe.skip)("the sockets of a member", () => {
  it.each(SETUPS)(
    "are all known, and give no more than their rows say, with %s",
    async (title, launch, rows) => {
      await using directory = await temporaryDirectory("listeners");
      writeCertificates(directory.path);
      const dataDir = join(directory.path, "data");
      const ports = await freePorts(4);
      const local: Localize = (text) =>
        text
          .replace(/:(2379|2380|2381|2382)\b/g, (_all, port) => `:${ports[Number(port) - 2379]}`)
          .replaceAll("10.0.0.11", "127.0.0.2")
          .replace(/10\.0\.0\.1\b|0\.0\.0\.0|[\w.-]+\.svc/g, "127.0.0.1")
          .replace(/\/var\/lib\/etcd|\/data\/quorate/, dataDir)
          .replace(
            /(?:\/etc\/kubernetes\/pki\/etcd|\/etc\/quorate\/tls|\/tls\/client|\/tls\/peer)\//g,
            `${directory.path}/`,
          )
          .replace(/\/tls\.(crt|key)/g, "/server.$1")
          .replace("peer-ca.crt", "ca.crt");
      const { flags, environment = {} } = launch(local, directory.path);
      const command = [nodeExecutable, serviceMain("quorate"), "member", ...flags];
      const member = new ManagedProcess({ command, environment, logPath: join(directory.path, "log") });
      await using _running = { [Symbol.asyncDispose]: () => member.kill() };
      member.start();
      const probes = new HttpCaller(`127.0.0.1:${ports[launch === defaults ? 0 : 2]}`);
      await eventually(
        "the member to be ready",
        { withinMs: 60_000 },
        async () => (await probes.get("/readyz")).status === 200,
      );

      const secret = { key: "/registry/secrets/default/db", value: "hunter2" };
      const put = [serviceMain("quorate"), "put", secret.key, secret.value, "--data-dir", dataDir];
      expect(await run(nodeExecutable, put, { timeoutMs: 30_000 })).toMatchObject({ stdout: "OK\n" });
      const { cluster } = JSON.parse(readFileSync(join(dataDir, "member.json"), "utf8")) as {
        cluster: string;
      };
      const log = readFileSync(join(directory.path, "log"), "utf8");
      const [, applications] = /"url":"nats:[^"]*:(\d+)"/.exec(log) ?? [];
      const names = new Map(
        [...ports.slice(0, 3), Number(applications)].map((port, at) => [
          port,
          ["client", "peer", "metrics", "applications"][at],
        ]),
      );

      const listeners = listenersOf(member.pid!);
      expect(listeners.filter(({ kind }) => kind !== "tcp")).toEqual([]);
      const gains = await probeWithoutCredentials(
        listeners.map(({ address }) => address),
        { cluster, ...secret },
      );
      const found = listeners.map(({ address, isOfChild }, at) => {
        const name =
          names.get(Number(address.split(":").at(-1))) ?? `other of the ${isOfChild ? "broker" : "member"}`;
        return `${name}: ${gains[at]!.join(", ")}`;
      });
      expect(found.sort()).toEqual([...rows].sort());
      expect(log.includes("INSECURE")).toBe(title.includes("INSECURE"));
    },
  );

  it("admit peers only while the member has others, and doctor says which", async () => {
    await using directory = await temporaryDirectory("listeners");
    const dataDir = join(directory.path, "data");
    const [peer, other] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string];
    const flags = [
      ...[`--data-dir=${dataDir}`, `--listen-client-urls=unix://${directory.path}/client`],
      ...[`--listen-peer-urls=http://${peer}`, "--listen-nats-url=off"],
    ];
    const command = [nodeExecutable, serviceMain("quorate"), "member", ...flags];
    const member = new ManagedProcess({ command, logPath: join(directory.path, "log") });
    await using _running = { [Symbol.asyncDispose]: () => member.kill() };
    member.start();
    const quorate = (...words: string[]): ReturnType<typeof run> =>
      run(nodeExecutable, [serviceMain("quorate"), ...words, "--data-dir", dataDir], { timeoutMs: 30_000 });
    const within = { withinMs: 40_000 };
    await eventually(
      "a write",
      within,
      async () => (await quorate("put", "/secret", "hunter2")).exitCode === 0,
    );
    const { cluster } = JSON.parse(readFileSync(join(dataDir, "member.json"), "utf8")) as { cluster: string };
    const untilPeerGives = (gains: string): Promise<unknown> =>
      eventually(`the peer URL to give "${gains}"`, within, async () => {
        const [found] = await probeWithoutCredentials([peer], { cluster, key: "/secret", value: "hunter2" });
        return found!.join() === gains;
      });

    expect((await quorate("doctor")).stdout).not.toContain(`${peer} of default is open`);
    const added = await quorate("member", "add", "m2", "--learner", `--peer-urls=http://${other}`);
    await untilPeerGives("broker");
    expect((await quorate("doctor")).stdout).toContain(`${peer} of default is open`);
    const [, id] = /Member +(\w+) added/.exec(added.stdout)!;
    expect(await quorate("member", "remove", id!)).toMatchObject({ exitCode: 0 });
    await untilPeerGives("");
  });
});
