import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { connect as connectToNats, headers, nkeyAuthenticator } from "nats";
import { etcdserverpb } from "@quorate/protocol";
import { run } from "../../harness/child-process";
import { EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { forgetPeakMemory, peakMemoryMib } from "../../harness/process-memory";
import { TcpLink } from "../../harness/tcp-link";

const LIMIT_MIB = 320;
const bytes = (text: string): Buffer => Buffer.from(text);
const portOf = (address: string): number => Number(address.split(":").at(-1));

describe("a member with little memory", () => {
  let cluster: MemberCluster;
  let client: EtcdClient;
  const address = (): string => cluster.planOf("m1").address;

  beforeAll(async () => {
    cluster = await MemberCluster.plan({ members: 1, flags: ["--memory-limit", `${LIMIT_MIB}MiB`] });
    cluster.startInitialMembers();
    await cluster.leader();
    client = new EtcdClient({ address: address(), deadlineMs: 20_000 });
  }, 90_000);

  afterAll(async () => {
    client?.close();
    await cluster?.[Symbol.asyncDispose]();
  });

  beforeEach(() => forgetPeakMemory(cluster.pidOf("m1")!));
  afterEach(() => expect(peakMemoryMib(cluster.pidOf("m1")!)).toBeLessThan(LIMIT_MIB));

  /** A NATS client without a library, whose inbox is `_INBOX.a`. */
  async function natsClient() {
    const socket = connect(portOf(cluster.planOf("m1").natsUrl), "127.0.0.1");
    let received = "";
    socket
      .on("error", () => undefined)
      .on("data", (chunk: Buffer) => {
        received += chunk.toString("latin1");
        if (chunk.includes("PING\r\n") && socket.bytesWritten < 1000) socket.write("PONG\r\n");
      });
    await once(socket, "data");
    socket.write('CONNECT {"verbose":false,"headers":true}\r\nSUB _INBOX.a.* 1\r\n');
    const respond = () =>
      eventually("an answer", { withinMs: 60_000 }, () => /H?MSG _INBOX\.a\.1 .*\r\n$/s.exec(received)?.[0]);
    return { socket, respond };
  }

  it("serves on after requests whose reply subjects the broker would deny", async () => {
    const { socket, respond } = await natsClient();
    for (const subject of [`quorate.${cluster.name}.cluster.memberlist`, "$SRV.PING"])
      for (const reply of ["_INBOX.app..x", "_INBOX.", "elsewhere", "_INBOX.a.1"])
        socket.write(`PUB ${subject} ${reply} 0\r\n\r\n`);
    await respond();
    socket.destroy();
    await client.put({ key: bytes("k") });
    expect(cluster.logOf("m1")).not.toContain("ending");
  });

  it("ends a watch whose inbox the broker denies", async () => {
    const { natsUrl } = cluster.planOf("m1");
    const secret = /SU[A-Z0-9]+/.exec(
      readFileSync(join(cluster.planOf("m1").dataDir, "broker/admin.nkey"), "utf8"),
    )![0];
    const nats = await connectToNats({ servers: natsUrl, authenticator: nkeyAuthenticator(bytes(secret)) });
    const json = headers();
    json.set("Content-Type", "text/json");
    nats.publish(`quorate.${cluster.name}.watch.create`, '{"key":"a"}', {
      reply: "INBOX.app.1",
      headers: json,
    });
    await nats.drain();
    for (const count of [1, 0])
      await eventually(`${count} watchers`, { withinMs: 30_000 }, async () => {
        const metrics = await (await fetch(`http://${address()}/metrics`)).text();
        return new RegExp(`^quorate_nats_watchers\\S* ${count}$`, "m").test(metrics);
      });
  }, 90_000);

  it("refuses a transaction of a million compares before it has built them", async () => {
    const refusal = "etcdserver: too many operations in txn request";
    const response = await new HttpCaller(address()).post(
      "/v3/kv/txn",
      `{"compare":[${"{},".repeat(1_300_000)}{}]}`,
    );
    expect([response.status, response.text]).toEqual([400, expect.stringContaining(refusal)]);
    const compares = Buffer.alloc(2_000_000, Buffer.of(0x0a, 0));
    await expect(client.callWithBytes("/etcdserverpb.KV/Txn", compares)).rejects.toThrow(refusal);
  });

  it("answers each of 300 NATS clients that begin to upload 1.4 MB at once", async () => {
    const put = etcdserverpb.PutRequest.encode({
      key: bytes("upload"),
      value: Buffer.alloc(1_400_000),
    }).finish();
    const clients = [];
    for (let at = 0; at < 300; at += 1) clients.push(await natsClient());
    const sent = clients.map(({ socket }) => {
      socket.write(`PUB quorate.${cluster.name}.kv.put _INBOX.a.1 ${put.length}\r\n`);
      return new Promise((written) => socket.write(put, written));
    });
    await Promise.all(sent);
    await client.put({ key: bytes("bystander") });
    for (const { socket } of clients) socket.write("\r\n");
    const responses = await Promise.all(clients.map(({ respond }) => respond()));
    for (const { socket } of clients) socket.destroy();
    const refusals = responses.filter((response) => response.startsWith("HMSG"));
    expect(refusals.filter((refusal) => !refusal.includes("too many requests"))).toEqual([]);
    expect(refusals.length).toBeLessThan(300);
  }, 120_000);

  it("refuses requests in parts whose rest doesn't come, before they fill its memory", async () => {
    const { socket, respond } = await natsClient();
    const part = Buffer.alloc(512 * 1024, 1);
    for (let number = 0; number < 480; number += 1) {
      const headers = `NATS/1.0\r\nQuorate-Fragment: a-${number} 0 2 ${part.length + 1} 0\r\n\r\n`;
      const sizes = `${headers.length} ${headers.length + part.length}`;
      socket.write(`HPUB quorate.${cluster.name}.kv.put _INBOX.a.1 ${sizes}\r\n${headers}`);
      socket.write(part);
      if (!socket.write("\r\n")) await once(socket, "drain");
    }
    expect(await respond()).toContain("etcdserver: too many requests");
    socket.destroy();
    await client.range({ key: bytes("k") });
  }, 90_000);

  it("answers others while etcdctl reads 40 MB slowly, and delivers them although a compaction passes", async () => {
    const value = Buffer.alloc(1_000_000, "v");
    for (let at = 100; at < 140; at += 1) await client.put({ key: bytes(`/list/${at}`), value });
    await client.put({ key: bytes("/large"), value: Buffer.alloc(1_200_000) });
    await using link = await TcpLink.open(portOf(address()));
    link.shape("back", { bytesPerSecond: 100_000 });
    const args = [
      "--endpoints",
      `127.0.0.1:${link.port}`,
      "--command-timeout",
      "100s",
      "get",
      "--prefix",
      "/list/",
    ];
    const slow = run("sh", ["-c", 'etcdctl "$@" | wc -c', "sh", ...args], { timeoutMs: 100_000 });
    await eventually("the list to begin", { withinMs: 30_000 }, () => link.bytesBack > 500_000);

    const write = await client.txn({
      success: [{ requestPut: { key: bytes("/list/100") } }, { requestRange: { key: bytes("/large") } }],
    });
    const list = await client.range({ key: bytes("/list/101"), rangeEnd: bytes("/list/106") });
    await client.compact({ revision: write.header!.revision! });
    link.heal();
    expect([write.responses[1]!.responseRange!.kvs![0]!.value!.length, list.kvs.length]).toEqual([
      1_200_000, 5,
    ]);
    expect(Number((await slow).stdout)).toBe(40 * "/list/100\n\n".length + 40 * value.length);
  }, 150_000);
});

describe("a follower of a busy cluster", () => {
  it("never answers a serializable read with less than it has answered before", async () => {
    await using cluster = await MemberCluster.plan({ members: 3 });
    cluster.startInitialMembers();
    const leader = await cluster.leader();
    const [writer, reader] = [leader, cluster.initialMembers.find((name) => name !== leader)!].map(
      (name) => new EtcdClient({ address: cluster.planOf(name).address }),
    ) as [EtcdClient, EtcdClient];
    const key = bytes("k");
    let isOver = false;
    const writes = Array.from({ length: 4 }, async () => {
      while (!isOver) await writer.put({ key });
    });
    try {
      for (let pair = 0; pair < 1000; pair += 1) {
        const { header } = pair % 2 === 0 ? await reader.range({ key }) : await reader.put({ key });
        const revision = header!.revision!;
        const later =
          pair % 10 === 9 ? await reader.status() : await reader.range({ key, revision, serializable: true });
        expect(Number(later.header!.revision)).toBeGreaterThanOrEqual(Number(revision));
      }
    } finally {
      isOver = true;
      await Promise.all(writes);
      for (const client of [writer, reader]) client.close();
    }
  }, 180_000);
});
