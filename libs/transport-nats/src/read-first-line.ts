import { connect, isIP, type Socket } from "node:net";
import { connect as connectTls, type SecureContext } from "node:tls";
import { startTimer } from "@quorate/base";
import { NoResponseError } from "./tls-advice";

/** The size limit of the INFO line. Even with hundreds of brokers it is below 32 KiB. */
const LINE_BYTES_MAX = 64 * 1024;
const DEFAULT_PORT = 4222;

export interface FirstLineOptions {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  /**
   * If set, the connection begins with a TLS handshake. The broker's certificate isn't checked: no secret is
   * sent, and a plaintext INFO proves nothing either.
   */
  readonly secureContext?: SecureContext;
  /**
   * Returns the first line that is no INFO. Only a broker that refuses the connection sends one by itself.
   */
  readonly skipsInfo?: boolean;
  /** Runs after the line was read, before the connection is closed. Must not reject. */
  readonly beforeClose?: (line: string, socket: Socket) => Promise<void>;
}

/** Returns the first line that a broker sends, which is usually its INFO. */
export async function readBrokerFirstLine(
  server: string,
  { timeoutMs, signal, secureContext, skipsInfo = false, beforeClose: beforeLeaving }: FirstLineOptions,
): Promise<string> {
  const { hostname, port } = new URL(/^[a-z]+:\/\//.test(server) ? server : `nats://${server}`);
  const host = hostname.replace(/^\[|\]$/g, "");
  const address = { host, port: Number(port || DEFAULT_PORT) };
  const socket =
    secureContext === undefined
      ? connect(address)
      : connectTls({
          ...address,
          secureContext,
          rejectUnauthorized: false,
          ...(isIP(host) === 0 && { servername: host }),
        });
  const giveUp = (): void => void socket.destroy(new NoResponseError("no answer"));
  const timer = startTimer(timeoutMs, giveUp);
  signal.addEventListener("abort", giveUp);
  try {
    const firstLine = await new Promise<string>((resolve, reject) => {
      let received = "";
      socket.on("error", reject).on("end", () => reject(new Error("it closed the connection")));
      socket.setEncoding("utf8").on("data", (text: string) => {
        received += text;
        const [line = "", ...laterLines] = received
          .split("\r\n")
          .slice(skipsInfo && received.startsWith("INFO ") ? 1 : 0);
        if (laterLines.length > 0 || received.length >= LINE_BYTES_MAX) resolve(line);
      });
    });
    await beforeLeaving?.(firstLine, socket.removeAllListeners("data"));
    return firstLine;
  } finally {
    timer.cancel();
    signal.removeEventListener("abort", giveUp);
    socket.destroy();
  }
}

/** Returns the text of a line with an error of the broker, and `undefined` for other lines. */
export function parseBrokerError(line: string): string | undefined {
  return /^-ERR '(.+)'$/.exec(line)?.[1];
}

/** Longest wait for a handshake whose result nobody needs. */
const HANDSHAKE_MS = 1000;

/**
 * Completes the TLS handshake that an INFO has demanded, and closes. A broker logs an error for a client that
 * disconnects before it.
 */
export async function closeAfterHandshake(
  socket: Socket,
  secureContext: SecureContext | undefined,
): Promise<void> {
  const encrypted = connectTls(
    { socket, rejectUnauthorized: false, ...(secureContext && { secureContext }) },
    () => encrypted.resume().end(),
  );
  const timer = startTimer(HANDSHAKE_MS, () => encrypted.destroy());
  await new Promise((resolve) => encrypted.on("error", resolve).on("close", resolve));
  timer.cancel();
}
