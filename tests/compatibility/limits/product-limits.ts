import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";

import { repositoryRoot } from "../../harness/repository";

/** A number in the source code at which the product behaves differently. */
export interface ProductLimit {
  /** The name of the constant or option, such as `DEFAULT_MAX_REQUEST_BYTES`. */
  readonly name: string;
  /** The source file, relative to the repository. */
  readonly file: string;
  readonly value: number;
}

export interface ProductLimits {
  /** Sizes in bytes, of requests, rows, chunks, caches, messages and answers. */
  readonly bytes: readonly ProductLimit[];
  /** Counts, of operations, rows, keys, calls or watchers. */
  readonly counts: readonly ProductLimit[];
}

/** The packages that handle a request, its response or its events. */
const PASSED = [
  ...["base", "lease", "mvcc", "raft", "state-machine", "storage", "storage-rocksdb"],
  ...["transport", "transport-nats", "watch", "wire", "client", "grpc"],
].map((name) => `libs/${name}/src`);
const SERVICES = ["raft-node", "kv-gateway", "watch-fanout"].map((name) => `services/${name}/src`);

const NOT_THE_PRODUCT = /\.(spec|bench|contract|d)\.ts$|(^|\/)testing\//;
/** A name and its number: `RANKING_ROWS_MAX = 10_000;` or `bytesMax: 2 * 1024 * 1024,`. */
const NUMBER_WITH_NAME = /\b([A-Za-z_]\w*)\s*[:=]\s*((?=[\d(])[\d_.()\s*+<-]+?)\s*[,;}]/g;
const IS_TIME = /(_MS|Ms|MS_|Seconds|SECONDS|PERIOD|RETRY|ATTEMPTS|VERSION|FORMAT)/;
const IS_SIZE = /bytes|payload|window_size/i;
const IS_COUNT = /max$|_max_|rows|entries|keys|budget/i;

/** Smaller sizes are those of headers and fields. The powers of two cover them. */
const BYTES_MIN = 1024;
const COUNT_MIN = 8;

let found: readonly ProductLimit[] | undefined;

/** Reads the limits from the source code, so that new and changed limits are tested without an entry here. */
export function productLimits(): ProductLimits {
  const limits = allNumbers().filter(({ name }) => !IS_TIME.test(name));
  return {
    bytes: limits.filter(({ name, value }) => IS_SIZE.test(name) && value >= BYTES_MIN),
    counts: limits.filter(
      ({ name, value }) => !IS_SIZE.test(name) && IS_COUNT.test(name) && value >= COUNT_MIN,
    ),
  };
}

/** The value of the only constant or option with this name. */
export function limitNamed(name: string): number {
  const values = new Set(
    allNumbers()
      .filter((limit) => limit.name === name)
      .map(({ value }) => value),
  );
  const [value] = values;
  if (value === undefined || values.size > 1)
    throw new Error(`The product has ${values.size} limits named ${name}`);
  return value;
}

function allNumbers(): readonly ProductLimit[] {
  found ??= [...PASSED, ...SERVICES].flatMap((directory) =>
    readdirSync(join(repositoryRoot, directory), { recursive: true, encoding: "utf8" })
      .filter((name) => name.endsWith(".ts") && !NOT_THE_PRODUCT.test(name))
      .flatMap((name) => limitsIn(`${directory}/${name}`)),
  );
  return found;
}

function limitsIn(file: string): ProductLimit[] {
  const source = readFileSync(join(repositoryRoot, file), "utf8");
  return [...source.matchAll(NUMBER_WITH_NAME)].flatMap(([, name = "", expression = ""]) => {
    const value = valueOf(expression);
    return value === undefined ? [] : [{ name, file, value }];
  });
}

/** Computes an expression of numbers and operators. `undefined` for any other text. */
function valueOf(expression: string): number | undefined {
  try {
    const value: unknown = runInNewContext(expression);
    return Number.isSafeInteger(value) ? (value as number) : undefined;
  } catch {
    return undefined; // a part of something else, such as a type
  }
}
