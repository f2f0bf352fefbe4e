import { connect as connectSocket, type Socket } from "node:net";
import { startTimer, messageOf } from "@quorate/base";
import type { TlsDialer } from "@quorate/tls";
import { type GrpcStatus, GrpcCode } from "./status";
import { framed, MessageReader } from "./messages";
import { ClientSession, type ClientRequest } from "./http2/client-session";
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
  /** @param isLast A server may wait for the end of the requests before it answers. */
  send(message: Uint8Array, isLast?: boolean): void;
  pause(): void;
  resume(): void;
  cancel(): void;
}

export interface StreamListener {
  readonly message: (message: Uint8Array) => void;
  /** Called once. Nothing follows. */
  readonly ended: (status: GrpcStatus) => void;
}

/** A gRPC connection to one client address. */
export class GrpcConnection implements Disposable {
  private constructor(
    readonly address: GrpcAddress,
    private readonly session: ClientSession,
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
    const session = await new Promise<ClientSession>((resolve, reject) => {
      const greet = (): void => {
        const greeting = new ClientSession(socket.setNoDelay(), () => {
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
    return this.session.isOpen;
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
    stream.write(framed(request), true);
  }

  openStream(path: string, token: string | undefined, listener: StreamListener): GrpcStream {
    const stream = this.#open(path, { token }, listener);
    return {
      send: (message, isLast) => stream.write(framed(message), isLast),
      pause: () => stream.pause(),
      resume: () => stream.resume(),
      cancel: () => stream.cancel(new Error("the stream was cancelled")),
    };
  }

  [Symbol.dispose](): void {
    this.session.destroy();
  }

  #open(
    path: string,
    headers: Readonly<Record<string, string | undefined>>,
    listener: StreamListener,
  ): ClientRequest {
    const reader = new MessageReader("", Infinity); // no request accepts a compression
    let status: GrpcStatus | undefined;
    const place = {
      ":scheme": this.address.isTls ? "https" : "http",
      ":authority": "localhost",
      ":path": path,
    };
    const stream = this.session.request(
      { ":method": "POST", ...place, "content-type": "application/grpc", te: "trailers", ...headers },
      {
        headers: (received) => void (status ??= statusIn(received)),
        data(chunk) {
          reader.push(chunk);
          for (let next = reader.next(); next !== undefined; next = reader.next()) {
            if (!(next instanceof Uint8Array)) return stream.cancel(new Error(next.detail));
            listener.message(next);
          }
        },
        closed: (failure) => {
          const why = failure === undefined ? "" : `: ${messageOf(failure)}`;
          const message = `the connection to ${this.address.text} broke before the answer came${why}`;
          listener.ended(status ?? { code: GrpcCode.UNAVAILABLE, message });
        },
      },
    );
    return stream;
  }
}
