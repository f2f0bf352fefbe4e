import type { LoadOptions } from "./load";
import { RANGE_KEYS, type Operation } from "./load-operations";
import type { WatchLoadOptions } from "./watch-load";

/** A kind of load that all targets get in turn. */
export type Scenario = { readonly name: string } & (
  { readonly kind: "calls"; readonly load: CallLoad } | { readonly kind: "watch"; readonly load: WatchLoad }
);

export type CallLoad = Pick<LoadOptions, "callers" | "valueBytes" | "keyCount" | "keyFrom"> & {
  readonly operation: Operation;
};

export type WatchLoad = Omit<WatchLoadOptions, "address" | "puts"> & { readonly putsPerSecond: number };

const KIB = 1024;

/**
 * Keys with values of the same size. Each size has its own, so that no put changes what another scenario
 * reads.
 */
const small = { valueBytes: 256, keyCount: 10_000, keyFrom: 0 };
const objects = { valueBytes: 10 * KIB, keyCount: RANGE_KEYS.list + 1, keyFrom: 10_000 };
const large = { keyCount: 1000, keyFrom: 20_000 };

/** The keys that must exist before the first measurement. */
export const filledKeys = [small, objects];

export const scenarios: readonly Scenario[] = [
  ...(["put", "get", "txn-puts"] as const).flatMap((operation) =>
    [1, 10, 100, 1000].map((callers) => calls({ ...small, operation, callers })),
  ),
  ...[2, 10, 100].map((kib) => calls({ ...large, valueBytes: kib * KIB, operation: "put", callers: 10 })),
  ...[
    { kib: 2, callers: 100 },
    { kib: 10, callers: 100 },
    { kib: 10, callers: 1000 },
    { kib: 100, callers: 20 },
  ].map(({ kib, callers }) => calls({ ...large, valueBytes: kib * KIB, operation: "put", callers })),
  ...[1, 10].map((callers) => calls({ ...objects, operation: "list", callers })),
  {
    name: "event of a put, 256 B by 1 caller",
    kind: "watch",
    load: { watchers: 1, keys: "own", callers: 1, putsPerSecond: 100, valueBytes: 256 },
  },
];

function calls(load: CallLoad): Scenario {
  const { operation, callers, valueBytes } = load;
  const size = valueBytes < KIB ? `${valueBytes} B` : `${valueBytes / KIB} KiB`;
  const count = callers === 1 ? "1 caller" : `${callers} callers`;
  return { name: `${operation} ${size} by ${count}`, kind: "calls", load };
}
