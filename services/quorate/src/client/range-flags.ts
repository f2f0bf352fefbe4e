import {
  between,
  everyKey,
  exactly,
  prefix,
  startingAt,
  type Bytes,
  type KeyRange,
  type RangeOptions,
  type SortTarget,
} from "@quorate/client";
import { ToolExit, usageError } from "../terminal/command-error";
import { shellQuote } from "../terminal/command-name";
import { parseWholeNumber } from "../terminal/whole-number";
import { bytesToArg } from "../terminal/arg-bytes";
import type { Dialect } from "./dialect";

/** The flags that extend a key to a range of keys. */
export interface KeyFlags {
  readonly prefix?: boolean;
  readonly fromKey?: boolean;
  readonly rangeEnd?: Bytes;
  /** Confirms that the key means exactly one key, although it looks like a prefix or a pattern. */
  readonly exact?: boolean;
}

export interface DeleteFlags extends KeyFlags {
  /** Confirms that the second argument is the end of a range to delete. */
  readonly range?: boolean;
  readonly all?: boolean;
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

export const REVISION_BOUND_FLAGS: readonly string[] = [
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

/**
 * Returns the key range that a key and the range flags select.
 *
 * @param rangeEndArgument The argument after the key.
 * @throws {CommandError} `rangeEndArgument` and the flags contradict each other, or the key is empty.
 */
export function keyRange(key: Bytes, flags: KeyFlags, rangeEndArgument?: Bytes): KeyRange {
  if (rangeEndArgument !== undefined && flags.rangeEnd !== undefined)
    throw usageError("The end of the range is given twice.");
  const rangeEnd = rangeEndArgument ?? flags.rangeEnd;
  const rangeSelectors = [flags.prefix === true, flags.fromKey === true, rangeEnd !== undefined].filter(
    Boolean,
  );
  if (rangeSelectors.length > 1)
    throw usageError("--prefix, --from-key and --range-end exclude one another.");
  if (flags.exact === true && rangeSelectors.length > 0)
    throw usageError("--exact means one key, and not a range.");
  if (flags.prefix === true) return key.length === 0 ? everyKey() : prefix(key);
  if (flags.fromKey === true) return key.length === 0 ? everyKey() : startingAt(key);
  if (key.length === 0) throw usageError("The key is empty. Use --prefix for all keys.", ToolExit.FAILED);
  // As in etcdctl, an empty range end selects only the key itself. If the empty range end were sent to the
  // cluster, it would select this key and all following keys.
  return rangeEnd?.length ? between(key, rangeEnd) : exactly(key);
}

/**
 * Guards against a forgotten `--prefix`.
 *
 * @throws {CommandError} The range is one key that looks like a prefix or a pattern, and `--exact` doesn't
 *   confirm it.
 */
export function refusePrefixAsKey({ start, end }: KeyRange, { exact }: KeyFlags): void {
  const key = bytesToArg(Buffer.from(start));
  if (end !== undefined || exact === true || !/[/*>]$/.test(key)) return;
  const likelyPrefix = key.replace(/[*>]$/, "");
  const advice =
    likelyPrefix === ""
      ? "There are no wildcards."
      : `For all keys that begin with it, write --prefix ${shellQuote(likelyPrefix)}.`;
  throw usageError(`${shellQuote(key)} means one key. ${advice} For this one key, add --exact.`);
}

/**
 * Returns the key range that `del` deletes.
 *
 * @param rangeEndArgument The argument after the key.
 * @throws {CommandError} The arguments would delete more keys than they seem to name.
 */
export function deletedRange(
  key: Bytes | undefined,
  flags: DeleteFlags,
  rangeEndArgument: Bytes | undefined,
  dialect: Dialect,
): KeyRange {
  if (flags.all === true) {
    if ((key ?? flags.rangeEnd ?? flags.prefix ?? flags.fromKey ?? flags.range ?? flags.exact) !== undefined)
      throw usageError("--all deletes every key. It takes no key and no range.");
    return everyKey();
  }
  if (key === undefined) throw usageError("The key is missing.");
  if (dialect === "etcdctl") return keyRange(key, flags, rangeEndArgument);
  if (key.length === 0) throw usageError("The key is empty. To delete every key, give only --all.");
  const rangeEnd = rangeEndArgument ?? flags.rangeEnd;
  if (rangeEnd?.length === 0)
    throw usageError("The end of the range is empty. To delete a key and all after it, use --from-key.");
  const range = keyRange(key, flags, rangeEndArgument);
  if (rangeEndArgument !== undefined && flags.range !== true)
    throw usageError(
      "del takes one key. Delete each key by a del of its own, or add --range to delete all keys from the first up to the second.",
    );
  if (flags.range === true && range.end === undefined)
    throw usageError("--range needs the end of the range.");
  refusePrefixAsKey(range, flags);
  return range;
}

/**
 * Converts the flags of `get` to the client's options.
 *
 * @throws {CommandError} A flag has an invalid value.
 */
export function rangeOptions(flags: GetFlags, dialect: Dialect = "quorate"): RangeOptions {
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
  const order = parseSortOrder(flags.order);
  return {
    revision: parseNonZeroFlag("--rev", flags.rev),
    // In etcdctl, `--limit 0` means no limit, so that dialect accepts 0.
    limit: parseNonZeroFlag("--limit", flags.limit, dialect === "etcdctl" ? 0 : 1),
    keysOnly: flags.keysOnly ?? false,
    countOnly: flags.countOnly ?? false,
    serializable: isSerializable(flags.consistency),
    minModRevision: parseNonZeroFlag("--min-mod-rev", flags.minModRev),
    maxModRevision: parseNonZeroFlag("--max-mod-rev", flags.maxModRev),
    minCreateRevision: parseNonZeroFlag("--min-create-rev", flags.minCreateRev),
    maxCreateRevision: parseNonZeroFlag("--max-create-rev", flags.maxCreateRev),
    sortBy,
    order,
  };
}

/**
 * Parses a numeric flag. Returns `undefined` if the flag is missing or 0.
 *
 * @throws {CommandError} The value isn't an integer of at least `min`.
 */
export function parseNonZeroFlag(flag: string, text: string | undefined, min = 0): number | undefined {
  return text === undefined ? undefined : parseWholeNumber(flag, text, { min }) || undefined;
}

function parseSortOrder(text: string | undefined): RangeOptions["order"] {
  if (!text) return undefined;
  if (text.toUpperCase() === "ASCEND") return "ascending";
  if (text.toUpperCase() === "DESCEND") return "descending";
  throw usageError(`--order "${text}" is neither ASCEND nor DESCEND.`, ToolExit.UNSUPPORTED);
}

/**
 * Parses `--consistency`, and returns true for a serializable read.
 *
 * @throws {CommandError} The value is neither `l` nor `s`.
 */
export function isSerializable(consistency = "l"): boolean {
  if (consistency !== "l" && consistency !== "s") {
    throw usageError(
      `--consistency "${consistency}" is neither l (linearizable) nor s (serializable).`,
      ToolExit.UNSUPPORTED,
    );
  }
  return consistency === "s";
}
