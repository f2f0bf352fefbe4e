import { createPrivateKey, X509Certificate, type KeyObject } from "node:crypto";
import { messageOf } from "@quorate/base";
import { readSmallFile } from "@quorate/files";
import { createEtcdSecureContext } from "./secure-context";

/** The names of the command line flags that set the TLS files, for error messages. */
export interface TlsFlags {
  readonly cert: string;
  readonly key: string;
  readonly trustedCa: string;
  readonly crl?: string;
}

/** Paths of files in PEM. */
export interface CertificateFiles {
  /**
   * The file with the certificate and its intermediate certificates. Set both `cert` and `key`, or neither.
   */
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** The CAs that sign the certificates of the other side. */
  readonly trustedCa?: string | undefined;
  /** The flag names for error messages. Default: those of the client port. */
  readonly flags?: TlsFlags | undefined;
}

/** The contents of the certificate, key and CA files, as PEM text. */
export interface Certificates {
  readonly cert?: string;
  readonly key?: string;
  readonly ca?: string[];
}

/**
 * Returns the content of a file.
 *
 * @throws {Error} It can't be read.
 */
export type ReadFile = (path: string) => Buffer;

// eslint-disable-next-line quorate/no-blocking-calls -- for the start; `TlsFileWatch` reads replaced files
export const readBlocking: ReadFile = (path) => readSmallFile(path);

/** A file can't be read, or certificate and key don't match. */
export class TlsFilesError extends Error {
  override readonly name = "TlsFilesError";
  readonly code = "tls-files";
  /** The flag that names the file. */
  readonly flag: string | undefined;

  constructor(message: string, options: ErrorOptions & { readonly flag?: string } = {}) {
    super(message, options);
    this.flag = options.flag;
  }
}

const CLIENT_PORT_FLAGS: TlsFlags = {
  cert: "--cert-file",
  key: "--key-file",
  trustedCa: "--trusted-ca-file",
};

const PEM_CERTIFICATE_START = /(?=-----BEGIN (?:TRUSTED )?CERTIFICATE-----)/;
const PEM_KEY_START = /-----BEGIN (?:[A-Z0-9]+ )?PRIVATE KEY-----/;
const ENCRYPTED_KEY = /-----BEGIN ENCRYPTED PRIVATE KEY-----|^Proc-Type: *4, *ENCRYPTED/m;

/**
 * Reads and validates a certificate, its key and the trusted CAs. All listeners and outgoing connections load
 * their certificates with this function.
 *
 * @throws {TlsFilesError}
 */
export function readCertificates(files: CertificateFiles, read = readBlocking): Certificates {
  const { cert, key, trustedCa, flags = CLIENT_PORT_FLAGS } = files;
  return {
    ...(cert !== undefined && key !== undefined && readCertificateAndKey(cert, key, flags, read)),
    ...(trustedCa !== undefined && {
      ca: readTlsFile(flags.trustedCa, trustedCa, parseCertificates, read).map(String),
    }),
  };
}

/** @throws {TlsFilesError} The file can't be read, or `parse` has thrown. */
export function readTlsFile<Content>(
  flag: string,
  path: string,
  parse: (file: Buffer) => Content,
  read: ReadFile,
): Content {
  try {
    return parse(read(path));
  } catch (cause) {
    throw new TlsFilesError(`Cannot use ${flag} ${path}: ${messageOf(cause)}`, { cause, flag });
  }
}

/**
 * Parses all PEM certificates of a file, and ignores other text. A corrupt certificate is an error. OpenSSL
 * would silently skip it, so a half-written CA file would lock clients out.
 *
 * @throws {Error} The file has no PEM certificate, or a corrupt certificate.
 */
export function parseCertificates(file: Buffer): X509Certificate[] {
  const blocks = file
    .toString("latin1")
    .split(PEM_CERTIFICATE_START)
    .filter((block) => PEM_CERTIFICATE_START.test(block));
  if (blocks.length === 0) throw new Error("it holds no certificate in PEM");
  try {
    return blocks.map((block) => new X509Certificate(block));
  } catch (cause) {
    throw new Error("a certificate in it is corrupt or incomplete", { cause });
  }
}

function readCertificateAndKey(
  certPath: string,
  keyPath: string,
  flags: TlsFlags,
  read: ReadFile,
): Certificates {
  const privateKey = readTlsFile(flags.key, keyPath, parsePrivateKey, read);
  return readTlsFile(
    flags.cert,
    certPath,
    (file) => {
      const chain = parseCertificates(file);
      if (!chain[0]!.checkPrivateKey(privateKey))
        throw new Error(`the key in ${flags.key} ${keyPath} does not belong to its first certificate`);
      const pair = { cert: chain.join(""), key: String(privateKey.export({ type: "pkcs8", format: "pem" })) };
      createEtcdSecureContext(pair); // throws for a key or signature that is too weak
      return pair;
    },
    read,
  );
}

function parsePrivateKey(file: Buffer): KeyObject {
  const text = file.toString("latin1");
  if (ENCRYPTED_KEY.test(text))
    throw new Error("the key is encrypted. Remove its passphrase with: openssl pkey -in OLD -out NEW");
  const start = text.search(PEM_KEY_START);
  if (start < 0) throw new Error("it holds no private key in PEM");
  try {
    return createPrivateKey(text.slice(start));
  } catch (cause) {
    throw new Error("the key in it is corrupt or incomplete", { cause });
  }
}
