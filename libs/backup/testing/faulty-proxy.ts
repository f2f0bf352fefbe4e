import { createHash } from "node:crypto";
import { createServer, request, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

/**
 * A fault to inject into a request. `lost` forwards the request and then breaks the connection. `cut` breaks
 * it in the middle of the response.
 */
export type ProxyFault = "hang" | "reset" | "busy" | "failing" | "lost" | "cut";
export const PROXY_FAULTS: readonly ProxyFault[] = ["hang", "reset", "busy", "failing", "lost", "cut"];

export interface FaultyProxy extends AsyncDisposable {
  readonly url: string;
  /** The number of injected faults of each kind. */
  readonly faultCounts: ReadonlyMap<ProxyFault, number>;
  /** From now on no request is answered. */
  hang(): void;
}

/**
 * Starts a fault-injecting proxy in front of an S3 server. Every second request gets a fault, each kind in
 * turn, but only one request hangs. Like a bucket with Object Lock, it refuses uploads without a checksum.
 *
 * @param server The address of the server: `http://127.0.0.1:9000`.
 * @param faults The kinds of fault to inject.
 */
export async function startFaultyProxy(
  server: string,
  faults: readonly ProxyFault[] = PROXY_FAULTS,
): Promise<FaultyProxy> {
  const faultCounts = new Map<ProxyFault, number>();
  let requests = 0;
  let isDead = false;
  const proxy = createServer((received, response) => {
    requests += 1;
    let fault = requests % 2 === 0 ? faults[(requests / 2) % faults.length] : undefined;
    // Each one costs the client its time limit.
    if (fault === "hang" && faultCounts.has("hang")) fault = "reset";
    if (isDead) fault = "hang";
    if (fault !== undefined) faultCounts.set(fault, (faultCounts.get(fault) ?? 0) + 1);
    void handleRequest(server, received, response, fault).catch(() => response.destroy());
  });
  await new Promise<void>((resolve) => void proxy.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    faultCounts,
    hang: () => void (isDead = true),
    [Symbol.asyncDispose]: () =>
      new Promise((resolve) => {
        proxy.close(() => resolve());
        proxy.closeAllConnections();
      }),
  };
}

async function handleRequest(
  server: string,
  received: IncomingMessage,
  response: ServerResponse,
  fault: ProxyFault | undefined,
): Promise<void> {
  if (fault === "reset") return void received.destroy();
  const body = await contentOf(received);
  if (fault === "hang") return;
  if (fault === "busy") return void response.writeHead(503).end(errorText("SlowDown", "Reduce your rate"));
  if (fault === "failing") return void response.writeHead(500).end(errorText("InternalError", "Try again"));
  const md5 = createHash("md5").update(body).digest("base64");
  if (received.method === "PUT" && received.headers["content-md5"] !== md5)
    return void response
      .writeHead(400)
      .end(errorText("InvalidRequest", "Content-MD5 HTTP header is required"));
  const { status, headers, content } = await forward(server, received, body);
  if (fault === "lost") return void response.destroy();
  response.writeHead(status, headers);
  if (fault !== "cut" || content.length < 2) return void response.end(content);
  response.write(content.subarray(0, content.length / 2), () => response.destroy());
}

interface UpstreamResponse {
  readonly status: number;
  readonly headers: IncomingMessage["headers"];
  readonly content: Buffer;
}

function forward(
  server: string,
  { method, url, headers }: IncomingMessage,
  body: Buffer,
): Promise<UpstreamResponse> {
  return new Promise((resolve, reject) => {
    const options = { method, headers: { ...headers, connection: "close" } };
    const sent = request(new URL(url ?? "/", server), options, (response) => {
      const { statusCode: status = 500 } = response;
      contentOf(response).then((content) => resolve({ status, headers: response.headers, content }), reject);
    });
    sent.on("error", reject).end(body);
  });
}

async function contentOf(message: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of message) chunks.push(chunk as Buffer);
  return Buffer.concat(chunks);
}

function errorText(code: string, message: string): string {
  return `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
}
