import { readFileSync } from "node:fs";
import type { AddressInfo, Server } from "node:net";
import { createServer } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { testCertificate, testKey } from "@quorate/testing";
import type { PeerOptions } from "@quorate/broker";
import { checkPeers } from "./peers";

const ABSENT = "http://127.0.0.1:1";
const OPTIONS: PeerOptions = {
  listenPeerUrls: [ABSENT],
  peerCertFile: testCertificate("server"),
  peerKeyFile: testKey("server"),
  peerTrustedCaFile: testCertificate("authority"),
};

describe("checkPeers", () => {
  const servers: Server[] = [];
  afterAll(() => servers.forEach((server) => server.close()));

  async function addressOf(server: Server): Promise<string> {
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /** Starts a fake member that has a certificate, and wants one of the test's CA. */
  function member(name: "replacement" | "intruder"): Promise<string> {
    const [cert, key, ca] = [testCertificate(name), testKey(name), testCertificate("authority")].map((path) =>
      readFileSync(path),
    );
    const server = createTlsServer(
      { cert, key, ca, requestCert: true, rejectUnauthorized: true },
      (socket) => {
        socket.on("error", () => undefined).write("INFO {}\r\n");
      },
    );
    return addressOf(server).then((address) => `https://${address}`);
  }

  it("expects no other member in a new cluster, and all others once one runs", async () => {
    const running = await addressOf(createServer((socket) => socket.write("INFO {}\r\n")));
    const found = (urls: readonly string[]): ReturnType<typeof checkPeers> =>
      checkPeers({ urls, options: { listenPeerUrls: [ABSENT] } });
    expect(await found([ABSENT, ABSENT])).toMatchObject([{ state: "ok" }]);
    expect(await found([`http://${running}`, ABSENT])).toMatchObject([{ state: "ok" }, { state: "warning" }]);
    expect(await found([])).toEqual([]);
  });

  it("proves that both members accept each other's certificates", async () => {
    const [good, bad] = [await member("replacement"), await member("intruder")];
    const found = await checkPeers({ urls: [good, bad], options: OPTIONS });
    expect(found).toMatchObject([
      { state: "ok" },
      { state: "warning", text: expect.stringContaining("can't be used") as string },
    ]);
    const stranger = {
      ...OPTIONS,
      peerCertFile: testCertificate("intruder"),
      peerKeyFile: testKey("intruder"),
    };
    expect(await checkPeers({ urls: [good], options: stranger })).toMatchObject([{ state: "warning" }]);
  });
});
