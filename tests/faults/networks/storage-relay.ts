import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { setTimeout as pause } from "node:timers/promises";

import { temporaryDirectory } from "../../harness/temporary-directory";
import type { Host } from "./test-network";

/** Lets a host of a test network stand for an S3 server that runs on this machine's loopback address. */
export interface StorageRelay extends AsyncDisposable {
  /** Each response is held back so long. */
  delayMs: number;
  /** The requests so far. */
  requests: number;
}

/**
 * The host listens at port 9000. A Unix socket leads out of its network, because a route would change that of
 * the machine.
 */
export async function relayStorage(host: Host, endpoint: string): Promise<StorageRelay> {
  const directory = await temporaryDirectory("relay");
  const path = join(directory.path, "socket");
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const storage = connect({ host: "127.0.0.1", port: Number(new URL(endpoint).port), noDelay: true });
    for (const socket of [client, storage])
      sockets.add(socket.on("error", () => undefined).once("close", () => sockets.delete(socket)));
    client.on(
      "data",
      (data) => (relay.requests += data.toString("latin1").split(" HTTP/1.1\r\n").length - 1),
    );
    client.once("close", () => storage.destroy()).pipe(storage);
    // The server may close the connection while its last response is still held back.
    const delayed = async function* (responses: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
      for await (const data of responses) yield await pause(relay.delayMs, data);
    };
    pipeline(storage, delayed, client, () => undefined);
  });
  await once(server.listen(path), "listening");
  host.spawn(
    ["socat", "TCP-LISTEN:9000,fork,reuseaddr,nodelay,backlog=128", `UNIX-CONNECT:${path}`],
    "ignore",
  );
  const relay: StorageRelay = {
    delayMs: 0,
    requests: 0,
    [Symbol.asyncDispose]: async () => {
      server.close();
      for (const socket of sockets) socket.destroy();
      await directory[Symbol.asyncDispose]();
    },
  };
  return relay;
}
