import { writeFileSync } from "node:fs";
import { join } from "node:path";
import Long from "long";
import { QuorateClient } from "@quorate/client";
import { parseClusterName } from "@quorate/protocol";
import { testCertificate, testKey } from "@quorate/testing";
import { Subjects } from "@quorate/wire";

import { BrokerProbe, describeAttempt, type Attempt } from "../../harness/broker-probe";
import { run, type ProcessResult } from "../../harness/child-process";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { WriteLoad } from "../support/write-load";
import { retryableChange } from "../../harness/membership-change";

const WITHIN_MS = 30_000;
/** Exit codes of a raft-node. */
const DATA_DIRECTORY = 73;

interface Listed {
  readonly id: bigint;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

// Goal: `quorate member` replaces a stacked etcd without changes for its users. Method: the tests share one
// cluster of processes and build on each other.
describe("members that are a process each, with a broker of their own", () => {
  let members: MemberCluster;
  const clients = new Map<string, EtcdClient>();

  function client(name: string): EtcdClient {
    const known = clients.get(name) ?? new EtcdClient({ address: members.planOf(name).address });
    clients.set(name, known);
    return known;
  }

  async function serving(name: string): Promise<void> {
    await eventually(`${name} to serve`, { withinMs: WITHIN_MS }, async () => {
      await client(name).put({ key: Buffer.from("probe") }, 2000);
      return true;
    });
  }

  async function list(via: string): Promise<Listed[]> {
    const response = await client(via).memberList();
    return response.members.map(({ ID, name, peerURLs, clientURLs }) => ({
      id: BigInt(`${ID ?? 0}`),
      name: name ?? "",
      peerUrls: peerURLs ?? [],
      clientUrls: clientURLs ?? [],
    }));
  }

  async function leader(): Promise<string> {
    return eventually("a leader", { withinMs: WITHIN_MS }, async () => {
      const present = await list(via()).catch(() => []);
      const status = await client(via()).status();
      return present.find(({ id }) => id === BigInt(`${status.leader}`))?.name;
    });
  }

  /** A client of any running member. */
  let via = (): string => "m1";

  async function expectAlike(...names: string[]): Promise<void> {
    const revision = (await client(names[0]!).range({ key: Buffer.from("probe") })).header?.revision;
    const hashes = await Promise.all(
      names.map((name) =>
        eventually(`${name} to have caught up`, { withinMs: WITHIN_MS }, async () =>
          client(name).call(etcdMethods.hashKv, { revision: Number(revision) }),
        ),
      ),
    );
    expect(new Set(hashes.map(({ hash }) => hash)).size).toBe(1);
  }

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 3 }, 1);
  });

  afterAll(async () => {
    for (const each of clients.values()) each.close();
    await members?.[Symbol.asyncDispose]();
  }, 30_000);

  it("start once all initial members are present, and name missing ones", async () => {
    members.start("m1");
    members.start("m2");
    await eventually("m1 to wait", { withinMs: WITHIN_MS }, () =>
      members.logOf("m1").includes("waiting for m3: a new cluster begins only when every initial member"),
    );
    members.start("m3");
    await serving("m1");
    await serving("m2");
    await serving("m3");
    const listed = await list("m1");
    expect(
      listed.map(({ name, peerUrls }) => ({ name, peerUrls })).sort((a, b) => (a.name < b.name ? -1 : 1)),
    ).toEqual(members.plans.slice(0, 3).map(({ name, peerUrl }) => ({ name, peerUrls: [peerUrl] })));
  }, 60_000);

  it("have all data after all of them were killed at once", async () => {
    const writing = new WriteLoad({ prefix: "all/", writers: 4 }, client("m1"));
    await writing.untilAcknowledged(50, WITHIN_MS);
    await Promise.all(members.initialMembers.map((name) => members.kill(name)));
    await writing.stop();
    members.startInitialMembers();
    for (const name of members.initialMembers) await serving(name);
    expect(await writing.violations()).toEqual([]);
  }, 120_000);

  it("refuse a member without its directory until it was removed and added again", async () => {
    await members.kill("m3");
    await members.wipe("m3");
    members.start("m3");
    expect(await members.ended("m3")).toBe(DATA_DIRECTORY);
    expect(members.logOf("m3")).toContain("has run before, and has voted and acknowledged what is now lost");

    via = () => "m1";
    const { id } = (await list("m1")).find(({ name }) => name === "m3")!;
    const removal = retryableChange("remove", () =>
      client("m1").call(etcdMethods.memberRemove, { ID: Long.fromString(id.toString(), true) }),
    );
    await eventually("m3 to be removed", { withinMs: WITHIN_MS }, removal);
    await members.wipe("m3");
    members.start("m3", "--initial-cluster-state", "existing");
    expect(await members.ended("m3")).toBe(DATA_DIRECTORY);
    expect(members.logOf("m3")).toContain("etcdctl member add m3");
    await add("m3");
    await members.wipe("m3");
    members.start("m3", "--initial-cluster-state", "existing");
    await promoted("m3");
    await serving("m3");
    await expectAlike("m1", "m2", "m3");
  }, 120_000);

  it("accept a new member, whose broker finds all others through the ones in its flags", async () => {
    await add("m4");
    members.start("m4");
    await promoted("m4");
    await serving("m4");
    await members.kill("m1"); // its flags don't name m3, which joined later
    via = () => "m4";
    await serving("m4");
    await expectAlike("m2", "m3", "m4");
    members.start("m1");
    await serving("m1");
  }, 120_000);

  it("serve applications on a member's broker, and deny them internal subjects", async () => {
    const [at, ...more] = members.planOf("m1").flags.filter((flag) => flag.startsWith("nats://"));
    expect(more).toEqual([]);
    await using app = await QuorateClient.connect({ servers: at!, cluster: "stacked", timeoutMs: WITHIN_MS });
    await app.put("over-nats", "x");
    expect((await app.get("over-nats"))?.text).toBe("x");
    await using probe = await BrokerProbe.connect(at!);
    const subjects = new Subjects(parseClusterName("stacked"));
    const { id } = (await list("m1")).find(({ name }) => name === "m1")!;
    const inside: Attempt[] = [
      { operation: "publish", subject: subjects.leader },
      { operation: "publish", subject: subjects.raft(id, 1n) },
      { operation: "publish", subject: subjects.node(id, "propose") },
      { operation: "subscribe", subject: subjects.raftFromAny(id), queue: "none" },
      { operation: "subscribe", subject: subjects.feed(id), queue: "none" },
      { operation: "subscribe", subject: ">", queue: "none" },
    ];
    expect(await probe.denied(inside)).toEqual(inside.map(describeAttempt));

    // Applications lack these permissions. Users who can read the member's directory have them.
    const credentialsFile = join(members.planOf("m1").dataDir, "broker", "admin.nkey");
    const options = { servers: at!, cluster: "stacked", credentialsFile, timeoutMs: WITHIN_MS };
    await using operator = await QuorateClient.connect(options);
    expect(await operator.alarms()).toEqual([]);

    await using directory = await temporaryDirectory("member-backup");
    const backup = async (user: "admin" | "backup"): Promise<ProcessResult> => {
      const secret = join(members.planOf("m1").dataDir, "broker", `${user}.nkey`);
      const place = ["--nats-url", at!, "--cluster", "stacked", "--broker-credentials", secret];
      const args = [serviceMain("quorate"), "backup", "now", ...place, "--target", directory.path];
      return run(nodeExecutable, args, { timeoutMs: WITHIN_MS });
    };
    expect(await backup("admin")).toMatchObject({ exitCode: 1, stdout: "" });
    expect(await backup("backup")).toMatchObject({
      exitCode: 0,
      stdout: expect.stringMatching(/^Backed up: \S+-full-/) as string,
    });
  }, 90_000);

  it("hand over the leadership when they stop, and also end their broker", async () => {
    const name = await leader();
    via = () => members.plans.map((plan) => plan.name).find((other) => other !== name)!;
    expect(await members.stop(name)).toBe("SIGTERM");
    expect(await leader()).not.toBe(name);
    members.start(name); // the ports of its broker are free
    await serving(name);
  }, 60_000);

  async function add(name: string): Promise<void> {
    const { peerUrl } = members.planOf(name);
    const addition = retryableChange("add", () =>
      client("m1").call(etcdMethods.memberAdd, { peerURLs: [peerUrl], isLearner: true }),
    );
    await eventually(`${name} to be added`, { withinMs: WITHIN_MS }, addition);
  }

  async function promoted(name: string): Promise<void> {
    const { id } = (await list("m1")).find(({ peerUrls }) => peerUrls[0] === members.planOf(name).peerUrl)!;
    const promotion = retryableChange("promote", () =>
      client("m1").call(etcdMethods.memberPromote, { ID: Long.fromString(id.toString(), true) }),
    );
    await eventually(`${name} to be promoted`, { withinMs: WITHIN_MS }, promotion);
  }
});

