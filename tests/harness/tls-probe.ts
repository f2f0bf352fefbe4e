import { once } from "node:events";
import { connect as connectPlain, type Socket } from "node:net";
import { connect, type ConnectionOptions, type TLSSocket } from "node:tls";

/** The protocol of a listener: HTTP, NATS for clients, or NATS between brokers. */
export type Protocol = "http" | "nats" | "nats-route";

const HELLO: Readonly<Record<Protocol, string>> = {
  http: "GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
  nats: 'CONNECT {"verbose":false}\r\nPING\r\n',
  "nats-route": "", // the broker speaks first
};
/** The first three bytes of a TLS handshake. */
const HALF_HELLO = Buffer.from([0x16, 0x03, 0x01]);
/**
 * A listener refuses by closing. The wait is long, so that a slow response on a busy machine is not taken for
 * a refusal.
 */
const RESPONSE_TIMEOUT_MS = 10_000;

/**
 * Connects as a client with this certificate. A server of TLS 1.3 refuses a client only after the client's
 * handshake, so only a response counts.
 *
 * @returns The server's certificate in PEM, or `undefined` if this client gets no response.
 */
export async function certificateShownTo(
  client: ConnectionOptions,
  { port, protocol }: { readonly port: number; readonly protocol: Protocol },
): Promise<string | undefined> {
  const plain = await connectTcp(port, protocol);
  return new Promise((resolve) => {
    const socket: TLSSocket = connect({ rejectUnauthorized: false, ...client, socket: plain }, () =>
      socket.write(HELLO[protocol]),
    );
    plain.on("error", () => undefined);
    socket.setTimeout(RESPONSE_TIMEOUT_MS, () => socket.destroy());
    socket.on("error", () => undefined).once("close", () => resolve(undefined));
    socket.once("data", (response: Buffer) => {
      const isRefused = response.toString("latin1").startsWith("-ERR");
      resolve(isRefused ? undefined : socket.getPeerX509Certificate()?.toString());
      socket.destroy();
    });
  });
}

/** Returns a connection that has got a response, and that the listener keeps open. */
export async function openConnection(
  { cert, key }: ConnectionOptions,
  { port, protocol }: { readonly port: number; readonly protocol: Protocol },
): Promise<TLSSocket> {
  const socket = connect({ socket: await connectTcp(port, protocol), cert, key, rejectUnauthorized: false });
  // The second request is incomplete, so the listener doesn't count the connection as idle.
  const requests = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\nGET /livez HTTP/1.1\r\n";
  socket.write(protocol === "http" ? requests : HELLO[protocol]);
  await once(socket, "data");
  return socket
    .on("error", () => undefined)
    .on("data", (chunk: Buffer) => {
      if (chunk.includes("PING\r\n")) socket.write("PONG\r\n");
    });
}

/**
 * Begins a TLS handshake and never continues it.
 *
 * @returns After how many milliseconds the server has closed the connection.
 */
export async function measureHandshakeTimeout(
  port: number,
  protocol: Protocol,
  withinMs: number,
): Promise<number> {
  const socket = await connectTcp(port, protocol);
  const startedAt = performance.now();
  socket.write(HALF_HELLO);
  socket.setTimeout(withinMs, () => socket.destroy());
  socket.on("error", () => undefined).resume();
  await new Promise((resolve) => void socket.once("close", resolve));
  return performance.now() - startedAt;
}

/**
 * Opens a TCP connection that is ready for a TLS handshake. In NATS, the broker first sends its INFO to a
 * client.
 */
function connectTcp(port: number, protocol: Protocol): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connectPlain({ host: "127.0.0.1", port }).once("error", reject);
    const ready = (): void => {
      socket.off("error", reject).pause();
      resolve(socket);
    };
    if (protocol === "nats") socket.once("data", ready);
    else socket.once("connect", ready);
  });
}
