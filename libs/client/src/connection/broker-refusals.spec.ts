import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { connect as connectSuccessor } from "@nats-io/transport-node";
import { systemClock } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import { startNatsServer, type NatsServer } from "@quorate/testing";
import { NatsTransport } from "@quorate/transport-nats";
import { Subjects } from "@quorate/wire";
import { connect } from "nats";
import { MemoryCluster } from "../../testing/memory-cluster";
import { QuorateClient } from "../quorate-client";

jest.setTimeout(30_000);

const PACKAGES = { nats: connect, "@nats-io/transport-node": connectSuccessor };
const OPTIONS = { cluster: "test", timeoutMs: 1000 };
const LOGIN = { user: "app", pass: "app" };

let cleanUp: AsyncDisposableStack;
beforeEach(() => void (cleanUp = new AsyncDisposableStack()));
afterEach(() => cleanUp.disposeAsync());

async function startBroker(config: string): Promise<NatsServer> {
  return cleanUp.adopt(await startNatsServer({ config }), (broker) => broker.stop());
}

/** Returns a broker with a cluster. */
async function startCluster(config: string): Promise<NatsServer> {
  const broker = await startBroker(config);
  const transport = cleanUp.use(
    await NatsTransport.connect({ servers: [broker.url], name: "gateway" }, { clock: systemClock }),
  );
  new MemoryCluster({ transport, subjects: new Subjects(parseClusterName("test")), clock: systemClock });
  await transport.flush();
  return broker;
}

async function temporaryDirectory(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), "quorate-refusals-"));
  return cleanUp.adopt(directory, () => rm(directory, { recursive: true, force: true }));
}

function saying(text: string): { readonly message: unknown } {
  return { message: expect.stringContaining(text) };
}

describe("a broker at max_subscriptions", () => {
  const LIMIT = 20;
  const REFUSAL = saying("maximum subscriptions exceeded");

  it("ends the watch that it has refused, and no other", async () => {
    const { url: servers } = await startCluster(`max_subscriptions: ${LIMIT}`);
    await using client = await QuorateClient.connect({ servers, ...OPTIONS });
    // The responses to calls take one subscription.
    const watches = Array.from({ length: LIMIT }, () => client.watch("k"));

    await expect(watches.pop()!.next()).rejects.toMatchObject({ code: "RESOURCE_EXHAUSTED", ...REFUSAL });
    await client.put("k", "v");
    for (const watch of watches) expect((await watch.next()).value?.keyValue.text).toBe("v");
  });

  it.each(Object.entries(PACKAGES))(
    "is named in the errors on a connection of %s",
    async (_name, connectTo) => {
      const { url: servers } = await startCluster(`max_subscriptions: ${LIMIT}`);
      const connection = await connectTo({ servers });
      cleanUp.defer(() => connection.close());
      for (let count = 1; count < LIMIT; count += 1) connection.subscribe(`own.${count}`);
      await using last = await QuorateClient.connect({ connection, ...OPTIONS });
      await using late = await QuorateClient.connect({ connection, ...OPTIONS, checkCluster: false });

      await expect(late.put("k", "v")).rejects.toMatchObject({
        code: "UNAVAILABLE",
        outcome: "definite",
        ...REFUSAL,
      });
      await expect(last.watch("k").next()).rejects.toMatchObject(REFUSAL);
      await expect(QuorateClient.connect({ connection })).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        ...REFUSAL,
      });
    },
  );
});

describe("a broker at max_connections", () => {
  it.each([
    ["of its own", "max_connections: 1", "maximum connections exceeded"],
    [
      "of an account",
      "accounts { A { users: [{ user: app, password: app }], limits { max_connections: 1 } } }",
      "the account is at its limit of connections",
    ],
  ])("is named by connect, for a limit %s", async (_whose, config, text) => {
    const { url, port } = await startBroker(config);
    cleanUp.adopt(await connect({ servers: url, ...LOGIN }), (other) => other.close());

    const connecting = QuorateClient.connect({ servers: `nats://app:app@127.0.0.1:${port}`, ...OPTIONS });

    await expect(connecting).rejects.toMatchObject({ code: "broker-unreachable", ...saying(text) });
  });
});

describe("a broker that restarts with a lower limit", () => {
  it.each([
    ["max_payload: 10000", "MAX_PAYLOAD_EXCEEDED", true],
    ["max_connections: -1", "maximum connections exceeded", false],
  ])("%s is named in the error of a write", async (limit, text, isServed) => {
    const limits = join(await temporaryDirectory(), "limits.conf");
    await writeFile(limits, "");
    // nats-server includes only relative paths, and its main file is in another temporary directory.
    const broker = await startCluster(`include "${join("..", relative(tmpdir(), limits))}"`);
    await using client = await QuorateClient.connect({ servers: broker.url, ...OPTIONS, timeoutMs: 20_000 });
    await writeFile(limits, limit);
    await broker.restart();
    // A read is repeated until both the client and the cluster are back.
    if (isServed) await client.get("k");

    const writing = client.put("k", new Uint8Array(20_000), { timeoutMs: 2000 });

    await expect(writing).rejects.toMatchObject({
      code: "UNAVAILABLE",
      outcome: "definite",
      ...saying(text),
    });
  });
});

describe("a JetStream stream that covers the cluster's subjects", () => {
  const CAUSE = saying('the JetStream stream "ALL"');

  async function connectBesideStream(): Promise<QuorateClient> {
    const directory = await temporaryDirectory();
    // Without a gateway, the stream's acknowledgement is certainly the first response.
    const { url: servers } = await startBroker(`jetstream { store_dir: "${directory}" }`);
    const admin = cleanUp.adopt(await connect({ servers }), (connection) => connection.close());
    await (await admin.jetstreamManager()).streams.add({ name: "ALL", subjects: ["quorate.>"] });
    return cleanUp.use(await QuorateClient.connect({ servers, ...OPTIONS }));
  }

  it("is named in the errors of calls, and a write has an unknown outcome", async () => {
    const client = await connectBesideStream();

    await expect(client.put("k", "v")).rejects.toMatchObject({
      code: "INTERNAL",
      outcome: "unknown",
      ...CAUSE,
    });
    await expect(client.status()).rejects.toMatchObject({ code: "INTERNAL", outcome: "definite", ...CAUSE });
  });

  it("is named in the error of a watch that can't start", async () => {
    const client = await connectBesideStream();

    await expect(client.watch("k").next()).rejects.toMatchObject({ code: "INTERNAL", ...CAUSE });
  });
});
