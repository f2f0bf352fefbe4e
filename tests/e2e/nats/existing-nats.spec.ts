import { spawn } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { prefix, QuorateClient, type ConnectOptions } from "@quorate/client";
import { parseClusterName } from "@quorate/protocol";
import { inboxTokenForKey } from "@quorate/transport-nats";
import { brokerPermissions, type BrokerRole } from "@quorate/wire";
import { connect } from "nats";
import { CapturedOutput, killAndWait, run, succeed } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { NatsOperator, type IssuedUser } from "../../harness/nats-operator";
import { freePorts } from "../../harness/ports";
import { startReloadedBroker, type ReloadedBroker } from "../../harness/reloaded-broker";
import { repositoryRoot } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { TestAuthority, writePair } from "../../harness/test-authority";
import { sectionOf } from "../manual/walk-through";

// Goal: the configurations of docs/tasks/existing-nats.md work, and the page tells the truth about renewals
// and lost responses.

const QUORATE = join(repositoryRoot, "services/quorate/bin/quorate");
const WAIT = { withinMs: 90_000, everyMs: 250 };
const page = readFileSync(join(repositoryRoot, "docs/tasks/existing-nats.md"), "utf8");
jest.setTimeout(300_000);

let stack: AsyncDisposableStack;
let directory: string;
let ports: number[];
let leafPort: number;

const at = (name: string): string => join(directory, name);
const freeUrl = (): string => `http://127.0.0.1:${ports.pop()}`;

beforeEach(async () => {
  stack = new AsyncDisposableStack();
  directory = stack.use(await temporaryDirectory("existing-nats")).path;
  ports = [...(await freePorts(8))];
  leafPort = ports.pop()!;
});
afterEach(async () => {
  jest.restoreAllMocks();
  await stack.disposeAsync();
});

/** Returns a block of the page, with the paths and ports of this test. */
function block(title: string, index = 0): string {
  const text = [...sectionOf(page, title).matchAll(/^```\w+\n(.*?)^```$/gms)][index]![1]!;
  return text.replaceAll("/etc/nats", directory).replaceAll("10.0.0.1:7422", `127.0.0.1:${leafPort}`);
}

function start(line: string): CapturedOutput {
  const child = spawn(QUORATE, line.split(" "));
  stack.defer(() => killAndWait(child));
  return new CapturedOutput(child);
}

async function outputOf(line: string): Promise<string> {
  const { stdout, stderr } = await run(QUORATE, line.split(" "), { timeoutMs: 60_000 });
  return stdout + stderr;
}

const startBroker = async (name: string, config: string): Promise<ReloadedBroker> =>
  stack.use(await startReloadedBroker(at(`${name}.conf`), config));
const clientOf = async (options: ConnectOptions): Promise<QuorateClient> =>
  stack.use(await QuorateClient.connect({ cluster: "prod", ...options }));
const urlOf = ({ url }: ReloadedBroker, user: string): string => url.replace("//", `//${user}:CHANGE-ME@`);

async function expectAllToWork(client: QuorateClient): Promise<void> {
  await eventually("a write", WAIT, () => client.put("small", "v"));
  const large = "0123456789".repeat(120_000);
  const { revision } = await client.put("large", large);
  expect((await client.get("large"))?.text === large).toBe(true);
  for await (const { keyValue } of client.watch("large", { fromRevision: revision })) {
    expect(keyValue.text === large).toBe(true);
    break;
  }
  await using _lock = await client.mutex("once").lock();
  const queue = client.queue(`jobs-${revision}`);
  const id = await queue.add("job");
  expect((await queue.take()).id).toBe(id);
}

