import { duplexPair } from "node:stream";
import type { TlsRole } from "./certificate-chain";
import { TlsDialer } from "./tls-dialer";
import type { TlsFiles } from "./tls-files";
import type { TlsGuardOptions } from "./tls-guard";
import { TlsTermination } from "./tls-termination";

const VERSIONS = { minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const;

/**
 * Shows a certificate to a listener or a dialer, in a real handshake in memory. Host names are not compared.
 *
 * @param role What the owner of the certificate is.
 * @param judge The CAs, revoked certificates and allowed names of the other side.
 * @returns Why the other side refuses it.
 * @throws {TlsFilesError}
 */
export async function trialHandshake(
  { cert, key, flags }: TlsFiles,
  role: TlsRole,
  judge: Pick<TlsGuardOptions, "files" | "allowedNames">,
): Promise<string | undefined> {
  const owner = { files: { cert, key, flags } };
  const other = { ...judge, files: { ...judge.files, ...owner.files } };
  const isClient = role === "client";
  const [near, far] = duplexPair();
  const now = (): number => 0;
  try {
    return await new Promise((resolve) => {
      const warn = (_message: string, { reason }: { readonly reason?: string } = {}): void => {
        if (reason !== undefined) resolve(reason);
      };
      new TlsTermination(
        { ...(isClient ? other : owner), ...VERSIONS, clientCertificates: isClient },
        { now, logger: { info: () => undefined, warn }, opened: () => isClient && resolve(undefined) },
      ).take(far);
      new TlsDialer(isClient ? { ...owner, expects: "anybody" } : { ...other, expects: "any-host" }, {})
        .connect({ socket: near }, () => !isClient && resolve(undefined))
        .on("error", (error: Error) => resolve(error.message));
    });
  } finally {
    near.destroy();
    far.destroy();
  }
}
