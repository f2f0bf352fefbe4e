import { statSync } from "node:fs";
import { readCertificates, readTlsFile, type CertificateFiles, type Certificates } from "./certificate-files";
import { readRevocations, type Revocations } from "./revocations";

/** Paths of files. */
export interface TlsFiles extends CertificateFiles {
  /** Revoked certificates, in PEM or DER. */
  readonly crl?: string | undefined;
}

/** The contents of the files. */
export interface TlsSecrets extends Certificates {
  readonly revocations?: Revocations;
}

/** The shortest interval between two checks of the files. */
export const CHECK_INTERVAL_MS = 1000;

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
export function readTlsFiles(files: TlsFiles): TlsSecrets {
  const { crl, flags } = files;
  return {
    ...readCertificates(files),
    ...(crl !== undefined && {
      revocations: readTlsFile(flags?.crl ?? "--client-crl-file", crl, readRevocations),
    }),
  };
}

/** Returns a text that changes when a file is written or replaced. */
function stampOf({ cert, key, trustedCa, crl }: TlsFiles): string {
  return [cert, key, trustedCa, crl]
    .filter((path) => path !== undefined)
    .map((path) => {
      try {
        const { ino, size, mtimeMs, ctimeMs } = statSync(path);
        return `${ino}:${size}:${mtimeMs}:${ctimeMs}`;
      } catch {
        return "unreadable"; // reading the file says why
      }
    })
    .join(" ");
}
