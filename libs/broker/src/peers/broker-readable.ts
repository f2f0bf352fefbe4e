import { parseCertificates, readBlocking, readTlsFiles, type TlsFiles } from "@quorate/tls";

/**
 * Matches PEM files that nats-server can't read. Go's PEM parser skips a block that doesn't start at the
 * beginning of a line, for example after a byte order mark. It also doesn't support OpenSSL's TRUSTED
 * CERTIFICATE blocks.
 */
const UNREADABLE_PEM = /[^\n]-----BEGIN |-----BEGIN TRUSTED /;
const KEY_TYPES_SUPPORTED_BY_BROKER = new Set(["rsa", "ed25519", "prime256v1", "secp384r1", "secp521r1"]);

/**
 * Returns why nats-server can't use these TLS files although Node can, or `undefined` if it can use them.
 *
 * @throws {TlsFilesError} Node can't use the files either.
 */
export function whyBrokerCannotRead(files: TlsFiles, readFile = readBlocking): string | undefined {
  const { cert = "", ca = [] } = readTlsFiles(files, readFile);
  const unreadablePath = [files.cert, files.key, files.trustedCa].find(
    (path) => path !== undefined && UNREADABLE_PEM.test(readFile(path).toString("latin1")),
  );
  if (unreadablePath !== undefined)
    return `nats-server can't read ${unreadablePath}: it has a byte order mark, or is not plain PEM`;
  const certificates = parseCertificates(Buffer.from([cert, ...ca].join("")));
  const { asymmetricKeyType, asymmetricKeyDetails } = certificates[0]!.publicKey;
  const keyType = asymmetricKeyDetails?.namedCurve ?? String(asymmetricKeyType);
  if (!KEY_TYPES_SUPPORTED_BY_BROKER.has(keyType)) return `nats-server knows no keys of the type ${keyType}`;
  if (certificates.some(({ serialNumber }) => serialNumber.startsWith("-")))
    return "nats-server refuses certificates with a negative serial number";
  return undefined;
}
