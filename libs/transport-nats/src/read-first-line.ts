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
   * If true, skips the INFO and returns the next line. Only a broker that refuses the connection sends a
   * second line unprompted.
   */
  readonly skipsInfo?: boolean;
  /** Runs after the line was read, before the connection is closed. Must not reject. */
  readonly beforeClose?: (line: string, socket: Socket) => Promise<void>;
}

/** Returns the first line that a broker sends, which is usually its INFO. */
export async function readBrokerFirstLine(
  server: string,
  { timeoutMs, signal, secureContext, skipsInfo = false, beforeClose }: FirstLineOptions,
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
      let receivedText = "";
      socket.on("error", reject).on("end", () => reject(new Error("it closed the connection")));
      socket.setEncoding("utf8").on("data", (text: string) => {
        receivedText += text;
        const [line = "", ...laterLines] = receivedText
          .split("\r\n")
          .slice(skipsInfo && receivedText.startsWith("INFO ") ? 1 : 0);
        if (laterLines.length > 0 || receivedText.length >= LINE_BYTES_MAX) resolve(line);
      });
    });
    await beforeClose?.(firstLine, socket.removeAllListeners("data"));
    return firstLine;
  } finally {
    timer.cancel();
    signal.removeEventListener("abort", giveUp);
    socket.destroy();
  }
}

/** Returns the message of a broker's `-ERR` line, or `undefined` for any other line. */
export function parseBrokerError(line: string): string | undefined {
  return /^-ERR '(.+)'$/.exec(line)?.[1];
}

/** The timeout for a TLS handshake that is completed only to close the connection cleanly. */
const HANDSHAKE_TIMEOUT_MS = 1000;

/**
 * Completes the TLS handshake that the broker's INFO has demanded, and then closes the connection. The broker
 * would log an error if the client disconnected before the handshake.
 */
export async function closeAfterHandshake(
  socket: Socket,
  secureContext: SecureContext | undefined,
): Promise<void> {
  const tlsSocket = connectTls(
    { socket, rejectUnauthorized: false, ...(secureContext && { secureContext }) },
    () => tlsSocket.resume().end(),
  );
  const timer = startTimer(HANDSHAKE_TIMEOUT_MS, () => tlsSocket.destroy());
  await new Promise((resolve) => tlsSocket.on("error", resolve).on("close", resolve));
  timer.cancel();
}
