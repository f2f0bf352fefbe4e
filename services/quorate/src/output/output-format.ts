import { printable } from "@quorate/base";
import stringWidth from "fast-string-width";
import { ToolExit, usageError } from "../terminal/command-error";
import { goQuoted } from "./go-quote";

/**
 * "simple" is for people and pipes, and "table" for people. "json" and "fields" are for scripts, in etcdctl's
 * format.
 */
export type OutputFormat = "simple" | "json" | "fields" | "table";

const FORMATS: readonly string[] = ["simple", "json", "fields", "table"] satisfies OutputFormat[];

/**
 * Parses `-w`.
 *
 * @throws {CommandError} The format is unknown.
 */
export function parseOutputFormat(text = "simple"): OutputFormat {
  if (FORMATS.includes(text)) return text as OutputFormat;
  throw usageError(`-w "${text}" is not one of ${FORMATS.join(", ")}.`, ToolExit.UNSUPPORTED);
}

/**
 * Returns true for `-w json`. It is for commands that print either JSON or readable text.
 *
 * @throws {CommandError} The format is "fields", or unknown.
 */
export function wantsJson({ writeOut }: { readonly writeOut?: string }): boolean {
  const format = parseOutputFormat(writeOut);
  if (format === "fields") throw usageError('-w "fields" is not one of simple, json, table.');
  return format === "json";
}

export type Json = string | number | bigint | boolean | null | undefined | readonly Json[] | JsonObject;

export interface JsonObject {
  readonly [name: string]: Json;
}

/**
 * Writes a line of JSON without `undefined` fields. 64-bit ids are numbers, as in etcdctl, and many JSON
 * readers round them.
 */
export function jsonLine(value: Json): Uint8Array {
  return textLine(jsonText(value));
}

/**
 * Like {@link jsonLine}, for an object whose last field `name` is a long list. Only one chunk of the text is
 * in memory at a time.
 */
export function* jsonLineChunks<T>(
  fields: JsonObject,
  name: string,
  items: readonly T[],
  jsonOf: (item: T) => Json,
): Generator<Uint8Array, void> {
  yield jsonLine({ ...fields, [name]: [] }).subarray(0, -"]}\n".length);
  yield* renderInChunks(items, (item, index) =>
    Buffer.from((index > 0 ? "," : "") + printable(jsonText(jsonOf(item)))),
  );
  yield textLine("]}");
}

const CHUNK_BYTES = 64 * 1024;

/**
 * Renders the items one by one, and joins them into chunks that are large enough to be worth a system call.
 */
export function* renderInChunks<T>(
  items: readonly T[],
  render: (item: T, index: number) => Uint8Array,
): Generator<Uint8Array, void> {
  let chunk: Uint8Array[] = [];
  let bytes = 0;
  for (const [index, item] of items.entries()) {
    chunk.push(render(item, index));
    bytes += chunk.at(-1)!.length;
    if (bytes < CHUNK_BYTES && index < items.length - 1) continue;
    yield Buffer.concat(chunk);
    chunk = [];
    bytes = 0;
  }
}

/** TypeScript's types lack this function. */
const { rawJSON } = JSON as JSON & { readonly rawJSON: (text: string) => object };

function jsonText(value: Json): string {
  return JSON.stringify(value ?? null, (_name, inner: Json) =>
    typeof inner === "bigint" ? rawJSON(`${inner}`) : inner,
  );
}

/** Removes zero, empty and missing fields, as Go's `omitempty` does. */
export function withoutZeros(fields: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isZero(value)));
}

function isZero(value: Json): boolean {
  return isList(value) ? value.length === 0 : value !== null && !value;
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

/**
 * Formats one line, with all control characters escaped. All readable output goes through here or through
 * {@link table}.
 */
export function textLine(text: string): Uint8Array {
  return textLines([text]);
}

export function textLines(lines: readonly string[]): Uint8Array {
  return Buffer.from(lines.map((line) => `${printable(line)}\n`).join(""), "utf8");
}

/** A table cell: one line, or several. */
type Cell = string | readonly string[];

/** Writes rows in a frame. Each column is as wide as its widest line is on a terminal. */
export function table(head: readonly string[], rows: readonly (readonly Cell[])[]): Uint8Array {
  const [top, ...body] = [head, ...rows].map((row) => row.map((cell) => [cell].flat().map(printable)));
  const widths: number[] = [];
  for (const row of [top!, ...body])
    row.forEach((lines, column) => {
      widths[column] = lines.reduce((widest, line) => Math.max(widest, widthOf(line)), widths[column] ?? 0);
    });
  const rule = (left: string, middle: string, right: string): Uint8Array =>
    Buffer.from(`${left}${widths.map((width) => "─".repeat(width + 2)).join(middle)}${right}\n`);
  const renderRow = (row: readonly (readonly string[])[]): Uint8Array => {
    let text = "";
    for (let line = 0; line === 0 || row.some((lines) => line < lines.length); line += 1)
      text += `│ ${widths.map((width, column) => padded(row[column]?.[line] ?? "", width)).join(" │ ")} │\n`;
    return Buffer.from(text);
  };
  const middle = body.length === 0 ? [] : [rule("├", "┼", "┤")];
  return Buffer.concat([
    rule("┌", "┬", "┐"),
    renderRow(top!),
    ...middle,
    ...body.map(renderRow),
    rule("└", "┴", "┘"),
  ]);
}

function padded(line: string, width: number): string {
  return line + " ".repeat(width - widthOf(line));
}

function widthOf(line: string): number {
  return /[^ -~]/.test(line) ? stringWidth(line) : line.length;
}
