import { Duplex } from "node:stream";
import { ChunkPool, VirtualTime } from "@quorate/base";
import { Http2Connection } from "./http2/connection";
import { HTTP2_PREFACE, http2Frame, requestHeaders } from "../testing/http2-frames";
import { DEFAULT_KEEPALIVE, keepAlive, type KeepaliveOptions } from "./keepalive";

const PING = 6;
const SECOND = 1000;
const HOUR = 3600 * SECOND;

/** The client's end of a connection, in simulated time. */
class Client {
  readonly time = new VirtualTime();
  readonly #connection: Http2Connection;
  readonly #socket = new Duplex({ read: () => undefined, write: (_chunk, _encoding, done) => done() });

  constructor(options: Partial<KeepaliveOptions> = {}, isEncrypted = false) {
    const limits = {
      streamWindowBytes: 65_535,
      connectionWindowBytes: 65_535,
      resets: { burst: 99, perSecond: 9 },
      streamsMax: 100,
      headersMs: 60_000,
    };
    const dependencies = { socket: this.#socket, clock: this.time, chunks: new ChunkPool() };
    this.#connection = new Http2Connection(limits, dependencies);
    this.#connection.on("stream", () => undefined);
    keepAlive(this.#connection, { ...DEFAULT_KEEPALIVE, ...options }, this.time, isEncrypted);
    for (const frame of HTTP2_PREFACE) this.send(frame);
  }

  get isConnected(): boolean {
    return !this.#connection.destroyed;
  }

  send(bytes: Uint8Array): void {
    this.#socket.emit("data", Buffer.from(bytes));
  }

  call(): void {
    this.send(requestHeaders(1, "/etcdserverpb.Watch/Watch", "application/grpc"));
  }

  /** @returns The number of pings until the server disconnects, up to 20. */
  pingEvery(intervalMs: number): number {
    for (let sent = 0; sent < 20; sent += 1) {
      if (!this.isConnected) return sent;
      this.send(http2Frame(PING, 0, 0, new Uint8Array(8)));
      this.time.advance(intervalMs);
    }
    return 20;
  }
}

// The numbers are those of a real etcd.
describe("keepAlive", () => {
  it.each<[string, Partial<KeepaliveOptions>, number, number]>([
    ["a ping each 5 s", {}, 5 * SECOND, 20],
    ["more than one ping in 5 s", {}, 4 * SECOND, 4],
    ["pings at the minimum time that is set", { minTimeMs: 200 }, 200, 20],
    ["more pings than the minimum time allows", { minTimeMs: 10 * SECOND }, 5 * SECOND, 4],
    ["a minimum time of 0, for which grpc-go takes 5 minutes", { minTimeMs: 0 }, 299 * SECOND, 4],
  ])("a client with a running call sends %s", (_what, options, intervalMs, pings) => {
    const client = new Client(options);
    client.call();
    expect(client.pingEvery(intervalMs)).toBe(pings);
  });

  it("a client without a running call may only ping every two hours", () => {
    expect(new Client().pingEvery(10 * SECOND)).toBe(4);
    expect(new Client().pingEvery(2 * HOUR)).toBe(20);
  });

  it("a client with TLS may ping as often as it likes", () => {
    expect(new Client({}, true).pingEvery(1)).toBe(20);
  });

  it.each<[string, Partial<KeepaliveOptions>, number, number]>([
    ["two hours and 20 s", {}, 2 * HOUR, 20 * SECOND],
    ["the times that are set", { intervalMs: 30 * SECOND, timeoutMs: 5 * SECOND }, 30 * SECOND, 5 * SECOND],
    ["the defaults if one of them is 0", { intervalMs: 0, timeoutMs: SECOND }, 2 * HOUR, 20 * SECOND],
  ])("a silent client is disconnected after %s", (_what, options, intervalMs, timeoutMs) => {
    const client = new Client(options);
    client.time.advance(intervalMs - SECOND);
    client.call(); // any sign of life counts
    client.time.advance(intervalMs + timeoutMs - 1);
    expect(client.isConnected).toBe(true);
    client.time.advance(1);
    expect(client.isConnected).toBe(false);
  });

  it("a client that answers the server's pings stays connected", () => {
    const client = new Client({ intervalMs: 10 * SECOND, timeoutMs: 5 * SECOND });
    for (let round = 0; round < 10; round += 1) {
      client.time.advance(14 * SECOND);
      client.send(http2Frame(PING, 1, 0, new Uint8Array(8)));
    }
    expect(client.isConnected).toBe(true);
  });
});
