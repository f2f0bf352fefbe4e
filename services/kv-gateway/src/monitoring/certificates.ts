import { maxOf, minOf, type Clock } from "@quorate/base";
import { readSmallFileAsync } from "@quorate/files";
import type { GatewayFacts } from "@quorate/inspection";
import { parseCertificates } from "@quorate/tls";

/** The paths of certificate files, keyed by the command-line flag that sets each path. */
export type CertificateFiles = Readonly<Record<string, string | undefined>>;

const RELOAD_INTERVAL_MS = 10_000;

/** Reports when the certificates of this process expire. Their files may be replaced at any time. */
export class Certificates {
  #expiries: GatewayFacts["certificates"] = [];
  #lastReadAt = -Infinity;

  constructor(
    private readonly files: CertificateFiles,
    private readonly clock: Clock,
  ) {}

  /** The expiry times of the certificates, from the last time that their files were read. */
  get expiries(): GatewayFacts["certificates"] {
    return this.#expiries;
  }

  /**
   * Reads the certificate files again if the last read is old enough. Call it regularly, because the files
   * may be replaced.
   */
  readIfDue(): void {
    if (this.clock.now() - this.#lastReadAt >= RELOAD_INTERVAL_MS) void this.read();
  }

  async read(): Promise<void> {
    this.#lastReadAt = Infinity; // prevents a second read while this read is still running
    const expiries = await Promise.all(
      Object.entries(this.files).map(async ([flag, path]) => {
        if (path === undefined) return [];
        const expiryTimes = await readExpiryTimes(path);
        // If a file is unreadable or corrupt, the process keeps using the last good certificate. So keep that
        // certificate's expiry time.
        if (expiryTimes.length === 0) return this.#expiries.filter((each) => each.flag === flag);
        // A certificate chain is valid only until the earliest expiry of its certificates. A CA file is
        // different: it may still contain an old CA beside the new one, so its latest expiry counts.
        return [
          { flag, path, expiresAt: flag.endsWith("ca-file") ? maxOf(expiryTimes) : minOf(expiryTimes) },
        ];
      }),
    );
    this.#expiries = expiries.flat();
    this.#lastReadAt = this.clock.now();
  }
}

async function readExpiryTimes(path: string): Promise<number[]> {
  try {
    return parseCertificates(await readSmallFileAsync(path)).map(({ validToDate }) => validToDate.getTime());
  } catch {
    return [];
  }
}
