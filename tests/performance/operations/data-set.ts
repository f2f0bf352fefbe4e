import { randomBytes, randomInt } from "node:crypto";

export const NAMESPACE_KEYS = 500;

export const DATA_SETS = {
  pods: { prefix: "/registry/pods/", keys: 100_000, valueBytes: 2048 },
  small: { prefix: "/sessions/", keys: 1_000_000, valueBytes: 64 },
  large: { prefix: "/registry/configmaps/", keys: 10_000, valueBytes: 20_480 },
} as const;

/**
 * The share of a value that all objects have in common, so that it compresses about as well as one of
 * Kubernetes.
 */
const COMMON_SHARE = 0.68;
const TXN_PUTS_MAX = 100;
/** Both stores refuse requests above 1.5 MiB. */
const TXN_BYTES_MAX = 1_024_000;
const NOISE = randomBytes(4 * 1024 * 1024);

/**
 * The objects that fill the stores. Consecutive ones are in different namespaces, so they aren't written in
 * the order of their keys.
 */
export class DataSet {
  readonly prefix: string;
  readonly keys: number;
  readonly valueBytes: number;
  /** How many objects one transaction writes. */
  readonly txnPuts: number;
  /** The number of keys in the rows that change many at once. */
  readonly bulkKeys: number;
  readonly #common: Buffer;

  /** @param keys A multiple of {@link NAMESPACE_KEYS}. */
  constructor(name: keyof typeof DATA_SETS, keys: number = DATA_SETS[name].keys) {
    ({ prefix: this.prefix, valueBytes: this.valueBytes } = DATA_SETS[name]);
    this.keys = keys;
    this.txnPuts = Math.min(TXN_PUTS_MAX, Math.floor(TXN_BYTES_MAX / this.valueBytes));
    this.bulkKeys = keys / 5;
    const fields = Array.from(
      { length: 1000 },
      (_, at) => `"field${(at * 7919) % 1000}":{"f:name${at % 13}":{}},`,
    );
    this.#common = Buffer.from(fields.join("")).subarray(0, Math.round(this.valueBytes * COMMON_SHARE));
  }

  /** Returns the prefix of the namespace of an object. */
  namespace(at: number): string {
    return `${this.prefix}team-${`${at % (this.keys / NAMESPACE_KEYS)}`.padStart(4, "0")}/`;
  }

  key(at: number): string {
    return `${this.namespace(at)}pod-${at}`;
  }

  randomKey(): string {
    return this.key(randomInt(this.keys));
  }

  /** Returns another value each time. */
  value(): Buffer {
    return Buffer.concat([this.#common, noise(this.valueBytes - this.#common.length)]);
  }
}

/** Returns bytes that don't compress. They must not be changed. */
export function noise(bytes: number): Buffer {
  const from = randomInt(NOISE.length - bytes);
  return NOISE.subarray(from, from + bytes);
}

/** Returns the range of all keys with a prefix that ends with a slash. */
export function rangeOf(prefix: string): { readonly key: Buffer; readonly rangeEnd: Buffer } {
  return { key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix.slice(0, -1)}0`) };
}
