import { duplexPair } from "node:stream";
import type { TlsRole } from "./certificate-chain";
import { TlsDialer } from "./tls-dialer";
import type { TlsFiles } from "./tls-files";
import type { TlsVerifierOptions } from "./tls-verifier";
import { TlsTermination } from "./tls-termination";

const VERSIONS = { minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const;

/**
 * Tests a certificate against a listener or a dialer, by a real handshake in memory. Host names are not
 * compared.
 *
 * @param role The role of the certificate's owner.
 * @param verifier The CAs, revoked certificates and allowed names of the other side.
 * @returns Why the other side refuses the certificate, or `undefined` if it accepts it.
 * @throws {TlsFilesError}
 */
export async function trialHandshake(
  { cert, key, flags }: TlsFiles,
  role: TlsRole,
  verifier: Pick<TlsVerifierOptions, "files" | "allowedNames">,
): Promise<string | undefined> {
  const owner = { files: { cert, key, flags } };
  const other = { ...verifier, files: { ...verifier.files, ...owner.files } };
  const isClient = role === "client";
  const [clientEnd, serverEnd] = duplexPair();
  const now = (): number => 0;
  try {
    return await new Promise((resolve) => {
      const warn = (_message: string, { reason }: { readonly reason?: string } = {}): void => {
        if (reason !== undefined) resolve(reason);
      };
      new TlsTermination(
        { ...(isClient ? other : owner), ...VERSIONS, clientCertificates: isClient },
        { now, logger: { info: () => undefined, warn }, opened: () => isClient && resolve(undefined) },
      ).accept(serverEnd);
      new TlsDialer(isClient ? { ...owner, expects: "anybody" } : { ...other, expects: "any-host" }, {})
        .connect({ socket: clientEnd }, () => !isClient && resolve(undefined))
        .on("error", (error: Error) => resolve(error.message));
    });
  } finally {
    clientEnd.destroy();
    serverEnd.destroy();
  }
}
