import { statSync, type Stats } from "node:fs";
import { stat } from "node:fs/promises";
import { readSmallFileAsync } from "@quorate/files";
import {
  readCertificates,
  readNow,
  readTlsFile,
  type ReadFile,
  type CertificateFiles,
  type Certificates,
} from "./certificate-files";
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

/** Detects certificates that were replaced on disk, which happens before they expire. A disk that hangs doesn't block the thread. */
export class TlsFileWatch {
  readonly #paths: readonly string[];
  #stamp: string;

  constructor({ cert, key, trustedCa, crl }: TlsFiles) {
    this.#paths = [cert, key, trustedCa, crl].filter((path) => path !== undefined);
    this.#stamp = this.#paths.map(firstStampOf).join();
  }

  /** @returns The new contents, for {@link readTlsFiles}, if the files have changed since the last call. */
  async changed(): Promise<ReadFile | undefined> {
    const stamps = await Promise.all(this.#paths.map((path) => stat(path).then(stampOf, () => UNREADABLE)));
    if (stamps.join() === this.#stamp) return undefined;
    this.#stamp = stamps.join();
    const contents = await Promise.allSettled(this.#paths.map((path) => readSmallFileAsync(path)));
    return (path) => {
      const content = contents[this.#paths.indexOf(path)]!;
      if (content.status === "rejected") throw content.reason;
      return content.value;
    };
  }
}

/** @throws {TlsFilesError} */
export function readTlsFiles(files: TlsFiles, read = readNow): TlsSecrets {
  const { crl, flags } = files;
  return {
    ...readCertificates(files, read),
    ...(crl !== undefined && {
      revocations: readTlsFile(flags?.crl ?? "--client-crl-file", crl, readRevocations, read),
    }),
  };
}

/** Reading the file says why. */
const UNREADABLE = "unreadable";

/** Returns a text that changes when a file is written or replaced. */
function stampOf({ ino, size, mtimeMs, ctimeMs }: Stats): string {
  return `${ino}:${size}:${mtimeMs}:${ctimeMs}`;
}

function firstStampOf(path: string): string {
  try {
    // eslint-disable-next-line quorate/no-blocking-calls -- at the start, just before the first read
    return stampOf(statSync(path));
  } catch {
    return UNREADABLE;
  }
}
