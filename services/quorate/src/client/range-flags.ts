import {
  between,
  exactly,
  prefix,
  startingAt,
  type Bytes,
  type KeyRange,
  type RangeOptions,
  type SortTarget,
} from "@quorate/client";
import { ToolExit, usageError } from "../terminal/command-error";
import { wholeNumber } from "../terminal/whole-number";

export interface KeyFlags {
  readonly prefix?: boolean;
  readonly fromKey?: boolean;
  readonly rangeEnd?: Bytes;
}

export interface GetFlags extends KeyFlags {
  readonly rev?: string;
  readonly limit?: string;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
  readonly sortBy?: string;
  readonly order?: string;
  readonly consistency?: string;
  readonly minModRev?: string;
  readonly maxModRev?: string;
  readonly minCreateRev?: string;
  readonly maxCreateRev?: string;
}

export const REVISION_BOUNDS: readonly string[] = [
  "min-mod-rev",
  "max-mod-rev",
  "min-create-rev",
  "max-create-rev",
];

const SORT_TARGETS: Readonly<Record<string, SortTarget>> = {
  CREATE: "create",
  KEY: "key",
  MODIFY: "mod",
  VALUE: "value",
  VERSION: "version",
};

/** @param end The argument after the key. @throws {CommandError} It and the flags contradict each other, or the key is empty. */
export function keyRange(key: Bytes, flags: KeyFlags, end?: Bytes): KeyRange {
  if (end !== undefined && flags.rangeEnd !== undefined)
    throw usageError("The end of the range is given twice.");
  const rangeEnd = end ?? flags.rangeEnd;
  const ways = [flags.prefix === true, flags.fromKey === true, rangeEnd !== undefined].filter(Boolean);
  if (ways.length > 1) throw usageError("--prefix, --from-key and --range-end exclude one another.");
  if (flags.prefix === true) return prefix(key);
  if (flags.fromKey === true) return startingAt(key);
  if (key.length === 0) throw usageError("The key is empty. Use --prefix for all keys.", ToolExit.FAILED);
  // An empty end is no end, as in etcdctl. To the cluster it would mean all keys from this one on.
  return rangeEnd?.length ? between(key, rangeEnd) : exactly(key);
}

/** @throws {CommandError} A flag has an invalid value. */
export function rangeOptions(flags: GetFlags): RangeOptions {
  if (flags.keysOnly === true && flags.countOnly === true) {
    throw usageError("--keys-only and --count-only exclude one another.");
  }
  const sortBy = flags.sortBy === undefined ? undefined : SORT_TARGETS[flags.sortBy.toUpperCase()];
  if (flags.sortBy && sortBy === undefined) {
    throw usageError(
      `--sort-by "${flags.sortBy}" is not one of ${Object.keys(SORT_TARGETS).join(", ")}.`,
      ToolExit.UNSUPPORTED,
    );
  }
  const order = orderOf(flags.order);
  return {
    revision: wholeNumber("--rev", flags.rev),
    limit: wholeNumber("--limit", flags.limit),
    keysOnly: flags.keysOnly ?? false,
    countOnly: flags.countOnly ?? false,
    serializable: isSerializable(flags.consistency),
    minModRevision: wholeNumber("--min-mod-rev", flags.minModRev),
    maxModRevision: wholeNumber("--max-mod-rev", flags.maxModRev),
    minCreateRevision: wholeNumber("--min-create-rev", flags.minCreateRev),
    maxCreateRevision: wholeNumber("--max-create-rev", flags.maxCreateRev),
    sortBy,
    order,
  };
}

function orderOf(text: string | undefined): RangeOptions["order"] {
  if (!text) return undefined;
  if (text.toUpperCase() === "ASCEND") return "ascending";
  if (text.toUpperCase() === "DESCEND") return "descending";
  throw usageError(`--order "${text}" is neither ASCEND nor DESCEND.`, ToolExit.UNSUPPORTED);
}

/** @throws {CommandError} */
export function isSerializable(consistency = "l"): boolean {
  if (consistency !== "l" && consistency !== "s") {
    throw usageError(
      `--consistency "${consistency}" is neither l (linearizable) nor s (serializable).`,
      ToolExit.UNSUPPORTED,
    );
  }
  return consistency === "s";
}