const TLS_FLAGS = [
  ...["--cert-file", testCertificate("server"), "--key-file", testKey("server")],
  ...["--trusted-ca-file", testCertificate("authority"), "--client-cert-auth=true"],
  ...["--peer-cert-file", testCertificate("server"), "--peer-key-file", testKey("server")],
  ...["--peer-trusted-ca-file", testCertificate("authority"), "--peer-client-cert-auth=true"],
];

const describeWithClients = findProgram("etcdctl") && findProgram("curl") ? describe : describe.skip;

describeWithClients("members that encrypt everything", () => {
  it("serve only clients with a certificate", async () => {
    await using members = await MemberCluster.plan({ members: 3, isEncrypted: true, flags: TLS_FLAGS });
    members.startInitialMembers();
    const etcdctl = (...args: readonly string[]): Promise<ProcessResult> =>
      run("etcdctl", [`--endpoints=https://${members.plans[0]!.address}`, ...args], {
        environment: { ETCDCTL_API: "3" },
        timeoutMs: 15_000,
      });
    const trust = ["--cacert", testCertificate("authority")];
    const identity = ["--cert", testCertificate("client"), "--key", testKey("client")];
    await eventually("a write", { withinMs: 60_000 }, async () => {
      const { exitCode } = await etcdctl(...trust, ...identity, "put", "secret", "kept");
      return exitCode === 0;
    });
    expect((await etcdctl(...trust, ...identity, "get", "secret")).stdout).toBe("secret\nkept\n");
    expect((await etcdctl(...trust, "--command-timeout=2s", "get", "secret")).exitCode).not.toBe(0);
    const stranger = ["--cert", testCertificate("intruder"), "--key", testKey("intruder")];
    expect((await etcdctl(...trust, ...stranger, "--command-timeout=2s", "get", "secret")).exitCode).not.toBe(
      0,
    );
    const url = `https://${members.plans[0]!.address}`;
    for (const version of ["--http1.1", "--http2"]) {
      const curl = async (...args: readonly string[]): Promise<string> =>
        (await run("curl", ["-sS", version, ...trust, ...identity, ...args], { timeoutMs: 15_000 })).stdout;
      expect(await curl(`${url}/health`)).toBe('{"health":"true","reason":""}');
      expect(await curl(`${url}/v3/kv/range`, "-d", '{"key":"c2VjcmV0"}')).toMatch(/"value":"a2VwdA=="/);
    }
  }, 120_000);
});

