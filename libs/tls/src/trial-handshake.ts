import { duplexPair } from "node:stream";
import type { TlsRole } from "./certificate-chain";
import { TlsDialer } from "./tls-dialer";
import type { TlsFiles } from "./tls-files";
import type { TlsVerifierOptions } from "./tls-verifier";
import { TlsTermination } from "./tls-termination";

const TLS_VERSION_RANGE = { minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const;

/**
 * Tests whether a peer would accept a certificate, by running a real TLS handshake in memory. Host names are
 * not compared.
 *
 * @param role The role of the certificate's owner.
 * @param verifier The peer's trusted CAs, revoked certificates and allowed names.
 * @returns The peer's reason for refusing the certificate, or `undefined` if the certificate is accepted.
 * @throws {TlsFilesError}
 */
export async function trialHandshake(
  { cert, key, flags }: TlsFiles,
  role: TlsRole,
  verifier: Pick<TlsVerifierOptions, "files" | "allowedNames">,
): Promise<string | undefined> {
  const certificateOwnerOptions = { files: { cert, key, flags } };
  const peerOptions = { ...verifier, files: { ...verifier.files, ...certificateOwnerOptions.files } };
  const isClient = role === "client";
  const [clientEnd, serverEnd] = duplexPair();
  const now = (): number => 0;
  try {
    return await new Promise((resolve) => {
      const warn = (_message: string, { reason }: { readonly reason?: string } = {}): void => {
        if (reason !== undefined) resolve(reason);
      };
      new TlsTermination(
        {
          ...(isClient ? peerOptions : certificateOwnerOptions),
          ...TLS_VERSION_RANGE,
          clientCertificates: isClient,
        },
        { now, logger: { info: () => undefined, warn }, opened: () => isClient && resolve(undefined) },
      ).accept(serverEnd);
      new TlsDialer(
        isClient
          ? { ...certificateOwnerOptions, expects: "anybody" }
          : { ...peerOptions, expects: "any-host" },
        {},
      )
        .connect({ socket: clientEnd }, () => !isClient && resolve(undefined))
        .on("error", (error: Error) => resolve(error.message));
    });
  } finally {
    clientEnd.destroy();
    serverEnd.destroy();
  }
}
