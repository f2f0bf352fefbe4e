import { createServer, type AddressInfo, type Server } from "node:net";
import { checkBrokers } from "./brokers";

describe("checks of brokers", () => {
  const servers: Server[] = [];
  const ABSENT = "nats://127.0.0.1:1";

  /**
   * Starts a fake broker that sends `info` to each client, like nats-server.
   *
   * @returns Its address.
   */
  function fakeBroker(info: object): Promise<string> {
    return sending(
      `INFO ${JSON.stringify({ server_id: "A", version: "3.0.0", max_payload: 1048576, ...info })}`,
    );
  }

  async function sending(line: string): Promise<string> {
    const server = createServer((socket) => {
      socket.on("error", () => undefined);
      socket.write(`${line}\r\n`);
    });
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return `nats://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  afterAll(() => servers.forEach((server) => server.close()));

  it("accept a running broker, and say whether it is in a cluster", async () => {
    const [alone] = await checkBrokers([await fakeBroker({})]);
    expect(alone).toMatchObject({ state: "ok", text: "nats-server 3.0.0, by itself" });
    const [member] = await checkBrokers([await fakeBroker({ cluster: "c", connect_urls: ["a:1", "b:1"] })]);
    expect(member?.text).toBe("nats-server 3.0.0, in the cluster c, 2 known");
  });

  it("fail without any broker, and warn if one of several is down", async () => {
    expect(await checkBrokers([ABSENT])).toMatchObject([{ state: "error" }]);
    expect(await checkBrokers([await fakeBroker({}), ABSENT])).toMatchObject([
      { state: "ok" },
      { state: "warning" },
    ]);
  });

  it("give the reason of a broker that runs but refuses connections", async () => {
    expect(await checkBrokers([await sending("-ERR 'maximum connections exceeded'")])).toMatchObject([
      {
        state: "error",
        text: "the broker refuses the connection: maximum connections exceeded",
        remedy: expect.stringContaining("max_connections"),
      },
    ]);
  });

  it("refuse a broker with a small max_payload, and warn of one that stops", async () => {
    expect(await checkBrokers([await fakeBroker({ max_payload: 65536 })])).toMatchObject([
      { state: "error" },
    ]);
    expect(await checkBrokers([await fakeBroker({ ldm: true })])).toMatchObject([{ state: "warning" }]);
  });

  it("hide a password", async () => {
    const [finding] = await checkBrokers(["nats://me:secret@127.0.0.1:1"]);
    expect(JSON.stringify(finding)).not.toContain("secret");
  });
});
