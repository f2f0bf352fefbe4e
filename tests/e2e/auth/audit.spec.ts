import { readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { AuditEntry } from "@quorate/kv-gateway";

import { run } from "../../harness/child-process";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { NatsCaller } from "../../harness/nats-caller";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { fillUp, onLinuxAsRoot, smallFileSystem } from "../../harness/small-file-system";

const WITHIN = { withinMs: 30_000 };
const SECRET = "hunter2-hunter2";
const base64 = (text: string): string => Buffer.from(text).toString("base64");
const entriesIn = (path: string): AuditEntry[] =>
  readFileSync(path, "utf8")
    .split("\n")
    .flatMap((line) => (line === "" ? [] : [JSON.parse(line) as AuditEntry]));

async function untilServing(members: MemberCluster, name: string): Promise<HttpCaller> {
  const http = new HttpCaller(members.planOf(name).address);
  await eventually(`${name} to serve`, WITHIN, async () => {
    return (await http.post("/v3/kv/range", { key: base64("a") })).status === 200;
  });
  return http;
}

// Goal: "who deleted this key?" is one command, whichever member got the request. Method: each member gets
// requests over another protocol.
describe("the audit logs of three members", () => {
  let members: MemberCluster;
  let http: HttpCaller;
  const logOf = (name: string): string => join(members.planOf(name).dataDir, "..", `${name}.audit`);
  const start = (name: string): void => members.start(name, "--audit-log", logOf(name));

  beforeAll(async () => {
    members = await MemberCluster.plan({ members: 3, flags: ["--bcrypt-cost", "4"] });
    for (const name of members.initialMembers) start(name);
    await Promise.all(members.initialMembers.map((name) => untilServing(members, name)));
    http = new HttpCaller(members.planOf("m2").address);
  }, 60_000);

  afterAll(() => members?.[Symbol.asyncDispose]());

  /** Runs `quorate audit` as the administrator of m1. */
  async function audit(...flags: readonly string[]): Promise<{ entries: AuditEntry[]; warnings: string }> {
    const words = ["audit", "--json", "--data-dir", members.planOf("m1").dataDir, ...flags];
    const { exitCode, stdout, stderr } = await run(nodeExecutable, [serviceMain("quorate"), ...words], {
      timeoutMs: 30_000,
    });
    expect([exitCode, stderr]).toEqual([stderr.includes("The result is incomplete") ? 1 : 0, stderr]);
    const entries = stdout
      .split("\n")
      .flatMap((line) => (line === "" ? [] : [JSON.parse(line) as AuditEntry]));
    return { entries, warnings: stderr };
  }

  it("tell who deleted a key, over gRPC, HTTP and NATS", async () => {
    const grpc = new EtcdClient({ address: members.planOf("m1").address });
    const requestTxn = {
      compare: [],
      success: [{ requestDeleteRange: { key: Buffer.from("a/"), rangeEnd: Buffer.from("a0") } }],
      failure: [],
    };
    await http.post("/v3/kv/put", { key: base64("a/1"), value: base64(SECRET) });
    await grpc.call(etcdMethods.txn, { compare: [], success: [{ requestTxn }], failure: [] });
    grpc.close();
    await http.post("/v3/kv/deleterange", { key: base64("a/1") });
    await using nats = await NatsCaller.connect(members.planOf("m3").natsUrl);
    const request = { key: base64("a/1"), value: base64(SECRET) };
    expect((await nats.json(`quorate.${members.name}.kv.put`, request)).response.errorText).toBe("");

    const { entries, warnings } = await audit("--key", "a/1");
    expect(warnings).toBe("");
    expect(entries).toEqual([
      expect.objectContaining({ gateway: "m2", protocol: "http", operation: "Put", outcome: "ok" }),
      expect.objectContaining({
        gateway: "m1",
        protocol: "grpc",
        address: expect.stringMatching(/^127\.0\.0\.1:\d+$/) as string,
        operation: "Txn",
        keys: [{ do: "delete", key: "a/", end: "a0", deleted: 1 }],
      }),
      expect.objectContaining({ gateway: "m2", keys: [{ do: "delete", key: "a/1", deleted: 0 }] }),
      expect.objectContaining({ protocol: "nats", operation: "Put" }),
    ]);
  }, 60_000);

  it("tell that the end of a lease has deleted a key, and who granted the lease", async () => {
    const { json } = await http.post("/v3/lease/grant", { TTL: 2 });
    const { ID } = json as { readonly ID: string };
    const lease = BigInt(ID).toString(16);
    await http.post("/v3/kv/put", { key: base64("leased"), lease: ID });
    await eventually("the key to be gone", WITHIN, async () => {
      const { json: response } = await http.post("/v3/kv/range", { key: base64("leased") });
      return (response as { readonly count?: string }).count === undefined;
    });
    const { entries } = await eventually("an entry about the end", WITHIN, async () => {
      const found = await audit("--key", "leased");
      return found.entries.length > 2 && found;
    });
    expect(entries).toEqual([
      expect.objectContaining({ gateway: "m2", operation: "LeaseGrant", lease }),
      expect.objectContaining({ operation: "Put", keys: [{ do: "put", key: "leased", lease }] }),
      expect.objectContaining({ operation: "LeaseExpired", lease, keys: [{ do: "delete", key: "leased" }] }),
    ]);
  }, 60_000);

  it("name the users, and what they were not allowed to do", async () => {
    const manage = async (path: string, body: object): Promise<void> => {
      const { status, text } = await http.post(`/v3/auth/${path}`, body);
      expect([path, status, status === 200 ? "" : text]).toEqual([path, 200, ""]);
    };
    for (const name of ["root", "ann"]) await manage("user/add", { name, password: SECRET });
    await manage("user/grant", { user: "root", role: "root" });
    await manage("role/add", { name: "jobs" });
    await manage("role/grant", { name: "jobs", perm: { permType: "READWRITE", key: base64("job") } });
    await manage("user/grant", { user: "ann", role: "jobs" });
    await manage("enable", {});
    const { json } = await http.post("/v3/auth/authenticate", { name: "ann", password: SECRET });
    const { token } = json as { readonly token: string };
    const authorization = { authorization: token };
    const deletionOf = async (key: string): Promise<number> =>
      (await http.post("/v3/kv/deleterange", { key: base64(key) }, authorization)).status;
    expect([await deletionOf("job"), await deletionOf("other")]).toEqual([200, 403]);
    await http.post("/v3/auth/authenticate", { name: "ann", password: `${SECRET}!` });
    const grpc = new EtcdClient({ address: members.planOf("m1").address });
    await expect(grpc.put({ key: Buffer.from("other") })).rejects.toThrow("user name is empty");
    grpc.close();

    const { entries } = await audit("--denied");
    expect(entries.map(({ user, operation, error }) => [user, operation, error])).toEqual([
      ["ann", "DeleteRange", "permission-denied"],
      [undefined, "Authenticate", "authentication-failed"],
      [undefined, "Put", "user-name-empty"],
    ]);
    expect((await audit("--user", "ann", "--operation", "delete", "--key", "job")).entries).toHaveLength(1);
    const everything = members.initialMembers.map((name) => readFileSync(logOf(name), "utf8")).join("");
    for (const secret of [SECRET, base64(SECRET).slice(0, 16), token])
      expect(everything).not.toContain(secret);
  }, 60_000);

  it("go on after a restart, and say which member's entries are missing meanwhile", async () => {
    await members.stop("m2");
    const { entries, warnings } = await audit("--key", "a/1");
    expect(entries.every(({ gateway }) => gateway !== "m2")).toBe(true);
    expect(warnings).toMatch(
      /^Error: The result is incomplete: member [0-9a-f]+ did not answer: it is down, or writes no audit log\.\n$/,
    );
    start("m2");
    await eventually("m2 to answer", WITHIN, async () => (await audit("--key", "a/1")).warnings === "");
    const own = entriesIn(logOf("m2")).map(({ operation }) => operation);
    expect(own.filter((operation) => operation.startsWith("Audit"))).toEqual([
      "AuditStart",
      "AuditStop",
      "AuditStart",
    ]);
  }, 90_000);

  it("belong to one process each", async () => {
    const { flags, dataDir } = members.planOf("m3");
    await members.stop("m3");
    const finished = await members.runToEnd([...flags, "--audit-log", logOf("m1")]);
    expect(finished.exitCode).toBe(64);
    expect(finished.stdout).toContain("another process writes it. Give each member a file of its own");
    expect(dataDir).toContain("m3");
  }, 60_000);
});

onLinuxAsRoot("the audit log on a full disk", () => {
  it("keeps its entries until there is room, or lets the member refuse requests", async () => {
    await using disk = await smallFileSystem("1m");
    await using members = await MemberCluster.plan({ members: 1 });
    const log = join(disk.path, "audit.log");
    const others = join(disk.path, "others");
    members.start("m1", "--audit-log", log);
    const http = await untilServing(members, "m1");
    let puts = 0;
    const put = async (): Promise<number> => {
      const { status } = await http.post("/v3/kv/put", { key: base64(`k${puts}`) });
      if (status === 200) puts += 1;
      return status;
    };
    const isBehind = async (): Promise<boolean> =>
      /^quorate_gateway_audit_behind 1$/m.test((await http.get("/metrics")).text);
    const keysIn = (): string[] =>
      entriesIn(log).flatMap(({ operation, keys }) => (operation === "Put" ? keys![0]!.key : []));
    const putKeys = (): string[] => Array.from({ length: puts }, (_, at) => `k${at}`);

    fillUp(others);
    await eventually("the log to be behind", WITHIN, async () => (await put()) === 200 && (await isBehind()));
    expect(await put()).toBe(200);
    await eventually("the member to say so", WITHIN, () =>
      members.logOf("m1").includes("can't write the audit log"),
    );
    await rm(others);
    await eventually("all entries", WITHIN, () => keysIn().length === puts);
    expect(keysIn()).toEqual(putKeys());

    await members.stop("m1");
    members.start("m1", "--audit-log", log, "--audit-log-when-behind", "refuse");
    await untilServing(members, "m1");
    fillUp(others);
    await eventually("a refusal", WITHIN, async () => (await put()) === 503);
    expect((await http.post("/v3/kv/range", { key: base64("k0") })).status).toBe(200);
    await rm(others);
    await eventually("an accepted request", WITHIN, async () => (await put()) === 200);
    await eventually("all entries", WITHIN, () => keysIn().length === puts);
    expect(keysIn()).toEqual(putKeys());
  }, 120_000);
});
