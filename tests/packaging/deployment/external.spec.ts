import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { QuorateClient } from "@quorate/client";
import { brokerAccess } from "@quorate/transport-nats";
import { connect } from "nats";

import { succeed } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { HttpCaller } from "../../harness/http-caller";
import { NatsOperator } from "../../harness/nats-operator";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { TeamBrokers } from "../../harness/team-brokers";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority } from "../../harness/test-authority";
import { podsOf, startOf, type Volume } from "./chart/pods";
import { chartDirectory, renderChart, type Mapping } from "./chart/render-chart";
import { readComposeFile } from "./compose-file";
import { LocalProcesses, type PlannedContainer } from "./local-processes";

type Files = Readonly<Record<string, string>>;

const TEST_MS = 240_000;
const NAME = "demo-quorate";
const key = Buffer.from("kept");

/** Starts the chart's pods with these Secrets, and waits for their readiness probes. */
async function install(
  directory: string,
  values: Mapping,
  secrets: Readonly<Record<string, Files>>,
): Promise<LocalProcesses> {
  const one = { replicas: 1 };
  const manifests = renderChart({
    topology: "external",
    gateways: one,
    fanouts: one,
    tls: { insecure: true },
    ...values,
  });
  const filesOf = ({ configMap, secret }: Partial<Volume> = {}): Files => {
    if (configMap)
      return manifests.find(({ kind, metadata }) => kind === "ConfigMap" && metadata.name === configMap.name)!
        .data!;
    const all = secret ? secrets[secret.secretName]! : {};
    return secret?.items ? Object.fromEntries(secret.items.map((item) => [item.path, all[item.key]!])) : all;
  };
  const pods = podsOf(manifests).flatMap(({ name: set, replicas, containers: [container], volumes }) =>
    Array.from({ length: replicas }, (_, at) => {
      const name = `${set}-${at}`;
      const { command, environment } = startOf(container!, name);
      const mounts = (container!.volumeMounts ?? []).map(
        (mount) => [mount.mountPath, filesOf(volumes.find((volume) => volume.name === mount.name))] as const,
      );
      const probe = container!.readinessProbe?.httpGet;
      const port = container!.ports?.find((named) => named.name === probe?.port)?.containerPort;
      return {
        name,
        command,
        environment: { ...environment, GOMEMLIMIT: "off" },
        mounts: Object.fromEntries(mounts),
        probe,
        port,
      };
    }),
  );
  await using stack = new AsyncDisposableStack();
  const running = stack.use(await LocalProcesses.start(directory, pods));
  for (const { name, probe, port } of pods.filter((pod) => pod.probe !== undefined))
    await running.until(
      `${name} to be ready`,
      async () => (await new HttpCaller(running.address(name, port!)).get(probe!.path)).status === 200,
    );
  stack.move();
  return running;
}

/**
 * Runs the `broker-config` of the chart's README.
 *
 * @returns The Secret.
 */
