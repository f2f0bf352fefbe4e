import { statSync, type Stats } from "node:fs";
import { stat } from "node:fs/promises";
import { readSmallFileAsync } from "@quorate/files";
import {
  readCertificates,
  readBlocking,
  readTlsFile,
  type ReadFile,
  type CertificateFiles,
  type Certificates,
} from "./certificate-files";
import { readRevocations, type Revocations } from "./revocations";

/** The paths of the TLS files of a listener or a dialer. */
export interface TlsFiles extends CertificateFiles {
  /** Revoked certificates, in PEM or DER. */
  readonly crl?: string | undefined;
}

/** The contents of the TLS files: certificate, key, trusted CAs and revoked certificates. */
export interface TlsSecrets extends Certificates {
  readonly revocations?: Revocations;
}

/**
 * Detects that certificate files were replaced on disk, as happens when certificates are renewed. The checks
 * are asynchronous, so a hanging disk doesn't block the thread.
 */
export class TlsFileWatch {
  readonly #paths: readonly string[];
  #fingerprint: string;

  constructor({ cert, key, trustedCa, crl }: TlsFiles) {
    this.#paths = [cert, key, trustedCa, crl].filter((path) => path !== undefined);
    this.#fingerprint = this.#paths.map(initialFingerprint).join();
  }

  /**
   * Reads the files if they have changed since the last call. Returns a function that supplies the new
   * contents to {@link readTlsFiles}, or `undefined` if nothing has changed.
   */
  async readIfChanged(): Promise<ReadFile | undefined> {
    const fingerprints = await Promise.all(
      this.#paths.map((path) => stat(path).then(fileFingerprint, () => UNREADABLE_FINGERPRINT)),
    );
    if (fingerprints.join() === this.#fingerprint) return undefined;
    this.#fingerprint = fingerprints.join();
    const contents = await Promise.allSettled(this.#paths.map((path) => readSmallFileAsync(path)));
    return (path) => {
      const content = contents[this.#paths.indexOf(path)]!;
      if (content.status === "rejected") throw content.reason;
      return content.value;
    };
  }
}

/** @throws {TlsFilesError} */
export function readTlsFiles(files: TlsFiles, read = readBlocking): TlsSecrets {
  const { crl, flags } = files;
  return {
    ...readCertificates(files, read),
    ...(crl !== undefined && {
      revocations: readTlsFile(flags?.crl ?? "--client-crl-file", crl, readRevocations, read),
    }),
  };
}

/** The fingerprint of a file whose `stat` fails. Reading the file then reports the cause. */
const UNREADABLE_FINGERPRINT = "unreadable";

/** Returns a text that changes when a file is written or replaced. */
function fileFingerprint({ ino, size, mtimeMs, ctimeMs }: Stats): string {
  return `${ino}:${size}:${mtimeMs}:${ctimeMs}`;
}

function initialFingerprint(path: string): string {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start, just before the first read
    return fileFingerprint(statSync(path));
  } catch {
    return UNREADABLE_FINGERPRINT;
  }
}
