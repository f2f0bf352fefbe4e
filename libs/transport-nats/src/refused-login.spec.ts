import { createServer, type AddressInfo, type Server } from "node:net";
import { systemClock } from "@quorate/base";
import { BrokerRefusedError } from "./errors";
import { NatsTransport } from "./nats-transport";

const INFO = { server_id: "S", version: "2.10.0", proto: 1, headers: true, max_payload: 1048576 };

describe("a refused login", () => {
  let server: Server;
  let refusals: number;
  let logins: number;

  beforeEach(async () => {
    logins = 0;
    server = createServer((socket) => {
      socket.on("error", () => undefined);
      socket.write(`INFO ${JSON.stringify(INFO)}\r\n`);
      socket.on("data", (data) => {
        const text = data.toString();
        if (text.includes("CONNECT")) {
          logins += 1;
          if (logins <= refusals) return void socket.end("-ERR 'Authorization Violation'\r\n");
        }
        if (text.includes("PING")) socket.write("PONG\r\n");
      });
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  });
  afterEach(() => new Promise((resolve) => server.close(resolve)));

  const connect = () => {
    const servers = [`nats://127.0.0.1:${(server.address() as AddressInfo).port}`];
    return NatsTransport.connect({ name: "test", servers, reconnectWaitMs: 1 }, { clock: systemClock });
  };

  it("is repeated once, because a broker that reloads refuses everybody", async () => {
    refusals = 1;
    await using transport = await connect();
    expect([transport.status, logins]).toEqual(["connected", 2]);
  });

  it("is reported when it is refused again", async () => {
    refusals = 2;
    const attempt = connect();
    await expect(attempt).rejects.toThrow(BrokerRefusedError);
    await expect(attempt).rejects.toThrow(/the secret in --broker-credentials/);
    expect(logins).toBe(2);
  });
});