it("the four services, a command and the library go on under new keys, in operator mode with TLS first", async () => {
  const authority = new TestAuthority("brokers");
  writeFileSync(at("ca.crt"), authority.pair.cert);
  for (const name of ["server", "client"])
    writePair({ cert: at(`${name}.crt`), key: at(`${name}.key`) }, authority.issue());
  const operator = new NatsOperator();
  const issueAll = (isNamed: boolean): IssuedUser[] =>
    (["node", "gateway", "fanout", "backup", "admin", "client"] as const).map((role) => {
      const { key, publicKey } = operator.user("QUORATE");
      const { publish, subscribe } = brokerPermissions(parseClusterName("prod"), {
        roles: [role],
        user: isNamed ? role : inboxTokenForKey(publicKey),
      });
      const permissions = {
        pub: { allow: publish },
        sub: { allow: subscribe.map(({ subject }) => subject) },
      };
      const user = operator.user("QUORATE", { key, permissions });
      writeFileSync(at(role), user.creds, { mode: 0o600 });
      return user;
    });
  const first = issueAll(false);
  const config = (): string => operator.configuration() + block("Operator mode") + block("TLS first");
  const broker = await startBroker("hub", config());
  const revoke = (users: readonly IssuedUser[]): Promise<void> => {
    for (const user of users) operator.revoke(user);
    broker.configure(config());
    return broker.restart();
  };
  const tls = { trustedCaFile: at("ca.crt"), certFile: at("client.crt"), keyFile: at("client.key") };
  const as = (role: BrokerRole): string =>
    `--cluster prod --nats-url ${broker.url} --broker-credentials ${at(role)} --broker-trusted-ca-file ${tls.trustedCaFile} --broker-cert-file ${tls.certFile} --broker-key-file ${tls.keyFile}`;
  const services = [
    `raft-node --name n1 --member-id a1 --cluster-id c1 --data-dir ${at("n1")} --initial-cluster n1=a1 --initial-cluster-state new ${as("node")}`,
    `kv-gateway --listen-client-urls ${freeUrl()} ${as("gateway")}`,
    `watch-fanout ${as("fanout")}`,
    `backup-agent --target ${at("backups")} ${as("backup")}`,
  ].map((line) => {
    const url = freeUrl();
    return { url, log: start(`${line} --listen-metrics-urls ${url}`) };
  });
  const untilAll = async (status: number, logged = ""): Promise<void> => {
    for (const { url, log } of services)
      await eventually(`the status ${status}`, WAIT, async () => {
        const found = await fetch(`${url}/readyz`).catch(() => undefined);
        const text = log.stdout + log.stderr;
        if (found?.status !== status || !text.includes(logged)) throw new Error(text);
        return true;
      });
  };
  await untilAll(200);
  const onDenied = jest.fn();
  const client = await clientOf({ servers: broker.url, credentialsFile: at("client"), tls, onDenied });
  await expectAllToWork(client);
  expect(await outputOf(`check watch-fanout ${as("fanout")}`)).toMatch(/nats-server 2\.\d+/);
  const lock = await client.mutex("kept", { ttlSeconds: 120 }).lock();
  const events = client.watch(prefix("step"), { fromRevision: 1 })[Symbol.asyncIterator]();
  const command = start(`watch step --prefix --rev 1 ${as("admin")}`);
  const expectEvent = async (key: string): Promise<void> => {
    await eventually("a read", WAIT, () => client.get("small"));
    await client.put(key, "v");
    expect(await events.next()).toMatchObject({ value: { keyValue: { keyText: key } } });
    await eventually("the command's event", WAIT, () => command.stdout.includes(key));
  };
  await expectEvent("step-first");

  const second = issueAll(false);
  await revoke(first);
  await expectEvent("step-in-time");

  await revoke(second);
  await untilAll(503, "may be revoked");
  await expect(client.put("k", "v")).rejects.toThrow("may be revoked");
  issueAll(true);
  await untilAll(200);
  await expectEvent("step-late");
  await expectAllToWork(client);
  expect(await outputOf(`backup now --full ${as("admin")}`)).toContain("-full-");
  expect([lock.lost.aborted, onDenied.mock.calls]).toEqual([false, []]);
});

