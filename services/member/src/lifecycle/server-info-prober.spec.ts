import dns from "node:dns/promises";
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { VirtualTime } from "@quorate/base";
import { ServerInfoProber } from "./server-info-prober";

/** A member that watches the broker of one peer, which counts its connections. */
class WatchedPeer implements Disposable {
  connections = 0;
  brokerCluster = "c";
  readonly clock = new VirtualTime();
  readonly #serverInfos = new ServerInfoProber({ listenPeerUrls: [] }, () => undefined, this.clock);
  readonly #server = createServer((socket) => {
    this.connections += 1;
    socket.on("error", () => undefined);
    socket.end(
      `INFO ${JSON.stringify({ cluster: this.brokerCluster, server_name: "m2", server_id: "2" })}\r\n`,
    );
  }).listen(0, "127.0.0.1");

  /** @returns The cluster name that the member takes the peer's broker to have. */
  async look({ isConnected = true } = {}): Promise<string | undefined> {
    if (!this.#server.listening) await once(this.#server, "listening");
    const url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
    const [heard] = await this.#serverInfos.probeUnlessConnected([url], isConnected ? [url] : [], "c");
    this.clock.advance(10_000);
    return heard !== undefined && "brokerCluster" in heard ? heard.brokerCluster : undefined;
  }

  [Symbol.dispose](): void {
    this.#server.close();
  }
}

describe("a member that watches its peers", () => {
  afterEach(() => jest.restoreAllMocks());

  it("opens one connection in five minutes to a connected member", async () => {
    using peer = new WatchedPeer();
    for (let looks = 0; looks < 60; looks += 1) expect(await peer.look()).toBe("c");
    expect(peer.connections).toBe(2);
  });

  it("finds another cluster at once where a member has stopped answering", async () => {
    using peer = new WatchedPeer();
    await peer.look();
    peer.brokerCluster = "c~9";
    expect(await peer.look({ isConnected: false })).toBe("c~9");
  });

  it("finds another cluster at once that has taken over the host name of a connected member", async () => {
    using peer = new WatchedPeer();
    await peer.look();
    peer.brokerCluster = "c~9";
    jest.spyOn(dns, "lookup").mockResolvedValue([{ address: "127.0.0.2", family: 4 }] as never);
    expect(await peer.look()).toBe("c~9");
  });

  it("reuses no greeting while DNS fails", async () => {
    using peer = new WatchedPeer();
    jest.spyOn(dns, "lookup").mockRejectedValue(new Error("EAI_AGAIN"));
    await peer.look();
    await peer.look();
    expect(peer.connections).toBe(2);
  });

  it("reuses no greeting of another cluster", async () => {
    using peer = new WatchedPeer();
    peer.brokerCluster = "other";
    await peer.look();
    peer.brokerCluster = "c~9";
    expect(await peer.look()).toBe("c~9");
  });
});
