import { binaryString, binaryStringToBytes } from "@quorate/base";
import { keyText } from "@quorate/inspection";
import type { RequestOp } from "@quorate/mvcc";
import { tryDecode } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { Command } from "@quorate/state-machine";
import { decodeCommandBatch } from "@quorate/wire";

const SAMPLED_KEYS_MAX = 64;
/** A sampled key is truncated to this length. */
const SAMPLED_KEY_BYTES_MAX = 128;
/**
 * The number of written bytes between two sampled keys: `quotaFraction` of the quota, but at least `bytesMin`
 * and at most `bytesMax`. With a small quota, the 64 samples thus represent writes of about a sixteenth of
 * the quota.
 */
const SAMPLE_SPACING = { quotaFraction: 1 / 1024, bytesMin: 1024, bytesMax: 256 * 1024 };

type Put = Extract<RequestOp, { kind: "put" }>["request"];

/**
 * Finds the key prefix that receives most of the written bytes, by sampling the log. The current sizes of
 * prefixes don't reveal that: a key that is overwritten repeatedly fills the store with history, while the
 * size of its prefix stays the same.
 */
export class HotPrefixSampler {
  /** The sampled keys as binary strings, oldest first. */
  readonly #sampledKeys: string[] = [];
  readonly #spacingBytes: number;
  #bytesUntilSample: number;

  constructor(quotaBytes: number) {
    const { quotaFraction, bytesMin, bytesMax } = SAMPLE_SPACING;
    this.#spacingBytes = Math.min(bytesMax, Math.max(bytesMin, quotaFraction * quotaBytes));
    this.#bytesUntilSample = this.#spacingBytes;
  }

  /** The longest key prefix (or whole key) that more than half of the sampled keys share, if there is one. */
  get name(): string | undefined {
    const sampleCountByPrefix = new Map<string, number>();
    for (const key of this.#sampledKeys)
      for (let end = 1; end <= key.length; end += 1) {
        if (end < key.length && (end === 1 || key[end - 1] !== "/")) continue;
        const prefix = key.slice(0, end);
        sampleCountByPrefix.set(prefix, (sampleCountByPrefix.get(prefix) ?? 0) + 1);
      }
    let longestPrefix = "";
    for (const [prefix, count] of sampleCountByPrefix)
      if (2 * count > this.#sampledKeys.length && prefix.length > longestPrefix.length)
        longestPrefix = prefix;
    return longestPrefix === "" ? undefined : keyText(binaryStringToBytes(longestPrefix));
  }

  /** Samples the keys that these newly committed entries put. */
  committed(entries: readonly Entry[]): void {
    for (const { type, data } of entries) {
      if (this.#bytesUntilSample < data.length && type === "command") this.#sample(data);
      else this.#bytesUntilSample -= data.length;
    }
  }

  #sample(data: Uint8Array): void {
    for (const { key, value } of (tryDecode(decodeCommandBatch, data) ?? []).flatMap(findPuts)) {
      this.#bytesUntilSample -= key.length + value.length;
      for (; this.#bytesUntilSample < 0; this.#bytesUntilSample += this.#spacingBytes)
        this.#sampledKeys.push(binaryString(key.subarray(0, SAMPLED_KEY_BYTES_MAX)));
    }
    this.#sampledKeys.splice(0, this.#sampledKeys.length - SAMPLED_KEYS_MAX);
    // Postpone the next sample. Otherwise every following entry without puts would be decoded.
    if (this.#bytesUntilSample < data.length) this.#bytesUntilSample += this.#spacingBytes;
  }
}

function findPuts(command: Command | RequestOp): Put[] {
  if (command.kind === "put") return [command.request];
  return command.kind === "txn"
    ? [...command.request.success, ...command.request.failure].flatMap(findPuts)
    : [];
}