async function usersSecret(out: string, flags: readonly string[]): Promise<Files> {
  const readme = readFileSync(join(chartDirectory, "README.md"), "utf8").replaceAll("\\\n", "");
  const given = /^quorate (broker-config .*)$/m.exec(readme)![1]!.replaceAll("'", "").split(/ +/);
  await succeed(nodeExecutable, [serviceMain("quorate"), ...given, "--out", out, ...flags]);
  const files = readdirSync(out, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return Object.fromEntries(
    files.map(({ parentPath, name }) => [
      name.replace(".creds", ".nkey"),
      readFileSync(join(parentPath, name), "utf8"),
    ]),
  );
}

function certificateSecret(authority: TestAuthority): Files {
  const pair = authority.issue({ hosts: ["127.0.0.1", "localhost"] });
  return { "tls.crt": pair.cert, "tls.key": pair.key, "ca.crt": authority.pair.cert };
}

/** Wipes a member, and waits until it votes under a new id. */
async function expectHealing(running: LocalProcesses, member: string, gateway: string): Promise<void> {
  const client = new EtcdClient({ address: running.address(gateway, 2379) });
  try {
    await running.until("a write", () => client.put({ key, value: key }, 2000));
    const before = (await client.memberList()).members;
    const idIn = (members: typeof before): string => `${members.find(({ name }) => name === member)!.ID}`;
    await running.wipe(member);
    const after = await running.until(`${member} to be replaced`, async () => {
      const { members } = await client.memberList();
      return members.length === before.length && idIn(members) !== idIn(before) && members;
    });
    expect(after.filter(({ isLearner }) => isLearner)).toEqual([]);
    const own = new HttpCaller(running.address(member, 2381));
    await running.until(`${member} to be ready`, async () => (await own.get("/readyz")).status === 200);
    expect((await client.range({ key })).kvs).toHaveLength(1);
  } finally {
    client.close();
  }
}

/** Returns a container whose raft-node gets its ids by flags. */
function withChosenIds(container: PlannedContainer): PlannedContainer {
  const { name, command } = container;
  if (command[1] !== "raft-node") return container;
  const ids = [
    `--member-id=a${name.slice(1)}`,
    "--cluster-id=c1",
    "--initial-cluster=n1=a1,n2=a2,n3=a3,n4=a4,n5=a5",
  ];
  return { ...container, command: [...command.slice(1), ...ids] };
}

// Goal: the commands, variables and files of the external topology work, also when a member loses its volume.
// Method: each container is a process.
describe("the external topology", () => {
  it(
    "of the compose file takes volumes that began with chosen ids, and heals a corrupt and a wiped raft-node",
    async () => {
      await using directory = await temporaryDirectory("compose");
      const settings = {
        "broker.conf": readFileSync(join(repositoryRoot, "infra/nats/broker.conf"), "utf8"),
      };
      const containers = Object.entries(readComposeFile("external.yaml").services)
        .filter(([name]) => /^(?:[bn]\d|gateway1|fanout1)$/.test(name))
        .map(([name, { command, environment = {} }]): PlannedContainer =>
          name.startsWith("b")
            ? { name, command: ["nats-server", ...command], environment, mounts: { "/etc/nats": settings } }
            : { name, command, environment, mounts: { "/data": {} } },
        );
      const call = async (at: LocalProcesses, path: string): Promise<unknown> => {
        const body = JSON.stringify({ key: "b2xk" });
        const response = await fetch(`http://${at.address("gateway1", 2379)}/v3/kv/${path}`, {
          method: "POST",
          body,
        });
        return response.ok && response.json();
      };
      const untilReady = (at: LocalProcesses, name: string): Promise<boolean> =>
        at.until(
          `${name} to be ready`,
          async () => (await fetch(`http://${at.address(name, 2381)}/readyz`)).ok,
        );
      {
        await using earlier = await LocalProcesses.start(directory.path, containers.map(withChosenIds));
        await earlier.until("a put", () => call(earlier, "put"));
        for (const number of [1, 2, 3, 4, 5]) await untilReady(earlier, `n${number}`);
      }
      // Nothing restarts a process here, so this raft-node must start itself again.
      writeFileSync(join(directory.path, "n5/data/n5/state/CURRENT"), "corrupt");
      await using running = await LocalProcesses.start(directory.path, containers);
      expect(await running.until("a read", () => call(running, "range"))).toMatchObject({
        header: { cluster_id: String(0xc1) },
        count: "1",
      });
      await untilReady(running, "n5");
      await expectHealing(running, "n1", "gateway1");
    },
    TEST_MS,
  );

  it(
    "of the chart gives its brokers TLS and users, heals, and lets each application hear its prefix",
    async () => {
      await using directory = await temporaryDirectory("chart");
      const out = join(directory.path, "users");
      const users = await usersSecret(out, ["--clients", "ann,bob", "--events", "ann=config/,bob=flags/a/"]);
      const [brokers, clients] = ["brokers", "clients"].map((name) =>
        certificateSecret(new TestAuthority(name)),
      ) as [Files, Files];
      const values = {
        brokers: { replicas: 2, tlsSecret: "brokers", usersSecret: "users", clientCertSecret: "clients" },
        cluster: { eventPrefixes: ["config/", "flags/"] },
        members: { settings: { "bcrypt-cost": "4" } },
        backups: { enabled: true, claimName: "backups", replicas: 1 },
      };
      await using running = await install(directory.path, values, { users, brokers, clients });
      await expectHealing(running, `${NAME}-2`, `${NAME}-gateways-0`);
      const quorate = (line: string): Promise<string> =>
        running.exec(`${NAME}-0`, ["quorate", ...line.split(" ")]);
      expect(await quorate("backup now --full")).toContain("-full-");

      const servers = running.address(`${NAME}-brokers-0`, 4222);
      const tls = { ca: brokers["ca.crt"]!, cert: clients["tls.crt"]!, key: clients["tls.key"]! };
      await expect(connect({ servers, tls })).rejects.toThrow("Authorization Violation");
      await using stack = new AsyncDisposableStack();
      const heard = { ann: [] as string[], bob: [] as string[] };
      for (const name of ["ann", "bob"] as const) {
        const brokerCredentials = join(out, `credentials/client-${name}.nkey`);
        const { authenticator } = brokerAccess({ natsUrl: [servers], brokerCredentials });
        const connection = await connect({ servers, tls, authenticator: authenticator! });
        stack.defer(() => connection.close());
        for (const subject of [">", "*.>", "*.*.>", "*.config.>", "*.flags.>", "*.flags.a.>"])
          connection.subscribe(`quorate.quorate.event.${subject}`, {
            callback: (denied, message) =>
              void (denied ?? heard[name].push(message.subject.replace(/.*\.put\./, ""))),
          });
        await connection.flush();
      }
      for (const line of ["user add root:secret", "user grant-role root root", "auth enable"])
        await quorate(line);
      for (const written of ["flags/b/1", "config/1", "flags/a/1", "config/2"])
        await quorate(`put ${written} on --user root:secret`);
      await running.until(
        "the changes",
        () => heard.ann.includes("config.2") && heard.bob.includes("flags.a.1"),
      );
      expect(heard).toEqual({ ann: ["config.1", "config.2"], bob: ["flags.a.1"] });
    },
    TEST_MS,
  );

  it(
    "of the chart runs on the brokers of an operator, for a service of another account",
    async () => {
      await using directory = await temporaryDirectory("operator");
      const [out, operator] = [join(directory.path, "users"), new NatsOperator()];
      const write = (name: string, text: string): string => {
        writeFileSync(join(out, name), text, { mode: 0o600 });
        return join(out, name);
      };
      mkdirSync(join(out, "credentials"), { recursive: true });
      for (const user of ["member", "gateway", "fanout", "backup", "admin"])
        write(`credentials/${user}-all.creds`, operator.user("QUORATE").creds);
      const billing = operator.user("SHOP");
      const users = await usersSecret(out, [
        "--account",
        "QUORATE",
        "--importers",
        `SHOP=${billing.publicKey}`,
      ]);
      await using brokers = await TeamBrokers.plan(join(directory.path, "nats"), 1);
      await brokers.start(
        operator.configuration(
          users["streams.txt"]!.trim()
            .split("\n")
            .map((line) => line.split(" ")),
        ),
      );
      const ca = brokers.authority.pair.cert;
      const values = {
        brokers: { urls: brokers.urls, tlsSecret: "ca", usersSecret: "users" },
        members: { founders: 1, replicas: 1 },
      };
      await using _running = await install(directory.path, values, { users, ca: { "ca.crt": ca } });
      await using client = await QuorateClient.connect({
        servers: brokers.urls,
        cluster: "quorate",
        credentialsFile: write("billing.creds", billing.creds),
        tls: { trustedCaFile: write("ca.crt", ca) },
      });
      const { revision } = await client.put("billing/7", "paid");
      await using watch = client.watch("billing/7", { fromRevision: revision });
      expect(await watch.next()).toMatchObject({ value: { keyValue: { modRevision: revision } } });
    },
    TEST_MS,
  );
});
