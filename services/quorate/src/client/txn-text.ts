import { decodeTextFile, detectTextEncoding } from "@quorate/base";
import {
  compare,
  operation,
  type CompareOperator,
  type Condition,
  type Operation,
  type TransactionPlan,
} from "@quorate/client";
import { CommandError, ToolExit, usageError } from "../terminal/command-error";
import { goBoolean } from "@quorate/member";
import { argToBytes, bytesToArg } from "../terminal/arg-bytes";
import { parseLeaseId } from "../connection/cluster-command";
import type { Dialect } from "./dialect";
import type { KeepsLease } from "./kept-leases";
import { keepsLeaseByDefault, putOptions, type PutFlags } from "./put-flags";
import {
  deletedRange,
  keyRange,
  rangeOptions,
  refusePrefixAsKey,
  REVISION_BOUND_FLAGS,
  type DeleteFlags,
  type GetFlags,
} from "./range-flags";
import { trimGoSpace, unquote, splitTxnLine } from "./txn-args";
import { parseWholeNumber } from "../terminal/whole-number";

/** The options for parsing the text of a transaction. */
export interface TransactionRules {
  readonly dialect: Dialect;
  /**
   * Allows writes in the transaction's failure branch (the third block) even if the success branch (the
   * second block) is empty.
   */
  readonly elseOnly?: boolean;
  /**
   * Called for each put that has no flag about its lease. Returns true if the put must keep the key's current
   * lease.
   */
  readonly keepsLease?: KeepsLease;
}

/**
 * Decodes the bytes of a transaction file, which an editor may have saved in various forms. UTF-16 is
 * converted. In any other file all bytes are preserved, with one exception: if the file has no LF, each CR
 * becomes an LF.
 */
export function transactionText(bytes: Buffer): string {
  if (detectTextEncoding(bytes) !== "utf-8") return decodeTextFile(bytes);
  const text = bytesToArg(bytes);
  return text.includes("\n") ? text : text.replaceAll("\r", "\n");
}

/**
 * Parses a transaction in etcdctl's format. It has three blocks, each followed by an empty line: conditions,
 * operations if all conditions hold, and operations if not.
 *
 * ```text
 * mod("lock") = "0"
 *
 * put lock "me"
 *
 * get lock
 * ```
 *
 * @throws {CommandError} A line is invalid. The message quotes it.
 */
export function parseTransaction(
  text: string,
  rules: TransactionRules = { dialect: "quorate" },
): TransactionPlan {
  const blocks: string[][] = [[]];
  for (const line of text
    .replace(/^\ufeff/, "")
    .split("\n")
    .map(trimGoSpace)) {
    if (line !== "") blocks.at(-1)!.push(line);
    else blocks.push([]);
  }
  const [conditionLines = [], successLines = [], failureLines = [], ...extraBlocks] = blocks;
  const firstExtraLine = extraBlocks.flat()[0];
  if (firstExtraLine !== undefined) {
    throw usageError(
      `txn: "${firstExtraLine}" comes after the third block. An empty line ends a block.`,
      ToolExit.INVALID_INPUT,
    );
  }
  const plan = {
    conditions: parseLines(conditionLines, parseCondition),
    then: parseLines(successLines, (line) => parseOperation(line, rules)),
    otherwise: parseLines(failureLines, (line) => parseOperation(line, rules)),
  };
  const elseOnlyWriteLine =
    successLines.length === 0 ? failureLines.find((line) => splitTxnLine(line)[0] !== "get") : undefined;
  if (elseOnlyWriteLine !== undefined && rules.dialect === "quorate" && rules.elseOnly !== true)
    throw usageError(
      `txn: "${elseOnlyWriteLine}" follows two empty lines, so it would run only if a condition fails. Remove one of them, or add --else-only.`,
    );
  return plan;
}

function parseLines<T>(lines: readonly string[], parse: (line: string) => T): T[] {
  return lines.map((line) => {
    try {
      return parse(line);
    } catch (error) {
      throw error instanceof CommandError
        ? usageError(`txn: "${line}": ${error.message}`, ToolExit.INVALID_INPUT)
        : error;
    }
  });
}

/**
 * Matches a condition such as `mod("key") = "0"`. The compared value must not begin with an operator
 * character, so that `>=` isn't read as `>` followed by a value.
 */
