import { readFileSync } from "node:fs";
import { maxOf, minOf, type Clock } from "@quorate/base";
import type { GatewayFacts } from "@quorate/inspection";
import { certificatesIn } from "@quorate/service";

/** Paths by the flag that names them. */
export type CertificateFiles = Readonly<Record<string, string | undefined>>;

const READ_AGAIN_MS = 10_000;

/** Tells when the certificates of this process expire. Their files may be replaced at any time. */
export class Certificates {
  #known: GatewayFacts["certificates"] = [];
  #readAt = -Infinity;

  constructor(
    private readonly files: CertificateFiles,
    private readonly clock: Clock,
  ) {}

  get expiries(): GatewayFacts["certificates"] {
    if (this.clock.now() - this.#readAt < READ_AGAIN_MS) return this.#known;
    this.#readAt = this.clock.now();
    this.#known = Object.entries(this.files).flatMap(([flag, path]) => {
      if (path === undefined) return [];
      const ends = endsIn(path);
      // The process goes on with the last good certificate if a file is damaged.
      if (ends.length === 0) return this.#known.filter((each) => each.flag === flag);
      // A chain needs all its certificates. A list of CAs may still hold one that was replaced.
      return [{ flag, path, expiresAt: flag.endsWith("ca-file") ? maxOf(ends) : minOf(ends) }];
    });
    return this.#known;
  }
}

function endsIn(path: string): number[] {
  try {
    return certificatesIn(readFileSync(path)).map(({ validToDate }) => validToDate.getTime());
  } catch {
    return [];
  }
}
