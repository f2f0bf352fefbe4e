import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { VirtualTime } from "@quorate/base";
import { testCertificate, testKey } from "@quorate/testing";
import type { ClientPort, ClientPortOptions } from "../../front/client-port/client-port";
import { testPort } from "../../../testing/test-port";
import { ConnectionLimits } from "./connection-limits";

const LOCALHOST = "127.0.0.1";

describe("ConnectionLimits", () => {
  let port: ClientPort;
  let limits: ConnectionLimits;
  let reached: string[];
  const time = new VirtualTime();
  const clients: Socket[] = [];

  async function listen(
    connections: number,
    ofAddress = 100,
    options: Partial<ClientPortOptions> = {},
  ): Promise<void> {
    reached = [];
    limits = new ConnectionLimits(
      { connectionsMax: connections, addressConnectionsMax: ofAddress },
      (limit) => void reached.push(limit),
      time,
    );
    const respond = (socket: Socket): void => {
      socket.on("error", () => undefined).on("end", () => socket.end());
      socket.on("data", () => socket.write("served")).resume();
    };
    port = await testPort({ http1: respond, http2: respond }, { ...options, limits });
  }

  function client(localAddress = LOCALHOST): Socket {
    const socket = connect({ port: port.port, host: LOCALHOST, localAddress });
    socket.on("error", () => undefined);
    clients.push(socket);
    return socket;
  }

  async function ask(socket: Socket): Promise<string> {
    socket.write("GET / HTTP/1.1\r\n\r\n");
    const [response] = (await once(socket, "data")) as [Buffer];
    return response.toString().split("\r\n")[0]!;
  }

  afterEach(() => {
    for (const socket of clients.splice(0)) socket.destroy();
    port.stop();
  });

  it("refuses a connection above the limit with 429, and serves the next one after another has ended", async () => {
    await listen(2);
    const first = client("127.0.0.2");
    expect([await ask(first), await ask(client())]).toEqual(["served", "served"]);
    const refused = client();
    expect(await ask(refused)).toBe("HTTP/1.1 429 Too Many Requests");
    await once(refused, "close");
    expect([limits.count, reached]).toEqual([2, ["connections"]]);
    first.destroy();
    await once(first, "close");
    let response = "";
    // The server hears of the end a moment later than its client.
    while (response !== "served") response = await ask(client());
    expect(limits.count).toBe(2);
  });

  it("tells an HTTP/2 client with GOAWAY, before any settings", async () => {
    await listen(1);
    await ask(client());
    const socket = client();
    socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    const [response] = (await once(socket, "data")) as [Buffer];
    expect([response[3], response.subarray(17).toString()]).toEqual([7, "too many connections"]);
    const session = connectHttp2(port.url);
    await expect(once(session, "connect").then(() => once(session, "remoteSettings"))).rejects.toThrow();
  });

  it("leaves places to other addresses", async () => {
    await listen(10, 3);
    for (const _ of [1, 2, 3]) expect(await ask(client())).toBe("served");
    expect(await ask(client())).toMatch(/ 429 /);
    expect(await ask(client("127.0.0.2"))).toBe("served");
    expect(reached).toEqual(["address-connections"]);
  });

  it("leaves the last tenth to other addresses, whatever the limit for one is", async () => {
    await listen(10);
    for (let at = 0; at < 9; at += 1) expect(await ask(client())).toBe("served");
    expect(await ask(client())).toMatch(/ 429 /);
    expect(await ask(client("127.0.0.2"))).toBe("served");
  });

  it("disconnects the oldest silent client for a new one", async () => {
    await listen(8); // two of them may be silent
    const silent = [client(), client()];
    for (const socket of silent) await once(socket, "connect");
    expect(await ask(client())).toBe("served");
    expect(reached).toEqual([]);
    time.advance(1000);
    const ended = once(silent[0]!, "close");
    expect(await ask(client())).toBe("served");
    await ended;
    expect(await ask(silent[1]!)).toBe("served");
    expect(reached).toEqual(["silent-connections"]);
  });

  it("gives the place of a silent client to a new one when all are taken", async () => {
    await listen(4);
    for (const _ of [1, 2, 3]) expect(await ask(client())).toBe("served");
    const silent = client("127.0.0.2");
    await once(silent, "connect");
    expect(await ask(client("127.0.0.3"))).toMatch(/ 429 /);
    time.advance(1000);
    expect(await ask(client("127.0.0.3"))).toBe("served");
  });

  it("counts a connection with TLS once, until it ends", async () => {
    const files = { cert: testCertificate("server"), key: testKey("server") };
    const tls = { files, clientCertificates: false, minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const;
    await listen(2, 100, { tls });
    for (let at = 0; at < 4; at += 1) {
      const socket = connectTls({ port: port.port, host: LOCALHOST, rejectUnauthorized: false });
      expect(await ask(socket)).toBe("served");
      expect(limits.count).toBe(1);
      socket.destroy();
      while (limits.count > 0) await new Promise((resolve) => setImmediate(resolve));
    }
  });
});
