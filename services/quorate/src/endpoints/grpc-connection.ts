import { connect, type ClientHttp2Session, type IncomingHttpHeaders } from "node:http2";
import { connect as connectSocket, type Socket } from "node:net";
import { startTimer, messageOf } from "@quorate/base";
import type { EndpointAddress } from "./endpoint-address";
import type { EndpointSettings } from "./endpoint-settings";
import { framed, MessageReader } from "./message-reader";

/** How a call or a stream ended. */
export interface GrpcStatus {
  /** The number of the gRPC status code. 0: it succeeded. */
  readonly code: number;
  readonly message: string;
  /** False if the connection broke before the server had told a status. */
  readonly isFromServer: boolean;
}

export interface CallOptions {
  readonly timeoutMs: number;
  /** The token of a user who has logged in. */
  readonly token?: string | undefined;
}

export interface GrpcStream {
  send(message: Uint8Array): void;
  pause(): void;
  resume(): void;
  cancel(): void;
}

export interface StreamListener {
  readonly message: (message: Uint8Array) => void;
  /** Called once. Nothing follows. */
  readonly ended: (status: GrpcStatus) => void;
}

const UNKNOWN = 2;
const UNAVAILABLE = 14;
const WINDOW_BYTES = 1024 * 1024;
/** Node resets streams while more than this waits to be sent. Its default of 10 is less than an import sends at once. */
const SESSION_MEGABYTES = 256;

/** A gRPC connection to one client address. */
export class GrpcConnection implements Disposable {
  private constructor(
    readonly address: EndpointAddress,
    private readonly session: ClientHttp2Session,
  ) {}

  /**
   * Resolves when the server has greeted in HTTP/2. Rejects with the reason why it can't be reached.
   *
   * @param signal Ends the attempt. It has no effect on an open connection.
   */
  static async open(
    address: EndpointAddress,
    { tls, dialTimeoutMs }: Pick<EndpointSettings, "tls" | "dialTimeoutMs">,
    signal?: AbortSignal,
  ): Promise<GrpcConnection> {
    const { target, isTls } = address;
    const session = await new Promise<ClientHttp2Session>((resolve, reject) => {
      const greet = (): void => {
        const greeting = connect(`${isTls ? "https" : "http"}://localhost`, {
          settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
          maxSessionMemory: SESSION_MEGABYTES,
          createConnection: () => socket,
        });
        greeting.on("error", reject); // stays, because an error without a listener would end the process
        greeting.once("remoteSettings", () => {
          settled();
          resolve(greeting);
        });
      };
      // The session begins only when the server's certificate is accepted.
      const socket: Socket = isTls
        ? tls!.connect({ ...target, ALPNProtocols: ["h2"] }, greet)
        : connectSocket(target, greet);
      const timer = startTimer(dialTimeoutMs, () => socket.destroy(new Error("no answer in time")));
      const abort = (): void => void socket.destroy();
      signal?.addEventListener("abort", abort);
      const settled = (): void => {
        timer.cancel();
        signal?.removeEventListener("abort", abort);
      };
      socket.on("error", reject).once("close", () => {
        settled();
        reject(new Error("it closed the connection"));
      });
    });
    return new GrpcConnection(address, session);
  }

  get isOpen(): boolean {
    return !this.session.closed && !this.session.destroyed;
  }

  /** Sends one message and takes one as the answer. A stream of the API works this way, too. */
  call(
    path: string,
    request: Uint8Array,
    { timeoutMs, token }: CallOptions,
    done: (status: GrpcStatus, answer: Uint8Array | undefined) => void,
  ): void {
    let answer: Uint8Array | undefined;
    const stream = this.#open(
      path,
      { "grpc-timeout": `${Math.ceil(timeoutMs)}m`, ...tokenHeader(token) },
      {
        message: (message) => (answer = message),
        ended: (status) => done(status, answer),
      },
    );
    stream.end(framed(request));
  }

  openStream(path: string, token: string | undefined, listener: StreamListener): GrpcStream {
    const stream = this.#open(path, tokenHeader(token), listener);
    return {
      send: (message) => void stream.write(framed(message)),
      pause: () => void stream.pause(),
      resume: () => void stream.resume(),
      cancel: () => stream.close(),
    };
  }

  [Symbol.dispose](): void {
    this.session.destroy();
  }

  #open(
    path: string,
    headers: Readonly<Record<string, string>>,
    listener: StreamListener,
  ): ReturnType<ClientHttp2Session["request"]> {
    const reader = new MessageReader();
    let status: GrpcStatus | undefined;
    let failure: Error | undefined;
    const read = (received: IncomingHttpHeaders): void => void (status ??= statusOf(received));
    const stream = this.session.request(
      { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers", ...headers },
      { endStream: false },
    );
    stream.on("response", read);
    stream.on("trailers", read);
    stream.on("data", (chunk: Buffer) => reader.push(chunk).forEach(listener.message));
    stream.on("error", (error: Error) => (failure = error));
    stream.on("close", () => {
      const why = failure === undefined ? "" : `: ${messageOf(failure)}`;
      const message = `the connection to ${this.address.text} broke before the answer came${why}`;
      listener.ended(status ?? { code: UNAVAILABLE, message, isFromServer: false });
    });
    return stream;
  }
}

function tokenHeader(token: string | undefined): Readonly<Record<string, string>> {
  return token === undefined ? {} : { token };
}

function statusOf(headers: IncomingHttpHeaders): GrpcStatus | undefined {
  const code = headers["grpc-status"];
  if (code !== undefined) {
    const message = String(headers["grpc-message"] ?? "");
    return { code: Number(code), message: decoded(message), isFromServer: true };
  }
  const http = headers[":status"];
  if (http === undefined || Number(http) === 200) return undefined; // the status comes in the trailers
  return {
    code: UNKNOWN,
    message: `the server answers with HTTP status ${String(http)}`,
    isFromServer: true,
  };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
