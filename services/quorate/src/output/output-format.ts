import { printable } from "@quorate/base";
import stringWidth from "fast-string-width";
import { ToolExit, usageError } from "../terminal/command-error";
import { goQuoted } from "./go-quote";

/**
 * The values of `-w`. "simple" is for people and pipes, and "table" is for people. "json" and "fields" are
 * for scripts, and match etcdctl's output.
 */
export type OutputFormat = "simple" | "json" | "fields" | "table";

const OUTPUT_FORMATS: readonly string[] = ["simple", "json", "fields", "table"] satisfies OutputFormat[];

/**
 * Parses `-w`.
 *
 * @throws {CommandError} The format is unknown.
 */
export function parseOutputFormat(text = "simple"): OutputFormat {
  if (OUTPUT_FORMATS.includes(text)) return text as OutputFormat;
  throw usageError(`-w "${text}" is not one of ${OUTPUT_FORMATS.join(", ")}.`, ToolExit.UNSUPPORTED);
}

/**
 * Returns true for `-w json`. Used by commands that print either JSON or human-readable text.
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
 * Renders a value as one line of JSON, without `undefined` fields. As in etcdctl, 64-bit ids are written as
 * JSON numbers, although many JSON parsers round such numbers.
 */
export function jsonLine(value: Json): Uint8Array {
  return textLine(jsonText(value));
}

/**
 * Like {@link jsonLine}, for an object whose last field (`listFieldName`) is a long list. Only one chunk of
 * the text is in memory at a time.
 */
export function* jsonLineChunks<T>(
  fields: JsonObject,
  listFieldName: string,
  items: readonly T[],
  itemToJson: (item: T) => Json,
): Generator<Uint8Array, void> {
  yield jsonLine({ ...fields, [listFieldName]: [] }).subarray(0, -"]}\n".length);
  yield* renderInChunks(items, (item, index) =>
    Buffer.from((index > 0 ? "," : "") + printable(jsonText(itemToJson(item)))),
  );
  yield textLine("]}");
}

const OUTPUT_CHUNK_BYTES = 64 * 1024;

/**
 * Renders the items one by one, and joins them into chunks that are large enough to be worth a system call.
 */
export function* renderInChunks<T>(
  items: readonly T[],
  render: (item: T, index: number) => Uint8Array,
): Generator<Uint8Array, void> {
  let chunkParts: Uint8Array[] = [];
  let chunkBytes = 0;
  for (const [index, item] of items.entries()) {
    chunkParts.push(render(item, index));
    chunkBytes += chunkParts.at(-1)!.length;
    if (chunkBytes < OUTPUT_CHUNK_BYTES && index < items.length - 1) continue;
    yield Buffer.concat(chunkParts);
    chunkParts = [];
    chunkBytes = 0;
  }
}

/** `JSON.rawJSON` exists at runtime, but is missing from TypeScript's type definitions. */
const { rawJSON } = JSON as JSON & { readonly rawJSON: (text: string) => object };

function jsonText(value: Json): string {
  return JSON.stringify(value ?? null, (_name, propertyValue: Json) =>
    typeof propertyValue === "bigint" ? rawJSON(`${propertyValue}`) : propertyValue,
  );
}

/** Removes zero, empty and missing fields, as Go's `omitempty` does. */
export function withoutZeros(fields: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => !isZeroOrEmpty(value)));
}

function isZeroOrEmpty(value: Json): boolean {
  return isList(value) ? value.length === 0 : value !== null && !value;
}

function isList(value: Json): value is readonly Json[] {
  return Array.isArray(value);
}

/** One line of the `-w fields` output format. */
export type Field = readonly [name: string, value: string | Uint8Array | number | bigint | boolean];

/** Renders the `-w fields` format: one line for each field, with strings in quotes. */
export function fieldLines(fields: readonly Field[]): Uint8Array {
  return Buffer.from(fields.map(([name, value]) => `"${name}" : ${fieldText(value)}\n`).join(""), "utf8");
}

function fieldText(value: Field[1]): string {
  return typeof value === "string" || value instanceof Uint8Array ? goQuoted(value) : String(value);
}

/**
 * Renders the result of a command that etcdctl doesn't have. The simple format prints `simpleFormatText`, and
 * the other formats print `counts`.
 */
export function renderCounts(
  simpleFormatText: string,
  counts: Readonly<Record<string, number>>,
  format: OutputFormat,
): Uint8Array {
  switch (format) {
    case "simple":
      return textLine(simpleFormatText);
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
 * Renders one line of text, with all control characters escaped. All human-readable output goes through this
 * function or through {@link table}.
 */
export function textLine(text: string): Uint8Array {
  return textLines([text]);
}

export function textLines(lines: readonly string[]): Uint8Array {
  return Buffer.from(lines.map((line) => `${printable(line)}\n`).join(""), "utf8");
}

/** A table cell: one line, or several. */
type Cell = string | readonly string[];

/**
 * Renders rows as a table with borders. Each column is as wide as its widest line, measured in terminal
 * columns.
 */
export function table(columnTitles: readonly string[], rows: readonly (readonly Cell[])[]): Uint8Array {
  const [headerRow, ...bodyRows] = [columnTitles, ...rows].map((row) =>
    row.map((cell) => [cell].flat().map(printable)),
  );
  const columnWidths: number[] = [];
  for (const row of [headerRow!, ...bodyRows])
    row.forEach((lines, column) => {
      columnWidths[column] = lines.reduce(
        (widest, line) => Math.max(widest, displayWidth(line)),
        columnWidths[column] ?? 0,
      );
    });
  const borderLine = (left: string, middle: string, right: string): Uint8Array =>
    Buffer.from(`${left}${columnWidths.map((width) => "─".repeat(width + 2)).join(middle)}${right}\n`);
  const renderRow = (row: readonly (readonly string[])[]): Uint8Array => {
    let text = "";
    for (let lineIndex = 0; lineIndex === 0 || row.some((lines) => lineIndex < lines.length); lineIndex += 1)
      text += `│ ${columnWidths.map((width, column) => padToWidth(row[column]?.[lineIndex] ?? "", width)).join(" │ ")} │\n`;
    return Buffer.from(text);
  };
  const headerSeparator = bodyRows.length === 0 ? [] : [borderLine("├", "┼", "┤")];
  return Buffer.concat([
    borderLine("┌", "┬", "┐"),
    renderRow(headerRow!),
    ...headerSeparator,
    ...bodyRows.map(renderRow),
    borderLine("└", "┴", "┘"),
  ]);
}

function padToWidth(line: string, width: number): string {
  return line + " ".repeat(width - displayWidth(line));
}

function displayWidth(line: string): number {
  return /[^ -~]/.test(line) ? stringWidth(line) : line.length;
}
