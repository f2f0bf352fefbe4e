import { createHash } from "node:crypto";
import { createServer, request, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

/** What happens to a request. `lost` does what it asks, and then breaks the connection; `cut` breaks it in the middle of the response. */
export type Trouble = "hang" | "reset" | "busy" | "failing" | "lost" | "cut";
export const TROUBLES: readonly Trouble[] = ["hang", "reset", "busy", "failing", "lost", "cut"];

export interface TroubledProxy extends AsyncDisposable {
  readonly url: string;
  /** The number of requests that were in trouble, for each kind. */
  readonly seen: ReadonlyMap<Trouble, number>;
  /** From now on no request is answered. */
  hang(): void;
}

/**
 * Stands before an S3 server. Every second request is in trouble, with each kind in turn, but only one hangs. Like a bucket with Object Lock, it refuses
 * uploads without a checksum.
 *
 * @param server The address of the server: `http://127.0.0.1:9000`.
 * @param troubles The kinds of trouble.
 */
export async function startTroubledProxy(
  server: string,
  troubles: readonly Trouble[] = TROUBLES,
): Promise<TroubledProxy> {
  const seen = new Map<Trouble, number>();
  let requests = 0;
  let isDead = false;
  const proxy = createServer((received, answer) => {
    requests += 1;
    let trouble = requests % 2 === 0 ? troubles[(requests / 2) % troubles.length] : undefined;
    if (trouble === "hang" && seen.has("hang")) trouble = "reset"; // each one costs the client its time limit
    if (isDead) trouble = "hang";
    if (trouble !== undefined) seen.set(trouble, (seen.get(trouble) ?? 0) + 1);
    void pass(server, received, answer, trouble).catch(() => answer.destroy());
  });
  await new Promise<void>((resolve) => void proxy.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    seen,
    hang: () => void (isDead = true),
    [Symbol.asyncDispose]: () =>
      new Promise((resolve) => {
        proxy.close(() => resolve());
        proxy.closeAllConnections();
      }),
  };
}

async function pass(
  server: string,
  received: IncomingMessage,
  answer: ServerResponse,
  trouble: Trouble | undefined,
): Promise<void> {
  if (trouble === "reset") return void received.destroy();
  const body = await contentOf(received);
  if (trouble === "hang") return;
  if (trouble === "busy") return void answer.writeHead(503).end(errorText("SlowDown", "Reduce your rate"));
  if (trouble === "failing") return void answer.writeHead(500).end(errorText("InternalError", "Try again"));
  const md5 = createHash("md5").update(body).digest("base64");
  if (received.method === "PUT" && received.headers["content-md5"] !== md5)
    return void answer.writeHead(400).end(errorText("InvalidRequest", "Content-MD5 HTTP header is required"));
  const { status, headers, content } = await forward(server, received, body);
  if (trouble === "lost") return void answer.destroy();
  answer.writeHead(status, headers);
  if (trouble !== "cut" || content.length < 2) return void answer.end(content);
  answer.write(content.subarray(0, content.length / 2), () => answer.destroy());
}

interface Answer {
  readonly status: number;
  readonly headers: IncomingMessage["headers"];
  readonly content: Buffer;
}

function forward(server: string, { method, url, headers }: IncomingMessage, body: Buffer): Promise<Answer> {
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
  const pieces: Buffer[] = [];
  for await (const piece of message) pieces.push(piece as Buffer);
  return Buffer.concat(pieces);
}

function errorText(code: string, message: string): string {
  return `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
}
