import { binaryString, binaryStringToBytes } from "@quorate/base";
import { keyText } from "@quorate/inspection";
import type { RequestOp } from "@quorate/mvcc";
import { tryDecode } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { Command } from "@quorate/state-machine";
import { decodeCommandBatch } from "@quorate/wire";

const SAMPLED_KEYS_MAX = 64;
const KEY_BYTES_MAX = 128;
/** The bytes of the log between two samples. So the samples cover about a sixteenth of a small quota. */
const SAMPLE_SPACING = { quotaFraction: 1 / 1024, bytesMin: 1024, bytesMax: 256 * 1024 };

type Put = Extract<RequestOp, { kind: "put" }>["request"];

/**
 * Finds the prefix that gets most of the written bytes, from samples of the log. The sizes of prefixes can't
 * tell that: a key that is rewritten again and again fills the store with history, while its prefix keeps its
 * size.
 */
export class HotPrefixSampler {
  /** The sampled keys as binary strings, oldest first. */
  readonly #keys: string[] = [];
  readonly #spacingBytes: number;
  #bytesUntilSample: number;

  constructor(quotaBytes: number) {
    const { quotaFraction, bytesMin, bytesMax } = SAMPLE_SPACING;
    this.#spacingBytes = Math.min(bytesMax, Math.max(bytesMin, quotaFraction * quotaBytes));
    this.#bytesUntilSample = this.#spacingBytes;
  }

  /** The longest prefix or key that has more than half of the samples, if any. */
  get name(): string | undefined {
    const counts = new Map<string, number>();
    for (const key of this.#keys)
      for (let end = 1; end <= key.length; end += 1) {
        if (end < key.length && (end === 1 || key[end - 1] !== "/")) continue;
        const prefix = key.slice(0, end);
        counts.set(prefix, (counts.get(prefix) ?? 0) + 1);
      }
    let longest = "";
    for (const [prefix, count] of counts)
      if (2 * count > this.#keys.length && prefix.length > longest.length) longest = prefix;
    return longest === "" ? undefined : keyText(binaryStringToBytes(longest));
  }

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
        this.#keys.push(binaryString(key.subarray(0, KEY_BYTES_MAX)));
    }
    this.#keys.splice(0, this.#keys.length - SAMPLED_KEYS_MAX);
    // Otherwise every entry without puts would be decoded from now on.
    if (this.#bytesUntilSample < data.length) this.#bytesUntilSample += this.#spacingBytes;
  }
}

function findPuts(command: Command | RequestOp): Put[] {
  if (command.kind === "put") return [command.request];
  return command.kind === "txn"
    ? [...command.request.success, ...command.request.failure].flatMap(findPuts)
    : [];
}
