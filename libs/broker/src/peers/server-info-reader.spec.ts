import { once } from "node:events";
import { createServer, type AddressInfo, type Socket } from "node:net";
import { ServerInfoReader } from "./server-info-reader";
import type { PeerOptions } from "./peer-options";

describe("a broker that accepts a connection, and is slow to greet", () => {
  it("is heard within the grace, after a call without grace has given up", async () => {
    const sockets: Socket[] = [];
    await using server = createServer((socket) => sockets.push(socket.on("error", () => undefined).resume()));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const serverInfos = new ServerInfoReader({ listenPeerUrls: [] } as unknown as PeerOptions, [url]);

    const patient = serverInfos.read(url, 200, 60_000);
    expect(await serverInfos.read(url, 300)).toMatchObject({ code: "silent" });
    for (const socket of sockets) socket.end('INFO {"cluster":"c","server_name":"m2","server_id":"N1"}\r\n');
    expect(await patient).toEqual({ cluster: "c", server: "m2", id: "N1" });
  });
});
