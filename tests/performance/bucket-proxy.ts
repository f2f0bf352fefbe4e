import { once } from "node:events";
import { createServer, request, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { pause } from "@quorate/base";

/** A request of a backup agent. Its times are those of `performance.now()`. */
export interface BucketRequest {
  /** The HTTP method, or LIST. */
  readonly method: string;
  /** The backup that the object belongs to, and the object's name in it. */
  readonly object: { readonly id: string; readonly revision: number; readonly part: string } | undefined;
  readonly arrivedAt: number;
  succeededAt?: number;
}

const OBJECT = /\/(?:\d{4}-)?(?<id>\w+z-(?<revision>\d+)-(?:full|incr)-\w+)\/(?<part>\w+)/;

/** Stands before an S3 server, records the requests, and may delay them. */
export class BucketProxy implements AsyncDisposable {
  readonly requests: BucketRequest[] = [];
  readonly #server = createServer((received, response) => void this.#pass(received, response));
  #hang: { readonly matches: (request: BucketRequest) => boolean; readonly began: () => void } | undefined;

  private constructor(
    private readonly endpoint: string,
    private readonly delayMs: number,
  ) {}

  /** @param delayMs Passes before the server gets a request, which is the worst case for the RPO. */
  static async start(endpoint: string, delayMs = 0): Promise<BucketProxy> {
    const proxy = new BucketProxy(endpoint, delayMs);
    await once(proxy.#server.listen(0, "127.0.0.1"), "listening");
    return proxy;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The next matching request is neither passed on nor answered. Resolves when it arrives. */
  hangOne(matches: (request: BucketRequest) => boolean): Promise<void> {
    return new Promise((began) => (this.#hang = { matches, began }));
  }

  /**
   * When the first manifest of an incremental backup was stored that has this revision; `undefined`: not yet.
   */
  storedAt(revision: number): number | undefined {
    return this.requests.find(
      ({ method, object, succeededAt }) =>
        method === "PUT" &&
        succeededAt !== undefined &&
        object?.part === "manifest" &&
        object.revision >= revision &&
        object.id.includes("-incr-"),
    )?.succeededAt;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const closed = once(this.#server.close(), "close");
    this.#server.closeAllConnections();
    await closed;
  }

  async #pass(received: IncomingMessage, reply: ServerResponse): Promise<void> {
    const { method = "", url = "", headers } = received;
    const { id, revision, part = "" } = OBJECT.exec(url)?.groups ?? {};
    const record: BucketRequest = {
      method: url.includes("list-type") ? "LIST" : method,
      object: id === undefined ? undefined : { id, revision: Number(revision), part },
      arrivedAt: performance.now(),
    };
    this.requests.push(record);
    if (this.#hang?.matches(record) === true) {
      this.#hang.began();
      this.#hang = undefined;
      return;
    }
    if (this.delayMs > 0) await pause(this.delayMs);
    const passed = request(`${this.endpoint}${url}`, { method, headers }, (response) => {
      if (response.statusCode! < 300) record.succeededAt = performance.now();
      response.pipe(reply.writeHead(response.statusCode!, response.headers));
    });
    reply.on("close", () => reply.writableFinished || passed.destroy());
    received.pipe(passed.on("error", () => reply.destroy()));
  }
}

export function countByMethod(requests: readonly BucketRequest[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { method } of requests) counts.set(method, (counts.get(method) ?? 0) + 1);
  return counts;
}
