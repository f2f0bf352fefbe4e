import { once } from "node:events";
import { readFileSync } from "node:fs";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { connect, type ClientHttp2Session } from "node:http2";
import { request as httpsRequest } from "node:https";
import type { Readable, Writable } from "node:stream";
import { text } from "node:stream/consumers";
import { testCertificate } from "@quorate/testing";

export type HttpVersion = "HTTP/1.1" | "HTTP/2";

/** A request whose body is written chunk by chunk. */
export interface RunningRequest {
  readonly body: Writable;
  /** Waits for the headers of the response. */
  response(): Promise<{
    readonly status: number;
    readonly headers: Readonly<Record<string, unknown>>;
    body: Readable;
  }>;
  /** Aborts the request. */
  cancel(): void;
}

const ca = readFileSync(testCertificate("authority"));

/** A client of Node for one version of HTTP, with its own connection. */
export class VersionedClient implements Disposable {
  readonly #session: ClientHttp2Session | undefined;

  constructor(
    version: HttpVersion,
    private readonly url: string,
  ) {
    this.#session = version === "HTTP/2" ? connect(url, { ca }) : undefined;
  }

  start(method: string, path: string, headers: Readonly<Record<string, string>> = {}): RunningRequest {
    if (this.#session === undefined) return this.#startHttp1(method, path, headers);
    const stream = this.#session.request(
      { ":method": method, ":path": path, ...headers },
      { endStream: false },
    );
    stream.on("error", () => undefined);
    return {
      body: stream,
      response: async () => {
        const [responseHeaders] = (await once(stream, "response")) as [Record<string, unknown>];
        return { status: Number(responseHeaders[":status"]), headers: responseHeaders, body: stream };
      },
      cancel: () => stream.close(),
    };
  }

  /** Sends a whole request, and reads the whole response. */
  async send(
    method: string,
    path: string,
    body: Uint8Array | string = "",
    headers?: Readonly<Record<string, string>>,
  ): Promise<{ status: number; text: string; headers: Readonly<Record<string, unknown>> }> {
    const request = this.start(method, path, headers);
    request.body.end(body);
    const { status, headers: responseHeaders, body: responseBody } = await request.response();
    return { status, text: await text(responseBody), headers: responseHeaders };
  }

  [Symbol.dispose](): void {
    this.#session?.destroy();
  }

  #startHttp1(method: string, path: string, headers: Readonly<Record<string, string>>): RunningRequest {
    const send = this.url.startsWith("https:") ? httpsRequest : httpRequest;
    const request = send(this.url + path, { method, headers, ca, agent: false });
    request.on("error", () => undefined);
    return {
      body: request,
      response: async () => {
        const [response] = (await once(request, "response")) as [IncomingMessage];
        return {
          status: response.statusCode!,
          headers: response.headers,
          body: response.on("error", () => undefined),
        };
      },
      cancel: () => void request.destroy(),
    };
  }
}
