import { randomBytes } from "node:crypto";
import { connect } from "node:net";
import { decodeUtf8, utf8 } from "@quorate/base";
import type { ChannelSecret, PeerChannel } from "../direct/peer-channels";
import { TcpChannels } from "./tcp-channels";

const LOOPBACK = "127.0.0.1";

function unexpected(): never {
  throw new Error("this must not be called");
}

function secret(id: string): ChannelSecret {
  return { id, key: randomBytes(32) };
}

describe.each([
  ["plain", false],
  ["encrypted", true],
])("TcpChannels, %s", (_, isEncrypted) => {
  const open: { close(): void }[] = [];
  afterEach(() => open.splice(0).forEach((each) => each.close()));

  async function listen(): Promise<TcpChannels> {
    const server = new TcpChannels({ listen: { port: 0 } }, { cannotListen: unexpected });
    server.reachableAt(LOOPBACK, isEncrypted);
    while (server.addresses.length === 0) await new Promise(setImmediate);
    return server;
  }

  function client(localAddress = LOOPBACK): TcpChannels {
    const channels = new TcpChannels({ listen: undefined }, { cannotListen: unexpected });
    channels.reachableAt(localAddress, false);
    return channels;
  }

  function dial(
    from: TcpChannels,
    addresses: readonly string[],
    by: ChannelSecret,
  ): Promise<PeerChannel | undefined> {
    return new Promise((resolve) =>
      from.dial(addresses, by, (channel) => {
        if (channel !== undefined) open.push(channel);
        resolve(channel);
      }),
    );
  }

  /** Both ends of a channel. */
  async function pair(): Promise<readonly [PeerChannel, PeerChannel]> {
    const server = await listen();
    const by = secret("a");
    const accepted = new Promise<PeerChannel>((resolve) => server.expect(by, resolve));
    const near = await dial(client(), server.addresses, by);
    return [near!, await accepted];
  }

  it("carries messages in both directions, in order", async () => {
    const [near, far] = await pair();
    const heard: string[] = [];
    far.attach(
      ({ payload, reply }) => far.send(reply!, payload, undefined, undefined),
      () => undefined,
    );
    const all = new Promise<void>((resolve) =>
      near.attach(
        ({ subject, payload }) => {
          heard.push(`${subject} ${decodeUtf8(payload)}`);
          if (heard.length === 100) resolve();
        },
        () => undefined,
      ),
    );
    const sent = Array.from({ length: 100 }, (_, at) => `${at}`.padEnd((at % 10) * 10_000, "x"));
    sent.forEach((text, at) => near.send("s", utf8(text), `r${at}`, undefined));
    await all;
    expect(heard).toEqual(sent.map((text, at) => `r${at} ${text}`));
  });

  it("tells the other side when one closes, after its last message", async () => {
    const [near, far] = await pair();
    const heard: string[] = [];
    const ended = new Promise<void>((resolve) => far.attach(({ subject }) => heard.push(subject), resolve));
    near.attach(unexpected, () => undefined);
    near.send("last", utf8("x".repeat(100_000)), undefined, undefined);
    near.close();
    await ended;
    expect(heard).toEqual(["last"]);
  });

  it("encrypts only where the traffic of the broker is encrypted", async () => {
    const server = await listen();
    expect(server.addresses[0]).toMatch(isEncrypted ? /^tls:/ : /^tcp:/);
  });

  it("accepts only who knows the key of an offer that is still valid", async () => {
    const server = await listen();
    const by = secret("a");
    const accepted: PeerChannel[] = [];
    const expected = server.expect(by, (channel) => accepted.push(channel));
    const from = client();
    expect(await dial(from, server.addresses, secret("a"))).toBeUndefined();
    expect(await dial(from, server.addresses, { ...by, id: "b" })).toBeUndefined();
    expected.cancel();
    expect(await dial(from, server.addresses, by)).toBeUndefined();
    expect(accepted).toEqual([]);
  });

  it("does not speak with other programs", async () => {
    const server = await listen();
    const socket = connect(Number(new URL(server.addresses[0]!).port), LOOPBACK);
    socket.on("error", () => undefined).write("GET / HTTP/1.1\r\n\r\n");
    await new Promise((resolve) => socket.once("close", resolve));
  });

  it("tries one address after the other, and none of this machine if the broker is on another one", async () => {
    const server = await listen();
    const by = secret("a");
    server.expect(by, () => undefined);
    expect(await dial(client("192.0.2.1"), server.addresses, by)).toBeUndefined();
    expect(await dial(client(), ["nonsense", ...server.addresses], by)).toBeDefined();
  });
});
