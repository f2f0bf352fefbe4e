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
  REVISION_BOUNDS,
  type DeleteFlags,
  type GetFlags,
} from "./range-flags";
import { trimGoSpace, unquote, splitLine } from "./txn-args";
import { wholeNumber } from "../terminal/whole-number";

export interface TransactionRules {
  readonly dialect: Dialect;
  /** Allows writes in the third block although the second is empty. */
  readonly elseOnly?: boolean;
  /** Called for each put that keeps the lease of its key by default. */
  readonly keepsLease?: KeepsLease;
}

/**
 * Decodes a file as editors save it. Unless it is UTF-16, its bytes are kept, and so is a CR in a file whose
 * lines end with LF.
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
  const [conditions = [], then = [], otherwise = [], ...extraBlocks] = blocks;
  const surplus = extraBlocks.flat()[0];
  if (surplus !== undefined) {
    throw usageError(
      `txn: "${surplus}" comes after the third block. An empty line ends a block.`,
      ToolExit.INVALID_INPUT,
    );
  }
  const plan = {
    conditions: parseLines(conditions, parseCondition),
    then: parseLines(then, (line) => parseOperation(line, rules)),
    otherwise: parseLines(otherwise, (line) => parseOperation(line, rules)),
  };
  const write = then.length === 0 ? otherwise.find((line) => splitLine(line)[0] !== "get") : undefined;
  if (write !== undefined && rules.dialect === "quorate" && rules.elseOnly !== true)
    throw usageError(
      `txn: "${write}" follows two empty lines, so it would run only if a condition fails. Remove one of them, or add --else-only.`,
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
 * Matches a condition such as `mod("key") = "0"`. The value may not begin like an operator, so that `>=`
 * isn't read as `>`.
 */
const CONDITION =
  /^(\w+)\s*\(\s*("[^"\\]*(?:\\.[^"\\]*)*"|'[^']*'|`[^`]*`|[^"()\s]+)\s*\)\s*(=|!=|<|>)\s*([^\s=<>].*)$/s;

function parseCondition(line: string): Condition {
  const [, target, quotedKey = "", sign, quotedValue = ""] = CONDITION.exec(line) ?? [];
  if (target === undefined)
    throw usageError('This is not a condition like mod("key") = "0", with =, !=, < or >.');
  const key = argToBytes(operand(quotedKey));
  const operator = sign as CompareOperator;
  const value = operand(quotedValue);
  switch (target.toLowerCase()) {
    case "ver":
    case "version":
      return compare.version(key, operator, wholeNumber("The value", value, { min: -Infinity }));
    case "c":
    case "create":
      return compare.createRevision(key, operator, wholeNumber("The value", value, { min: -Infinity }));
    case "m":
    case "mod":
      return compare.modRevision(key, operator, wholeNumber("The value", value, { min: -Infinity }));
    case "val":
    case "value":
      return compare.value(key, operator, argToBytes(value));
    case "lease":
      return compare.lease(key, operator, parseLeaseId("The value", value));
    default:
      throw usageError(`"${target}" in this condition is not one of version, create, mod, value, lease.`);
  }
}

/**
 * Unquotes the key or value of a condition. etcdctl accepts Go's backquotes in conditions, but not in
 * operations.
 */
function operand(text: string): string {
  return /^`([^`]*)`$/.exec(text)?.[1] ?? unquote(text);
}

/**
 * Flags with a value: `--limit=5` or `--limit 5`. The others are switches: `--prefix` or `--prefix=false`.
 */
const VALUE_FLAGS = new Set(["lease", "limit", "rev", "sort-by", "order", "consistency", ...REVISION_BOUNDS]);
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
      ...REVISION_BOUNDS,
    ],
  ],
  ["del", ["prefix", "from-key", "prev-kv", "range"]],
]);
/** The flags that etcdctl lacks. */
const QUORATE_ONLY_FLAGS: ReadonlyMap<string, readonly string[]> = new Map([
  ["get", ["exact"]],
  ["del", ["exact", "all"]],
]);

function parseOperation(line: string, { dialect, keepsLease }: TransactionRules): Operation {
  const [verb = "", ...args] = splitLine(line);
  const etcdctlFlags = OPERATION_FLAGS.get(verb);
  if (etcdctlFlags === undefined) throw usageError("It does not begin with put, get or del.");
  const allowed = [...etcdctlFlags, ...((dialect === "quorate" && QUORATE_ONLY_FLAGS.get(verb)) || [])];
  const { flags, positional, flagLikeArg } = splitArgs(args, allowed);
  const [key, second, ...surplus] = positional.map(argToBytes);
  if (surplus.length > 0) throw usageError("It has too many words. Put text with spaces in quotes.");
  // A misspelt flag must not become the start of a range.
  if (verb !== "put" && second !== undefined && flagLikeArg !== undefined)
    throw usageError(`${flagLikeArg} is not a flag. If it is a key, write -- before it.`);
  if (verb === "del")
    return operation.deleteRange(deletedRange(key, flags, second, dialect), {
      previous: flags.prevKv ?? false,
    });
  if (key === undefined) throw usageError("It names no key.");
  if (verb === "put") {
    if (second === undefined && flags.ignoreValue !== true) throw usageError("It names no value.");
    const keepsCurrentLease = keepsLeaseByDefault(flags, dialect) && keepsLease?.(key) === true;
    return operation.put(key, second ?? "", {
      ...putOptions(flags, second),
      ...(keepsCurrentLease && { ignoreLease: true }),
    });
  }
  const range = keyRange(key, flags, second);
  if (dialect === "quorate") refusePrefixAsKey(range, flags);
  return operation.range(range, rangeOptions(flags, dialect));
}

interface SplitArgs {
  readonly flags: PutFlags & GetFlags & DeleteFlags;
  readonly positional: readonly string[];
  /** The first positional argument before `--` that begins with a dash. */
  readonly flagLikeArg: string | undefined;
}

function splitArgs(args: readonly string[], allowed: readonly string[]): SplitArgs {
  const flags: Record<string, string | boolean> = {};
  const positional: string[] = [];
  let index = 0;
  for (; index < args.length && args[index] !== "--"; index += 1) {
    const [, name, value] = /^--([a-z][a-z-]*)(?:=(.*))?$/s.exec(args[index]!) ?? [];
    if (name === undefined) {
      positional.push(args[index]!);
      continue;
    }
    if (!allowed.includes(name)) throw usageError(`--${name} is not one of --${allowed.join(", --")}.`);
    const takesNext = value === undefined && VALUE_FLAGS.has(name);
    if (takesNext) index += 1;
    const field = name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
    flags[field] = flagValue(name, takesNext ? (args[index] ?? "") : value);
  }
  const flagLikeArg = positional.find((arg) => /^-./s.test(arg));
  return { flags, positional: [...positional, ...args.slice(index + 1)], flagLikeArg };
}

function flagValue(name: string, text = "true"): string | boolean {
  const value = VALUE_FLAGS.has(name) ? unquote(text) : goBoolean(text);
  if (value === undefined) throw usageError(`--${name} "${text}" is neither true nor false.`);
  return value;
}
