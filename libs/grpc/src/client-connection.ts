import { connect, type ClientHttp2Session, type IncomingHttpHeaders } from "node:http2";
import { connect as connectSocket, type Socket } from "node:net";
import { startTimer, messageOf } from "@quorate/base";
import type { TlsDialer } from "@quorate/tls";
import { type GrpcStatus, GrpcCode } from "./status";
import { framed, MessageReader } from "./messages";
import { statusIn } from "./headers";

/** Where a client address leads. */
export interface GrpcAddress {
  /** As the user wrote it. */
  readonly text: string;
  readonly isTls: boolean;
  readonly target: { readonly host: string; readonly port: number } | { readonly path: string };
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

const WINDOW_BYTES = 1024 * 1024;
/** Node resets streams while more than this waits to be sent. Its default of 10 is less than an import sends at once. */
const SESSION_MEGABYTES = 256;

/** A gRPC connection to one client address. */
export class GrpcConnection implements Disposable {
  private constructor(
    readonly address: GrpcAddress,
    private readonly session: ClientHttp2Session,
  ) {}

  /**
   * Resolves when the server has greeted in HTTP/2. Rejects with the reason why it can't be reached.
   *
   * @param signal Ends the attempt. It has no effect on an open connection.
   */
  static async open(
    address: GrpcAddress,
    { tls, dialTimeoutMs }: { readonly tls: TlsDialer | undefined; readonly dialTimeoutMs: number },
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
      { "grpc-timeout": `${Math.ceil(timeoutMs)}m`, token },
      {
        message: (message) => (answer = message),
        ended: (status) => done(status, answer),
      },
    );
    stream.end(framed(request));
  }

  openStream(path: string, token: string | undefined, listener: StreamListener): GrpcStream {
    const stream = this.#open(path, { token }, listener);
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
    headers: Readonly<Record<string, string | undefined>>,
    listener: StreamListener,
  ): ReturnType<ClientHttp2Session["request"]> {
    const reader = new MessageReader("", Infinity); // no request accepts a compression
    let status: GrpcStatus | undefined;
    let failure: Error | undefined;
    const read = (received: IncomingHttpHeaders): void => void (status ??= statusIn(received));
    const stream = this.session.request(
      { ":method": "POST", ":path": path, "content-type": "application/grpc", te: "trailers", ...headers },
      { endStream: false },
    );
    stream.on("response", read);
    stream.on("trailers", read);
    stream.on("data", (chunk: Buffer) => {
      reader.push(chunk);
      for (let next = reader.next(); next !== undefined; next = reader.next()) {
        if (!(next instanceof Uint8Array)) return void stream.destroy(new Error(next.detail));
        listener.message(next);
      }
    });
    stream.on("error", (error: Error) => (failure = error));
    stream.on("close", () => {
      const why = failure === undefined ? "" : `: ${messageOf(failure)}`;
      const message = `the connection to ${this.address.text} broke before the answer came${why}`;
      listener.ended(status ?? { code: GrpcCode.UNAVAILABLE, message });
    });
    return stream;
  }
}
