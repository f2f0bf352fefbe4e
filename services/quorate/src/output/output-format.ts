import { printable } from "@quorate/base";
import Table from "cli-table3";
import { ToolExit, usageError } from "../terminal/command-error";
import { goQuoted } from "./go-quote";

/** "simple" is for people and pipes, and "table" for people. "json" and "fields" are for scripts, in etcdctl's format. */
export type OutputFormat = "simple" | "json" | "fields" | "table";

const FORMATS: readonly string[] = ["simple", "json", "fields", "table"] satisfies OutputFormat[];

/** @throws {CommandError} */
export function parseOutputFormat(text = "simple"): OutputFormat {
  if (FORMATS.includes(text)) return text as OutputFormat;
  throw usageError(`-w "${text}" is not one of ${FORMATS.join(", ")}.`, ToolExit.UNSUPPORTED);
}

/** For commands that print either JSON or a text for people. @throws {CommandError} The format is "fields", or unknown. */
export function wantsJson({ writeOut }: { readonly writeOut?: string }): boolean {
  const format = parseOutputFormat(writeOut);
  if (format === "fields") throw usageError('-w "fields" is not one of simple, json, table.');
  return format === "json";
}

export type Json = string | number | bigint | boolean | null | undefined | readonly Json[] | JsonObject;

export interface JsonObject {
  readonly [name: string]: Json;
}

/** Writes a line of JSON without `undefined` fields. 64-bit ids are numbers, as in etcdctl, and many JSON readers round them. */
export function jsonLine(value: Json): Uint8Array {
  return textLine(jsonText(value));
}

function jsonText(value: Json): string {
  if (typeof value === "bigint") return value.toString();
  if (value === null || typeof value !== "object") return JSON.stringify(value ?? null);
  if (isList(value)) return `[${value.map(jsonText).join(",")}]`;
  const fields = Object.entries(value).filter(([, inner]) => inner !== undefined);
  return `{${fields.map(([name, inner]) => `${JSON.stringify(name)}:${jsonText(inner)}`).join(",")}}`;
}

const ZEROS: ReadonlySet<Json> = new Set([undefined, 0, 0n, "", false]);

/** Removes zero, empty and missing fields, as Go's `omitempty` does. */
export function withoutZeros(fields: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isZero(value)));
}

function isZero(value: Json): boolean {
  return isList(value) ? value.length === 0 : ZEROS.has(value);
}

function isList(value: Json): value is readonly Json[] {
  return Array.isArray(value);
}

export type Field = readonly [name: string, value: string | Uint8Array | number | bigint | boolean];

/** Writes a line for each field, with text in quotes. */
export function fieldLines(fields: readonly Field[]): Uint8Array {
  return Buffer.from(fields.map(([name, value]) => `"${name}" : ${fieldText(value)}\n`).join(""), "utf8");
}

function fieldText(value: Field[1]): string {
  return typeof value === "string" || value instanceof Uint8Array ? goQuoted(value) : String(value);
}

/** Writes a result that etcdctl has no form for: a sentence for people, or its numbers for scripts. */
export function renderCounts(
  sentence: string,
  counts: Readonly<Record<string, number>>,
  format: OutputFormat,
): Uint8Array {
  switch (format) {
    case "simple":
      return textLine(sentence);
    case "json":
      return jsonLine(counts);
    case "fields":
      return fieldLines(Object.entries(counts));
    case "table":
      return table(
        Object.keys(counts).map((name) => name.toUpperCase()),
        [Object.values(counts).map(String)],
      );
  }
}

/** Writes one line, whatever the text holds. All text for people goes through here or through {@link table}. */
export function textLine(text: string): Uint8Array {
  return textLines([text]);
}

export function textLines(lines: readonly string[]): Uint8Array {
  return Buffer.from(lines.map((line) => `${printable(line)}\n`).join(""), "utf8");
}

/** One line, or several. */
type Cell = string | readonly string[];

export function table(head: readonly string[], rows: readonly (readonly Cell[])[]): Uint8Array {
  const rendered = new Table({ head: [...head], style: { head: [], border: [], compact: true } });
  for (const row of rows) rendered.push(row.map((cell) => [cell].flat().map(printable).join("\n")));
  return Buffer.from(`${rendered.toString()}\n`, "utf8");
}
