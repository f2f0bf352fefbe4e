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

type AnyResult =
  PutResult | RangeResult | DeleteResult | TransactionResult | OperationResult | WatchEvent | KeyVersion;

export function hexOption(command: Command): Command {
  return command.option("--hex", "print the bytes of keys and values in hexadecimal; only for -w simple");
}

export function wantsHex({ hex }: HexFlags): boolean {
  return hex ?? goBoolean(process.env["ETCDCTL_HEX"] ?? "") ?? false;
}

/**
 * Returns the function that prepares results for the output. As in etcdctl, a pipe gets the bytes of keys and
 * values, and the other formats ignore `--hex`. A terminal gets no control characters.
 */
export function resultEscaper(
  flags: HexFlags,
  format: OutputFormat,
  isTerminal = process.stdout.isTTY,
): <T extends AnyResult>(result: T) => T {
  const hex = wantsHex(flags);
  if (format !== "simple" || !(hex || isTerminal)) return (result) => result;
  return (result) => escapeResult(result, hex ? inHex : forTerminal);
}

type Escaping = (kv: KeyValue) => { readonly key: string; readonly value: string };

function escapeResult<T extends AnyResult>(result: T, escaping: Escaping): T {
  const escapeOne = (kv: KeyValue | undefined): KeyValue | undefined => kv && escapeKeyValue(kv, escaping);
  return {
    ...result,
    ...("keyValue" in result && { keyValue: escapeOne(result.keyValue) }),
    ...("keyValues" in result && { keyValues: result.keyValues.map(escapeOne) }),
    ...("previous" in result && {
      previous: isList(result.previous) ? result.previous.map(escapeOne) : escapeOne(result.previous),
    }),
    ...("results" in result && { results: result.results.map((inner) => escapeResult(inner, escaping)) }),
  };
}

/** Writes each value on a line. */
export function valueLines({ keyValues }: RangeResult): Uint8Array {
  const newline = Buffer.from("\n");
  return Buffer.concat(keyValues.flatMap(({ value }) => [value, newline]));
}

function escapeKeyValue(kv: KeyValue, escaping: Escaping): KeyValue {
  const { key, value } = escaping(kv);
  const { createRevision, modRevision, version, lease } = kv;
  const bytes = { key: Buffer.from(key), value: Buffer.from(value) };
  return new KeyValue({ ...bytes, createRevision, modRevision, version, lease });
}

/**
 * Escapes control characters for a terminal. A value may be a document, so it keeps its line breaks and tabs.
 */
const forTerminal: Escaping = ({ keyText, text }) => ({
  key: printable(keyText),
  value: text.replace(/[^\n\t]+/g, printable),
});

/** Escapes all bytes as `etcdctl --hex` prints them: `\x61\x62`. */
const inHex: Escaping = ({ key, value }) => ({ key: hexOf(key), value: hexOf(value) });

function hexOf(bytes: Uint8Array): string {
  return bytes.toHex().replace(/../g, "\\x$&");
}

function isList(previous: KeyValue | readonly KeyValue[] | undefined): previous is readonly KeyValue[] {
  return Array.isArray(previous);
}
