import { parseCertificates, readBlocking, readTlsFiles, type TlsFiles } from "@quorate/tls";

/**
 * Matches PEM files that Go can't read. Go skips a block that doesn't begin a line, as after a byte order
 * mark, and doesn't know OpenSSL's TRUSTED blocks.
 */
const UNREADABLE_PEM = /[^\n]-----BEGIN |-----BEGIN TRUSTED /;
const KEY_TYPES = new Set(["rsa", "ed25519", "prime256v1", "secp384r1", "secp521r1"]);

/**
 * Returns why nats-server can't use files that this process can use.
 *
 * @throws {TlsFilesError} This process can't use them either.
 */
export function whyBrokerCannotRead(files: TlsFiles, read = readBlocking): string | undefined {
  const { cert = "", ca = [] } = readTlsFiles(files, read);
  const unreadablePath = [files.cert, files.key, files.trustedCa].find(
    (path) => path !== undefined && UNREADABLE_PEM.test(read(path).toString("latin1")),
  );
  if (unreadablePath !== undefined)
    return `nats-server can't read ${unreadablePath}: it has a byte order mark, or is not plain PEM`;
  const certificates = parseCertificates(Buffer.from([cert, ...ca].join("")));
  const { asymmetricKeyType, asymmetricKeyDetails } = certificates[0]!.publicKey;
  const keyType = asymmetricKeyDetails?.namedCurve ?? String(asymmetricKeyType);
  if (!KEY_TYPES.has(keyType)) return `nats-server knows no keys of the type ${keyType}`;
  if (certificates.some(({ serialNumber }) => serialNumber.startsWith("-")))
    return "nats-server refuses certificates with a negative serial number";
  return undefined;
}