describe("the options of a member", () => {
  it("are read from etcd's variables and file, with a warning for those without an effect", async () => {
    await using directory = await temporaryDirectory("member-options");
    const [client, peer, nats] = await freePorts(3);
    const file = join(directory.path, "etcd.yaml");
    writeFileSync(
      file,
      `name: lone
data-dir: ${join(directory.path, "data")}
listen-client-urls: http://127.0.0.1:${client}
advertise-client-urls: http://127.0.0.1:${client}
listen-peer-urls: http://127.0.0.1:${peer}
initial-advertise-peer-urls: http://127.0.0.1:${peer}
listen-nats-url: nats://127.0.0.1:${nats}
snapshot-count: 10000
client-transport-security:
  client-cert-auth: false
`,
    );
    await using members = await MemberCluster.plan({ members: 1 });
    const [lone] = members.plans;
    members.start(lone!.name, "--config-file", file);
    const etcd = new EtcdClient({ address: `127.0.0.1:${client}` });
    await eventually("a write", { withinMs: WITHIN_MS }, async () => {
      await etcd.put({ key: Buffer.from("a") }, 2000);
      return true;
    });
    expect((await etcd.memberList()).members.map(({ name }) => name)).toEqual(["lone"]);
    etcd.close();
    expect(members.logOf(lone!.name)).toContain("snapshot-count has no effect");
    expect(members.logOf(lone!.name)).toContain("only the configuration file");
  }, 60_000);

  it.each([
    [["--proxy", "on"], {}, "run a kv-gateway"],
    [["--initial-cluster", "other=http://127.0.0.1:1"], {}, "--initial-cluster does not name default"],
    [["--no-such-flag"], {}, "unknown option '--no-such-flag'"],
    [[], { ETCD_DISCOVERY: "https://127.0.0.1:1/token" }, "ETCD_DISCOVERY"],
    [["--listen-client-urls=https://127.0.0.1:1"], {}, "needs --cert-file and --key-file"],
    [["--pre-vote", "false"], {}, "--switch=false"],
    [["--heartbeat-interval=500"], {}, "--election-timeout must be at least 5 times"],
  ])("are refused if they ask for unsupported features: %j %j", async (args, environment, text) => {
    await using members = await MemberCluster.plan({ members: 1 });
    const { exitCode, stderr } = await members.runToEnd(args, environment as Record<string, string>);
    expect(stderr).toContain(text);
    expect(exitCode).toBe(2);
  });
});
