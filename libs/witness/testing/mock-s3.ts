import { createHash } from "node:crypto";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

/** How a server differs from Amazon's S3. */
export interface S3Quirks {
  /**
   * Each key takes one write or deletion in this time, even one whose condition fails. Cloudflare R2 has 1000.
   */
  readonly writeIntervalMs?: number;
  /** Throttles with Amazon's 503 "SlowDown" instead of 429. */
  readonly saysSlowDown?: boolean;
  /** What it does with an `If-Match` in quotes. Ceph RGW refuses it. */
  readonly quoted?: "refused" | "ignored";
  readonly unquoted?: "ignored";
}

export interface MockS3 extends AsyncDisposable {
  /** The address of a witness in its one bucket. */
  readonly address: string;
  readonly keys: ReadonlyMap<string, string>;
  /** The method and the status of each request, such as "PUT 412". */
  readonly requestLog: string[];
}

interface MockResponse {
  readonly status: number;
  readonly body?: string;
  readonly etag?: string;
}

/** Serves the requests of a witness from memory, on the loopback address. It checks no signatures. */
export async function startMockS3(quirks: S3Quirks = {}): Promise<MockS3> {
  const keys = new Map<string, string>();
  const writtenAt = new Map<string, number>();
  const requestLog: string[] = [];

  function serve({ method, url = "", headers }: IncomingMessage, body: string): MockResponse {
    const { pathname, searchParams } = new URL(url, "http://127.0.0.1");
    const key = pathname.slice("/bucket/".length);
    if (method === "HEAD") return { status: 200 };
    if (key === "")
      return listResponse(
        [...keys.keys()].filter((storedKey) => storedKey.startsWith(searchParams.get("prefix")!)),
      );
    const old = keys.get(key);
    if (method === "GET")
      return old === undefined
        ? failure(404, "NoSuchKey")
        : { status: 200, body: old, etag: `"${md5(old)}"` };
    if (performance.now() - (writtenAt.get(key) ?? -Infinity) < (quirks.writeIntervalMs ?? 0))
      return quirks.saysSlowDown ? failure(503, "SlowDown") : failure(429, "TooManyRequests");
    writtenAt.set(key, performance.now());
    if (method === "DELETE") {
      keys.delete(key);
      return { status: 204 };
    }
    if ((headers["if-none-match"] === "*" && old !== undefined) || !matches(headers["if-match"], old))
      return failure(412, "PreconditionFailed");
    keys.set(key, body);
    return { status: 200 };
  }

  function matches(condition: string | undefined, content: string | undefined): boolean {
    if (condition === undefined) return true;
    const quirk = condition.startsWith('"') ? quirks.quoted : quirks.unquoted;
    if (quirk !== undefined) return quirk === "ignored";
    return content !== undefined && condition.replaceAll('"', "") === md5(content);
  }

  const server = createServer((request, response) => {
    text(request).then(
      (requestBody) => {
        const { status, body, etag } = serve(request, requestBody);
        requestLog.push(`${request.method} ${status}`);
        response.writeHead(status, etag === undefined ? {} : { etag }).end(body);
      },
      () => response.destroy(),
    );
  });
  await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
  return {
    address: `s3://bucket/prefix?endpoint=http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    keys,
    requestLog,
    [Symbol.asyncDispose]: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

function listResponse(keys: readonly string[]): MockResponse {
  const contents = keys.map((key) => `<Contents><Key>${key}</Key></Contents>`).join("");
  return { status: 200, body: `<ListBucketResult>${contents}</ListBucketResult>` };
}

function failure(status: number, code: string): MockResponse {
  return { status, body: `<Error><Code>${code}</Code><Message>${code}</Message></Error>` };
}

function md5(content: string): string {
  return createHash("md5").update(content).digest("hex");
}
