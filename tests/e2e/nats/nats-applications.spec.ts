import { once } from "node:events";
import { copyFileSync, cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";

import { BrokerProbe } from "../../harness/broker-probe";
import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { MemoryLoad, takeTreeMemory } from "../../harness/memory-load";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { untilWritable } from "../../harness/until-writable";

const WITHIN_MS = 120_000;
const WITHIN = { withinMs: WITHIN_MS / 2 };
const LIMIT_MIB = 384;

describe("a member with --nats-clients and a memory limit", () => {
  let directory: TemporaryDirectory;
  let cluster: MemberCluster;
  const sockets: Socket[] = [];
  const path = (name: string): string => join(directory.path, name);
  const secretOf = (name: string): string => path(`credentials/client-${name}.nkey`);
  const login = (secret: string): Promise<BrokerProbe> =>
    BrokerProbe.connect(cluster.planOf("m1").natsUrl, secret);

  /** Does what the manual says: runs the command, and copies its directory over the member's. */
  async function admit(clients: string): Promise<void> {
    const args = [
      "broker-config",
      "--cluster",
      "any",
      "--out",
      directory.path,
      "--clients",
      `plain,${clients}`,
    ];
    const { exitCode, stderr } = await run(nodeExecutable, [serviceMain("quorate"), ...args], {
      timeoutMs: WITHIN_MS,
    });
    if (exitCode !== 0) throw new Error(`quorate broker-config failed: ${stderr}`);
    cpSync(path("credentials"), path("copy"), { recursive: true });
  }

  /** Returns a client that has subscribed to all events, and reads no more. */
  async function subscriber(): Promise<Socket> {
    const socket = connect(Number(new URL(cluster.planOf("m1").natsUrl).port), "127.0.0.1");
    sockets.push(socket.on("error", () => undefined));
    await once(socket, "data");
    socket.write(
      `CONNECT {"verbose":false,"user":"plain","pass":"secret"}\r\nSUB quorate.${cluster.name}.event.> 1\r\nPING\r\n`,
    );
    await new Promise<void>(
      (done) => void socket.on("data", (chunk: Buffer) => chunk.includes("PONG") && done()),
    );
    return socket.pause();
  }

  beforeAll(async () => {
    directory = await temporaryDirectory("applications");
    mkdirSync(path("credentials"));
    writeFileSync(path("credentials/client-plain.password"), "plain:secret\n", { mode: 0o600 });
    await admit("kept,removed,rotated");
    const flags = [
      "--nats-clients",
      path("copy"),
      "--event-subjects",
      "on",
      "--memory-limit",
      `${LIMIT_MIB}MiB`,
    ];
    cluster = await MemberCluster.plan({ members: 1, flags, environment: { GODEBUG: "gctrace=1" } });
    cluster.startInitialMembers();
    await untilWritable(cluster.planOf("m1").address, WITHIN_MS);
  }, WITHIN_MS);

  afterEach(() => sockets.splice(0).forEach((socket) => socket.destroy()));
  afterAll(async () => {
    await cluster?.[Symbol.asyncDispose]();
    await directory?.[Symbol.asyncDispose]();
  }, WITHIN_MS);

  it(
    "disconnects and refuses a removed application and a replaced secret, and no other",
    async () => {
      copyFileSync(secretOf("rotated"), path("leaked"));
      await using kept = await login(secretOf("kept"));
      await using removed = await login(secretOf("removed"));
      await using leaked = await login(path("leaked"));
      rmSync(secretOf("rotated"));
      await admit("kept,rotated");
      await eventually(
        "both connections to end",
        WITHIN,
        () => removed.connection.isClosed() && leaked.connection.isClosed(),
      );
      for (const secret of [secretOf("removed"), path("leaked")])
        await expect(login(secret)).rejects.toThrow("Authorization Violation");
      await using rotated = await login(secretOf("rotated"));
      for (const { connection } of [kept, rotated]) await connection.rtt();
    },
    WITHIN_MS,
  );

  it(
    "tells no client that its secret is wrong because the broker reloads during its login",
    async () => {
      const socket = connect(Number(new URL(cluster.planOf("m1").natsUrl).port), "127.0.0.1");
      sockets.push(socket);
      let received = "";
      socket.on("data", (chunk: Buffer) => (received += chunk.toString()));
      const closed = once(socket, "close");
      await once(socket, "data");
      // This client never sends its login. It must not keep the new application out either.
      await admit("kept,rotated,added");
      await closed;
      expect(received).not.toContain("Authorization Violation");
      await using added = await eventually("the new application to get in", WITHIN, () =>
        login(secretOf("added")),
      );
      await added.connection.rtt();
    },
    WITHIN_MS,
  );

  it(
    "stays within the limit while subscribers with a secret stall, and serves one that reads",
    async () => {
      const puts = 100;
      await Promise.all(Array.from({ length: 30 }, subscriber));
      await using reader = await login(secretOf("kept"));
      // The publisher may start only now, and then also sends the event of the put that waited for the
      // member.
      const events = reader.connection.subscribe(`quorate.${cluster.name}.event.put.routes.>`, {
        callback: () => undefined,
      });
      await reader.connection.flush();
      using load = new MemoryLoad(`http://${cluster.planOf("m1").address}`);
      for (let put = 1; put <= puts; put += 1) {
        await load.write("routes/", 1, 200_000, 1);
        await eventually("the event", WITHIN, () => events.getReceived() === put);
      }
      expect(takeTreeMemory(cluster.pidOf("m1")!).peak).toBeLessThan(LIMIT_MIB);
    },
    WITHIN_MS,
  );

  it(
    "lets the broker's heap grow with 1,000 idle clients, so that it seldom collects garbage",
    async () => {
      // With GODEBUG=gctrace=1, Go prints the number of each collection.
      const collections = (): number => Number([...cluster.logOf("m1").matchAll(/gc (\d+) @/g)].at(-1)![1]);
      const before = collections();
      while (sockets.length < 1000) await Promise.all(Array.from({ length: 50 }, subscriber));
      expect(collections() - before).toBeLessThan(15);
    },
    WITHIN_MS,
  );
});
