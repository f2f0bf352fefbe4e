import { printable } from "@quorate/base";
import {
  KeyValue,
  type DeleteResult,
  type KeyVersion,
  type OperationResult,
  type PutResult,
  type RangeResult,
  type TransactionResult,
  type WatchEvent,
} from "@quorate/client";
import type { Command } from "commander";
import { goBoolean } from "@quorate/member";
import type { OutputFormat } from "./output-format";

export interface HexFlags {
  readonly hex?: boolean;
}

/** Every kind of result that can contain keys and values to print. */
type AnyResult =
  PutResult | RangeResult | DeleteResult | TransactionResult | OperationResult | WatchEvent | KeyVersion;

export function addHexOption(command: Command): Command {
  return command.option("--hex", "print the bytes of keys and values in hexadecimal; only for -w simple");
}

export function wantsHex({ hex }: HexFlags): boolean {
  return hex ?? goBoolean(process.env["ETCDCTL_HEX"] ?? "") ?? false;
}

/**
 * Returns a function that escapes the keys and values of a result for printing. Only the "simple" format
 * needs that: `--hex` escapes all bytes, and on a terminal control characters are escaped. Otherwise the raw
 * bytes are printed, as in etcdctl.
 */
export function resultEscaper(
  flags: HexFlags,
  format: OutputFormat,
  isTerminal = process.stdout.isTTY,
): <T extends AnyResult>(result: T) => T {
  const printsHex = wantsHex(flags);
  if (format !== "simple" || !(printsHex || isTerminal)) return (result) => result;
  return (result) => escapeResult(result, printsHex ? escapeAsHex : escapeForTerminal);
}

type KeyValueEscaper = (kv: KeyValue) => { readonly key: string; readonly value: string };

function escapeResult<T extends AnyResult>(result: T, escaper: KeyValueEscaper): T {
  const escapeIfPresent = (kv: KeyValue | undefined): KeyValue | undefined =>
    kv && escapeKeyValue(kv, escaper);
  return {
    ...result,
    ...("keyValue" in result && { keyValue: escapeIfPresent(result.keyValue) }),
    ...("keyValues" in result && { keyValues: result.keyValues.map(escapeIfPresent) }),
    ...("previous" in result && {
      previous: isList(result.previous)
        ? result.previous.map(escapeIfPresent)
        : escapeIfPresent(result.previous),
    }),
    ...("results" in result && {
      results: result.results.map((nestedResult) => escapeResult(nestedResult, escaper)),
    }),
  };
}

/** Renders only the values of a range result, each on its own line. */
export function valueLines({ keyValues }: RangeResult): Uint8Array {
  const newline = Buffer.from("\n");
  return Buffer.concat(keyValues.flatMap(({ value }) => [value, newline]));
}

function escapeKeyValue(kv: KeyValue, escaper: KeyValueEscaper): KeyValue {
  const { key, value } = escaper(kv);
  const { createRevision, modRevision, version, lease } = kv;
  const bytes = { key: Buffer.from(key), value: Buffer.from(value) };
  return new KeyValue({ ...bytes, createRevision, modRevision, version, lease });
}

/**
 * Escapes control characters for a terminal. Values keep their line breaks and tabs, because a value may be a
 * multi-line document.
 */
const escapeForTerminal: KeyValueEscaper = ({ keyText, text }) => ({
  key: printable(keyText),
  value: text.replace(/[^\n\t]+/g, printable),
});

/** Escapes all bytes as `etcdctl --hex` prints them: `\x61\x62`. */
const escapeAsHex: KeyValueEscaper = ({ key, value }) => ({
  key: toHexEscapes(key),
  value: toHexEscapes(value),
});

function toHexEscapes(bytes: Uint8Array): string {
  return bytes.toHex().replace(/../g, "\\x$&");
}

function isList(previous: KeyValue | readonly KeyValue[] | undefined): previous is readonly KeyValue[] {
  return Array.isArray(previous);
}
