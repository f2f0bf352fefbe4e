// This file always completes its TLS handshakes. A member logs a warning for each client that aborts a
// handshake, and running `doctor` on a healthy cluster must not cause such warnings.
import type { X509Certificate } from "node:crypto";
import { parseListenUrl, withoutZone } from "@quorate/options";
import { lacksTrustedCa, TlsDialer, TlsFilesError, type CertificateFiles } from "@quorate/tls";

const HANDSHAKE_TIMEOUT_MS = 2000;

export interface Handshake {
  readonly certificate: X509Certificate | undefined;
  /** True if no trusted CA has signed the server's certificate. */
  readonly isUntrusted: boolean;
}

/**
 * Completes a TLS handshake with the user's client certificate, and closes the connection. Returns
 * `undefined` if that fails.
 */
export async function probeTls(
  url: string,
  files: CertificateFiles,
  acceptedPeer: "server" | "anybody",
): Promise<Handshake | undefined> {
  let dialer: TlsDialer;
  try {
    dialer = new TlsDialer({ files, expects: acceptedPeer }, {});
  } catch (error) {
    // A certificate or key file is unusable. That isn't reported here, because the finding about the member
    // already names the file.
    if (error instanceof TlsFilesError) return undefined;
    throw error;
  }
  const { host } = parseListenUrl(url);
  const { port } = new URL(withoutZone(url));
  return await new Promise((resolve) => {
    const socket = dialer.inspect({ host, port: Number(port || 443) }, () => {
      const isUntrusted = lacksTrustedCa(String(socket.authorizationError));
      resolve({ certificate: socket.getPeerX509Certificate(), isUntrusted });
      socket.resume().end();
    });
    socket.setTimeout(HANDSHAKE_TIMEOUT_MS, () => socket.destroy());
    socket.on("error", () => undefined); // the "close" event follows, and resolves the promise
    socket.on("close", () => resolve(undefined));
  });
}
