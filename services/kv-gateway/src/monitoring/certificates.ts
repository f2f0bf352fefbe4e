import { maxOf, minOf, type Clock } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import type { GatewayFacts } from "@quorate/inspection";
import { parseCertificates } from "@quorate/tls";

/** The paths of certificate files, by the flag that names them. */
export type CertificateFiles = Readonly<Record<string, string | undefined>>;

const RELOAD_INTERVAL_MS = 10_000;

/** Reports when the certificates of this process expire. Their files may be replaced at any time. */
export class Certificates {
  #expiries: GatewayFacts["certificates"] = [];
  #readAt = -Infinity;

  constructor(
    private readonly files: CertificateFiles,
    private readonly clock: Clock,
  ) {}

  /** The expiry times as of the last read. */
  get expiries(): GatewayFacts["certificates"] {
    return this.#expiries;
  }

  /** Must be called regularly, because the files may be replaced. */
  readIfDue(): void {
    if (this.clock.now() - this.#readAt >= RELOAD_INTERVAL_MS) void this.read();
  }

  async read(): Promise<void> {
    this.#readAt = Infinity; // no second read while the disk hangs
    const expiries = await Promise.all(
      Object.entries(this.files).map(async ([flag, path]) => {
        if (path === undefined) return [];
        const expiryTimes = await readExpiryTimes(path);
        // The process goes on with the last good certificate if a file is corrupt.
        if (expiryTimes.length === 0) return this.#expiries.filter((each) => each.flag === flag);
        // A chain needs all its certificates. A list of CAs may still hold one that was replaced.
        return [
          { flag, path, expiresAt: flag.endsWith("ca-file") ? maxOf(expiryTimes) : minOf(expiryTimes) },
        ];
      }),
    );
    this.#expiries = expiries.flat();
    this.#readAt = this.clock.now();
  }
}

async function readExpiryTimes(path: string): Promise<number[]> {
  try {
    return parseCertificates(await readSmallFileAsync(path)).map(({ validToDate }) => validToDate.getTime());
  } catch {
    return [];
  }
}
