import { systemClock, systemScheduler } from "@quorate/base";
import { ShutdownState } from "@quorate/http-server";
import { IncompleteRequests, type LargeRequests } from "@quorate/memory";
import { MetricRegistry } from "@quorate/telemetry";
import { testMethods } from "./test-methods";
import type { StreamMethod } from "../src/call/stream-method";
import type { ClientPort, ClientPortOptions } from "../src/front/client-port/client-port";
import { ClientPortServer } from "../src/front/client-port/client-ports";
import { httpApi, type HttpApi } from "../src/front/http/http-api";
import { CallMeters } from "../src/middleware/metrics/call-meters";
import { RawConnection } from "./http-client";
import { testGateway, type TestGateway } from "./test-gateway";
import { testPort } from "./test-port";

const BYTES_MAX = 4 * 1024 * 1024;
/** The memory limit for all partly received requests together. */
export const INCOMPLETE_BYTES_MAX = 6 * 1024 * 1024;

/** How long the server waits for its clients, in milliseconds. */
export interface TimeLimits {
  readonly bodyMs: number;
  readonly headersMs: number;
  readonly largeRequests?: LargeRequests;
}

/** Long enough that a busy machine does not look like a slow client. */
export const LONG_LIMITS: TimeLimits = { bodyMs: 60_000, headersMs: 60_000 };
/** Short enough for specs that wait until the limits pass. */
export const SHORT_LIMITS: TimeLimits = { bodyMs: 200, headersMs: 100 };

/**
 * A client port with both servers and real sockets. The nodes behind the gateway are scripted, and the first
 * one leads.
 */
export class TestHttpApi implements AsyncDisposable {
  readonly parts: TestGateway = testGateway({ clock: systemClock, scheduler: systemScheduler });
  /** The fault that the health check of the member in this process reports. */
  memberFault: string | undefined;
  /** The methods of failed calls. */
  readonly failures: string[] = [];
  /** The limits that clients have reached. */
  readonly limitsReached: string[] = [];
  readonly stopNotice = new ShutdownState();
  readonly #http: HttpApi;
  readonly #server: ClientPortServer;
  readonly #connections: RawConnection[] = [];
  readonly #incomplete: IncompleteRequests;
  #port: ClientPort | undefined;

  private constructor(
    streams: Readonly<Record<string, StreamMethod>>,
    { bodyMs, headersMs, largeRequests }: TimeLimits,
  ) {
    const { gateway } = this.parts;
    const registry = new MetricRegistry();
    const meters = new CallMeters({ registry, clock: systemClock });
    const failed = (method: string): void => void this.failures.push(method);
    const limitReached = (limit: string): void => void this.limitsReached.push(limit);
    const incomplete = new IncompleteRequests(
      { bytesMax: INCOMPLETE_BYTES_MAX, timeoutMs: bodyMs },
      systemClock,
      limitReached,
    );
    this.#incomplete = incomplete;
    const all = testMethods(gateway);
    const methods = { ...all, streams: { ...all.streams, ...streams } };
    this.#http = httpApi(
      {
        messageBytesMax: BYTES_MAX / 2,
      },
      {
        gateway,
        registry,
        meters,
        failed,
        methods,
        transport: this.parts.transport,
        stopNotice: this.stopNotice,
        incompleteRequests: incomplete,
        ...(largeRequests && { largeRequests }),
        memberChecks: [{ name: "caught_up", run: (done) => done(this.memberFault) }],
      },
    );
    this.#server = new ClientPortServer(
      { messageBytesMax: BYTES_MAX / 2, headersMs },
      {
        methods,
        clock: systemClock,
        meters,
        failed,
        limitReached,
        incompleteRequests: incomplete,
        http: this.#http.fullHandler,
      },
    );
  }

  static async start(
    streams: Readonly<Record<string, StreamMethod>> = {},
    limits = LONG_LIMITS,
    port: Partial<ClientPortOptions> = {},
  ): Promise<TestHttpApi> {
    const api = new TestHttpApi(streams, limits);
    api.#port = await testPort(api.#server, port);
    await api.leads(5);
    return api;
  }

  get port(): number {
    return this.#port?.port ?? 0;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  /** Makes the first node the leader, and waits until the gateway knows. */
  leads(term: number): Promise<void> {
    return this.#awaitLeaderChange(() => this.parts.nodes[0].leads(term));
  }

  /** Leaves the cluster without a leader, and waits until the gateway knows. */
  losesLeader(term: number): Promise<void> {
    return this.#awaitLeaderChange(() => this.parts.nodes[0].follows(undefined, term));
  }

  /** Resolves when so many bytes of one body have arrived. */
  hasRead(bytes: number): Promise<void> {
    const hold = this.#incomplete.track.bind(this.#incomplete);
    return new Promise((resolve) => {
      this.#incomplete.track = (request, heldBytes): void => {
        hold(request, heldBytes);
        if (heldBytes >= bytes) resolve();
      };
    });
  }

  /** Opens a connection for hand-written requests. */
  connection(): RawConnection {
    const connection = new RawConnection(this.port);
    this.#connections.push(connection);
    return connection;
  }

  async post(
    path: string,
    body: string,
    headers: Record<string, string> = {},
  ): Promise<{ status: number; json: unknown; headers: Headers }> {
    const response = await fetch(this.url + path, { method: "POST", body, headers });
    return { status: response.status, json: await response.json(), headers: response.headers };
  }

  async get(path: string): Promise<{ status: number; text: string; headers: Headers }> {
    const response = await fetch(this.url + path);
    return { status: response.status, text: await response.text(), headers: response.headers };
  }

  /** Stops the servers as a gateway does. */
  async stop(graceMs: number): Promise<void> {
    const stopped = this.#server.stop(graceMs);
    this.#http.stop();
    await stopped;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { socket } of this.#connections) socket.destroy();
    this.#port?.stop();
    this.parts.gateway.close();
    await this.stop(0);
    await this.parts.transport[Symbol.asyncDispose]();
    for (const node of this.parts.nodes) await node.disconnect();
  }

  async #awaitLeaderChange(change: () => void): Promise<void> {
    const { tracker } = this.parts.gateway;
    await new Promise<void>((resolve) => {
      const listener = tracker.onChange(() => {
        listener.unsubscribe();
        resolve();
      });
      change();
    });
  }
}