it("applications work in another account and behind a leaf node, and one that can't get answers writes nothing", async () => {
  const warned = jest.spyOn(process, "emitWarning").mockReturnValue();
  const configure = (more = ""): Promise<string> =>
    succeed(QUORATE, `${block("Accounts").trim()}${more}`.replaceAll("'", "").split(" ").slice(1));
  await configure();
  const hub = await startBroker("hub", block("Accounts", 1) + block("Leaf nodes"));
  const leaf = await startBroker(
    "leaf",
    block("Leaf nodes", 1).replace("users: [", "users: [{ user: forgotten, password: CHANGE-ME }, "),
  );
  const early = await clientOf({ servers: urlOf(leaf, "forgotten"), timeoutMs: 3000 });
  const secret = at("quorate/credentials/member-all.nkey");
  start(
    `member --data-dir ${at("m")} --initial-cluster-token prod --listen-client-urls ${freeUrl()} --nats-url ${hub.url} --broker-credentials ${secret}`,
  );
  const billing = await clientOf({ servers: urlOf(hub, "billing") });
  await expectAllToWork(billing);
  await expectAllToWork(await clientOf({ servers: urlOf(leaf, "till") }));

  const connection = await connect({ servers: hub.url, user: "billing", pass: "CHANGE-ME" });
  stack.defer(() => connection.close());
  const shared = stack.use(await QuorateClient.connect({ connection, cluster: "prod", timeoutMs: 500 }));
  expect(warned).toHaveBeenCalledWith(expect.stringContaining("inbox _INBOX.>"), {
    code: "QUORATE_NO_ANSWERS",
  });
  const message = expect.stringContaining("--importers") as string;
  for (const client of [early, shared])
    await expect(client.put("lost", "v")).rejects.toMatchObject({ outcome: "definite", message });
  for (const words of ["put lost v", "get lost --timeout 0.5"])
    expect(await outputOf(`${words} --cluster prod --nats-url ${urlOf(hub, "store-7")}`)).toContain(
      "inbox quorate.prod.inbox.store-7.>",
    );

  const added = await clientOf({ servers: urlOf(hub, "store-7") });
  // The member gets a new key, too.
  rmSync(secret);
  await configure(",SHOP=forgotten,SHOP=store-7");
  hub.signal("SIGHUP");
  await expectAllToWork(added);
  await leaf.restart();
  await expectAllToWork(early);
  expect(await billing.get("lost")).toBeUndefined();
});

it("services work behind a leaf node, and the library names a service import and a leaf node's permissions", async () => {
  jest.spyOn(process, "emitWarning").mockReturnValue();
  const narrow = `{ publish: "quorate.prod.>", subscribe: "quorate.prod.inbox.till.>" }`;
  const hub = await startBroker(
    "hub",
    `${block("Leaf nodes")} accounts {
      QUORATE {
        users: [{ user: site, password: CHANGE-ME }, { user: store-7, password: CHANGE-ME, permissions: ${narrow} }]
        exports: [{ service: "quorate.prod.>" }]
      }
      SHOP { users: [{ user: billing, password: CHANGE-ME }], imports: [{ service: { account: QUORATE, subject: "quorate.prod.>" } }] }
    }`,
  );
  const site = await startBroker(
    "site",
    block("Leaf nodes", 1).replace("store-7", "site").replace("till", "services"),
  );
  const store = await startBroker(
    "store",
    block("Leaf nodes", 1).replace("users: [", "users: [{ user: other, password: CHANGE-ME }, "),
  );
  start(
    `raft-node --name n1 --member-id a1 --cluster-id c1 --data-dir ${at("n1")} --initial-cluster n1=a1 --initial-cluster-state new --cluster prod --nats-url ${urlOf(hub, "site")}`,
  );
  for (const service of [`kv-gateway --listen-client-urls ${freeUrl()}`, "watch-fanout"])
    start(`${service} --cluster prod --nats-url ${urlOf(site, "services")}`);
  await expectAllToWork(await clientOf({ servers: urlOf(store, "till") }));
  const other = await clientOf({ servers: urlOf(store, "other"), timeoutMs: 500 });
  await expect(other.put("small", "lost")).rejects.toThrow("the user of a leaf node");
  const importer = await clientOf({ servers: urlOf(hub, "billing") });
  expect((await importer.get("small"))?.text).toBe("v");
  await expect(importer.watch("small").next()).rejects.toThrow("imports the cluster as a service");
});
