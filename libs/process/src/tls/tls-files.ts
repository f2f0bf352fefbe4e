import { X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { createSecureContext, type SecureContextOptions } from "node:tls";
import { readRevocations, type Revocations } from "./revocations";

/** Paths of files. All but `crl` are in PEM. */
export interface TlsFiles {
  /** The certificate with its intermediate certificates, and its key. They need each other. */
  readonly cert?: string;
  readonly key?: string;
  /** The CAs that sign the certificates of the other side. */
  readonly trustedCa?: string;
  /** Revoked certificates, in PEM or DER. */
  readonly crl?: string;
}

/** The contents of the files. */
export interface TlsSecrets extends Pick<SecureContextOptions, "cert" | "key" | "ca"> {
  readonly revocations?: Revocations;
}

/** A file can't be read, or certificate and key don't match. */
export class TlsFilesError extends Error {
  override readonly name = "TlsFilesError";
  readonly code = "tls-files";
}

/** The shortest interval between two checks of the files. */
const CHECK_INTERVAL_MS = 1000;

/** Detects certificates that were replaced on disk, which happens before they expire. */
export class TlsFileWatch {
  #checkedAt: number;
  #stamp: string;

  /** @param now In milliseconds, from any origin. */
  constructor(
    private readonly files: TlsFiles,
    private readonly now: () => number,
  ) {
    this.#checkedAt = now();
    this.#stamp = stampOf(files);
  }

  /**
   * Checks the files, at most once a second.
   *
   * @returns The new contents if the files have changed since the last check.
   * @throws {TlsFilesError} The new files are invalid. The next change is checked again.
   */
  changed(): TlsSecrets | undefined {
    if (this.now() - this.#checkedAt < CHECK_INTERVAL_MS) return undefined;
    this.#checkedAt = this.now();
    const stamp = stampOf(this.files);
    if (stamp === this.#stamp) return undefined;
    this.#stamp = stamp;
    return readTlsFiles(this.files);
  }
}

/** @throws {TlsFilesError} */
export function readTlsFiles({ cert, key, trustedCa, crl }: TlsFiles): TlsSecrets {
  return {
    ...(cert !== undefined && key !== undefined && readPair(cert, key)),
    ...(trustedCa !== undefined && { ca: readAs(trustedCa, authorities) }),
    ...(crl !== undefined && { revocations: readAs(crl, readRevocations) }),
  };
}

function readPair(cert: string, key: string): TlsSecrets {
  try {
    const pair = { cert: readFileSync(cert), key: readFileSync(key) };
    createSecureContext(pair); // throws if certificate and key don't match
    return pair;
  } catch (error) {
    throw new TlsFilesError(`Cannot use the certificate ${cert}: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

function readAs<Content>(path: string, parse: (file: Buffer) => Content): Content {
  try {
    return parse(readFileSync(path));
  } catch (error) {
    throw new TlsFilesError(`Cannot use the file ${path}: ${(error as Error).message}`, { cause: error });
  }
}

/** OpenSSL ignores certificates that it can't read. A file that is half written would then lock out everybody. */
function authorities(file: Buffer): string[] {
  return certificatesIn(file).map(String);
}

/** @throws {Error} The file has no certificate in PEM, or a damaged one. */
export function certificatesIn(file: Buffer): X509Certificate[] {
  const blocks = file
    .toString("latin1")
    .split(/(?=-----BEGIN (?:TRUSTED )?CERTIFICATE-----)/)
    .filter((block) => block.startsWith("-----BEGIN"));
  if (blocks.length === 0) throw new Error("it holds no certificate in PEM");
  return blocks.map((block) => new X509Certificate(block));
}

/** Returns a text that changes when a file is written or replaced. */
function stampOf(files: TlsFiles): string {
  return Object.values(files)
    .map((path: string) => {
      const stat = statSync(path, { throwIfNoEntry: false });
      return `${stat?.ino}:${stat?.size}:${stat?.mtimeMs}`;
    })
    .join(" ");
}