const CONDITION_PATTERN =
  /^(\w+)\s*\(\s*("[^"\\]*(?:\\.[^"\\]*)*"|'[^']*'|`[^`]*`|[^"()\s]+)\s*\)\s*(=|!=|<|>)\s*([^\s=<>].*)$/s;

function parseCondition(line: string): Condition {
  const [, comparedField, quotedKey = "", operatorText, quotedValue = ""] =
    CONDITION_PATTERN.exec(line) ?? [];
  if (comparedField === undefined)
    throw usageError('This is not a condition like mod("key") = "0", with =, !=, < or >.');
  const key = argToBytes(unquoteOperand(quotedKey));
  const operator = operatorText as CompareOperator;
  const value = unquoteOperand(quotedValue);
  switch (comparedField.toLowerCase()) {
    case "ver":
    case "version":
      return compare.version(key, operator, parseWholeNumber("The value", value, { min: -Infinity }));
    case "c":
    case "create":
      return compare.createRevision(key, operator, parseWholeNumber("The value", value, { min: -Infinity }));
    case "m":
    case "mod":
      return compare.modRevision(key, operator, parseWholeNumber("The value", value, { min: -Infinity }));
    case "val":
    case "value":
      return compare.value(key, operator, argToBytes(value));
    case "lease":
      return compare.lease(key, operator, parseLeaseId("The value", value));
    default:
      throw usageError(
        `"${comparedField}" in this condition is not one of version, create, mod, value, lease.`,
      );
  }
}

/**
 * Unquotes the key or value of a condition. etcdctl accepts Go's backquotes in conditions, but not in
 * operations.
 */
function unquoteOperand(text: string): string {
  return /^`([^`]*)`$/.exec(text)?.[1] ?? unquote(text);
}

/**
 * The flags that take a value, as in `--limit=5` or `--limit 5`, in a transaction's operations. All other
 * flags of an operation are booleans, as in `--prefix` or `--prefix=false`.
 */
const FLAGS_WITH_VALUE = new Set([
  "lease",
  "limit",
  "rev",
  "sort-by",
  "order",
  "consistency",
  ...REVISION_BOUND_FLAGS,
]);
/** For each operation of a transaction, the flags that etcdctl accepts. */
const OPERATION_FLAGS: ReadonlyMap<string, readonly string[]> = new Map([
  ["put", ["lease", "prev-kv", "ignore-value", "ignore-lease"]],
  [
    "get",
    [
      "prefix",
      "from-key",
      "limit",
      "rev",
      "keys-only",
      "count-only",
      "sort-by",
      "order",
      "consistency",
      ...REVISION_BOUND_FLAGS,
    ],
  ],
  ["del", ["prefix", "from-key", "prev-kv", "range"]],
]);
/** For each operation of a transaction, the additional flags that only `quorate txn` accepts. */
const QUORATE_ONLY_FLAGS: ReadonlyMap<string, readonly string[]> = new Map([
  ["get", ["exact"]],
  ["del", ["exact", "all"]],
]);

function parseOperation(line: string, { dialect, keepsLease }: TransactionRules): Operation {
  const [operationName = "", ...args] = splitTxnLine(line);
  const etcdctlFlags = OPERATION_FLAGS.get(operationName);
  if (etcdctlFlags === undefined) throw usageError("It does not begin with put, get or del.");
  const allowedFlags = [
    ...etcdctlFlags,
    ...((dialect === "quorate" && QUORATE_ONLY_FLAGS.get(operationName)) || []),
  ];
  const { flags, positional, flagLikeArg } = splitArgs(args, allowedFlags);
  const [key, valueOrRangeEnd, ...extraArgs] = positional.map(argToBytes);
  if (extraArgs.length > 0) throw usageError("It has too many words. Put text with spaces in quotes.");
  // Reject a misspelt flag such as `-prefix`, which would otherwise be taken as a bound of a key range.
  if (operationName !== "put" && valueOrRangeEnd !== undefined && flagLikeArg !== undefined)
    throw usageError(`${flagLikeArg} is not a flag. If it is a key, write -- before it.`);
  if (operationName === "del")
    return operation.deleteRange(deletedRange(key, flags, valueOrRangeEnd, dialect), {
      previous: flags.prevKv ?? false,
    });
  if (key === undefined) throw usageError("It names no key.");
  if (operationName === "put") {
    if (valueOrRangeEnd === undefined && flags.ignoreValue !== true) throw usageError("It names no value.");
    const keepsCurrentLease = keepsLeaseByDefault(flags, dialect) && keepsLease?.(key) === true;
    return operation.put(key, valueOrRangeEnd ?? "", {
      ...putOptions(flags, valueOrRangeEnd),
      ...(keepsCurrentLease && { ignoreLease: true }),
    });
  }
  const range = keyRange(key, flags, valueOrRangeEnd);
  if (dialect === "quorate") refusePrefixAsKey(range, flags);
  return operation.range(range, rangeOptions(flags, dialect));
}

interface SplitArgs {
  readonly flags: PutFlags & GetFlags & DeleteFlags;
  readonly positional: readonly string[];
  /** The first positional argument before `--` that begins with a dash. */
  readonly flagLikeArg: string | undefined;
}

function splitArgs(args: readonly string[], allowedFlags: readonly string[]): SplitArgs {
  const flags: Record<string, string | boolean> = {};
  const positional: string[] = [];
  let index = 0;
  for (; index < args.length && args[index] !== "--"; index += 1) {
    const [, name, value] = /^--([a-z][a-z-]*)(?:=(.*))?$/s.exec(args[index]!) ?? [];
    if (name === undefined) {
      positional.push(args[index]!);
      continue;
    }
    if (!allowedFlags.includes(name))
      throw usageError(`--${name} is not one of --${allowedFlags.join(", --")}.`);
    const isValueInNextArg = value === undefined && FLAGS_WITH_VALUE.has(name);
    if (isValueInNextArg) index += 1;
    const camelCaseName = name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
    flags[camelCaseName] = parseFlagValue(name, isValueInNextArg ? (args[index] ?? "") : value);
  }
  const flagLikeArg = positional.find((arg) => /^-./s.test(arg));
  return { flags, positional: [...positional, ...args.slice(index + 1)], flagLikeArg };
}

function parseFlagValue(name: string, text = "true"): string | boolean {
  const value = FLAGS_WITH_VALUE.has(name) ? unquote(text) : goBoolean(text);
  if (value === undefined) throw usageError(`--${name} "${text}" is neither true nor false.`);
  return value;
}
