import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { compare, operation, QuorateClient } from "@quorate/client";
import { brokerAccess } from "@quorate/transport-nats";
import { connect, type NatsConnection } from "nats";

import { eventually } from "../../harness/eventually";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { TeamBrokers } from "../../harness/team-brokers";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { missingLines, sectionOf, stepsOf, WalkThroughShell } from "./walk-through";

const STEP_MS = 90_000;
const WAIT = { withinMs: 30_000, everyMs: 200 };
const page = readFileSync(join(repositoryRoot, "docs/tasks/production.md"), "utf8");

function blockOf(language: string, text = page): string {
  return new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\`$`, "ms").exec(text)![1]!;
}

// Goal: the page works as it stands, on brokers with accounts and TLS. Method: its machines are ports and
// directories of this one. The tests build on each other.
describe("docs/tasks/production.md", () => {
  const stack = new AsyncDisposableStack();
  let root: string;
  let brokers: TeamBrokers;
  let shell: WalkThroughShell;

  const here = (text: string): string =>
    text
      .replace(/10\.0\.0\.(\d):4222/g, (_, at: string) => `127.0.0.1:${brokers.ports[Number(at) - 1]}`)
      .replace(/\/(?:etc|var\/lib|mnt)\//g, (path) => root + path);
  const run = (commands: string): Promise<string> =>
    shell.run({ title: commands, commands: here(commands), expected: undefined }, STEP_MS);
  const follow = async (title: string): Promise<void> => {
    for (const { commands, expected = "" } of stepsOf(sectionOf(page, title))) {
      const output = await run(commands);
      expect([missingLines(expected, output), output]).toEqual([[], output]);
    }
  };
  const connectAs = async (user: string, pass: string): Promise<NatsConnection> => {
    const tls = { ca: brokers.authority.pair.cert };
    const inboxPrefix = `quorate.prod.inbox.${user}`;
    const connection = await connect({ servers: brokers.urls, user, pass, tls, inboxPrefix });
    stack.defer(() => connection.close());
    return connection;
  };

  beforeAll(async () => {
    root = stack.use(await temporaryDirectory("production")).path;
    brokers = stack.use(await TeamBrokers.plan(join(root, "etc/nats"), 3));
    for (const directory of ["/etc/quorate", "/etc/billing"]) mkdirSync(here(directory));
    writeFileSync(here("/etc/quorate/ca.crt"), brokers.authority.pair.cert);
    writeFileSync(here("/etc/billing/nats"), "billing:CHANGE-ME\n", { mode: 0o600 });
    symlinkSync(join(repositoryRoot, "node_modules"), join(root, "node_modules"));
    const PATH = [dirname(nodeExecutable), process.env.PATH].join(":");
    shell = stack.use(new WalkThroughShell({ directory: root, scratch: root, environment: { PATH } }));
    // Members on one machine need a client port each. Their logs and process ids go to files.
    await run(`ports=(0 ${(await freePorts(4)).join(" ")})
      quorate() {
        local program=${join(repositoryRoot, "services/quorate/bin/quorate")}
        [ "$1 \${2-}" = "member --name" ] || { $program "$@"; return; }
        echo $BASHPID > $3.pid
        exec $program "$@" --bcrypt-cost 4 --listen-client-urls "http://127.0.0.1:\${ports[\${3#m}]}" >> $3.log 2>&1
      }`);
  });
  afterAll(() => stack.disposeAsync());

  it("leads to a service that writes and watches from another account, and to a backup", async () => {
    await follow("1. Give the cluster an account");
    await brokers.start(blockOf("conf"));
    await run("cp /etc/nats/quorate/credentials/member-all.nkey /etc/quorate/");
    await follow("2. Start three members");
    await follow("3. Turn on users");
    const service = sectionOf(page, "4. Connect a service");
    writeFileSync(join(root, "billing.mjs"), here(blockOf("ts", service)));
    expect(await run("node --conditions workspace billing.mjs")).toBe(blockOf("text", service));
    await follow("5. Make backups");
  }, 240_000);

  it("carries large requests and answers between the accounts, also on a service's own connection", async () => {
    const connection = await connectAs("billing", "CHANGE-ME");
    const credentials = { user: "billing", password: "CHANGE-ME" };
    await using client = await QuorateClient.connect({ connection, cluster: "prod", credentials });
    const value = "0123456789".repeat(120_000);
    await client.put("billing/large", value);
    expect((await client.get("billing/large"))?.text === value).toBe(true);
    await expect(client.get("greeting")).rejects.toMatchObject({ reason: "permission-denied" });
  }, 60_000);

  it("tells a service in another account what it has got wrong", async () => {
    const options = {
      servers: brokers.urls,
      tls: { trustedCaFile: here("/etc/quorate/ca.crt") },
      credentialsFile: here("/etc/billing/nats"),
      credentials: { user: "billing", password: "CHANGE-ME" },
    };
    await using misspelt = await QuorateClient.connect({ ...options, cluster: "prd" });
    await expect(misspelt.put("billing/1", "", { timeoutMs: 1000 })).rejects.toThrow('no cluster "prd"');
    await expect(QuorateClient.connect(options)).rejects.toThrow("only with the cluster's name");
    await using early = await QuorateClient.connect({ ...options, cluster: "prd", checkCluster: false });
    await expect(early.put("billing/1", "", { timeoutMs: 1000 })).rejects.toThrow('is "prd" its name');

    await using client = await QuorateClient.connect({ ...options, cluster: "prod" });
    const write = (key: string): Promise<void> => client.transact((tx) => void tx.put(key, ""));
    await write("billing/1");
    await expect(write("greeting")).rejects.toThrow(/permission denied$/);
    await run("quorate role revoke-permission billing quorate/users/billing/ --prefix");
    await expect(write("billing/1")).rejects.toThrow("readwrite quorate/users/billing/ --prefix");
  }, 60_000);

  it("publishes the chosen prefix with users on, and nothing else", async () => {
    const heard: string[] = [];
    const listen = (connection: NatsConnection, name: string): Promise<void> => {
      connection.subscribe("quorate.prod.event.>", {
        callback: (_, message) => heard.push(`${name} ${message.subject} ${message.string()}`),
      });
      return connection.flush();
    };
    const { authenticator } = brokerAccess({
      natsUrl: brokers.urls,
      brokerCredentials: here("/etc/quorate/member-all.nkey"),
    });
    const tls = { ca: brokers.authority.pair.cert };
    const inside = await connect({ servers: brokers.urls, authenticator: authenticator!, tls });
    stack.defer(() => inside.close());
    await listen(inside, "QUORATE");
    const connection = await connectAs("reports", "CHANGE-ME-TOO");
    await listen(connection, "SHOP");
    const credentials = { user: "root", password: "CHANGE-ME" };
    await using client = await QuorateClient.connect({ connection, cluster: "prod", credentials });
    await client.put("config/a.*", "old");
    const others = ["config", "configs/a", "config.a", "billing/config/a", "/config/a"];
    const puts = [...others, "config/a.*"].map((key) => operation.put(key, "new"));
    await client
      .txn()
      .if(compare.missing("config"))
      .then(...puts)
      .commit();
    await client.delete("configs/a");
    await client.delete("config/a.*");
    await eventually(
      "the last change",
      WAIT,
      () => heard.filter((one) => /delete.config\./.test(one)).length >= 2,
    );
    const changes = ["put.config.a%2e%2a old", "put.config.a%2e%2a new", "delete.config.a%2e%2a "];
    for (const name of ["QUORATE", "SHOP"])
      expect(heard.filter((one) => one.startsWith(name))).toEqual(
        changes.map((change) => `${name} quorate.prod.event.${change}`),
      );
  }, 60_000);

  it("tells a member with a wrong token or password what is wrong, and doesn't let it wait", async () => {
    await run("(member m4 --join http://m1:2380 --initial-cluster-token other) || true");
    expect(await run("tail -1 m4.log")).toContain("the wrong name for the cluster");
    const flags =
      '--name m4 --data-dir m4 --listen-client-urls "http://127.0.0.1:${ports[4]}" --nats-url "$brokers"';
    writeFileSync(join(root, "wrong"), "billing:wrong", { mode: 0o600 });
    const check = await run(`quorate check -o json member ${flags} --broker-credentials wrong || true`);
    expect(check).toContain("Authorization Violation");
  }, 60_000);

  it("heals a wiped member, and lets a new one join", async () => {
    const [old] = (await run("quorate member list | grep m3")).split(",");
    await run(`kill -9 $(cat m3.pid) && { wait $(cat m3.pid) || true; }
      rm -r /var/lib/quorate/m3
      member m3 --initial-cluster "$initial" &`);
    await follow("6. Lose a disk, add a member");
    await run(`until quorate member list > list && ! grep -q "^${old},\\|true$" list; do sleep 1; done`);
    const names = (await run("cat list")).match(/ m\d,/g);
    expect(names?.sort().join("")).toBe(" m1, m2, m3, m4,");
  }, 240_000);
});
