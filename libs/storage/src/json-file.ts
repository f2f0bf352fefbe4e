/* eslint-disable quorate/no-blocking-calls -- the rule looks at the callers of these functions */
import { readFileSync } from "node:fs";
import { hexId, messageOf } from "@quorate/base";
import { replaceFile } from "@quorate/files";
import type { ZodType } from "zod";
import { StorageFormatError } from "./errors";

/**
 * The format version and schema of one kind of small JSON file. A file without the field `format` has version 1.
 */
export interface JsonFormat<T> {
  /** The format that this build writes, and the newest that it reads. */
  readonly format: number;
  readonly schema: ZodType<T>;
}

/** A file is no JSON, or doesn't fit its schema. The message says what is wrong, without the path. */
export class CorruptJsonError extends Error {
  override readonly name = "CorruptJsonError";
}

/**
 * Reads and validates a JSON file.
 *
 * @returns `undefined` if the file is missing.
 * @throws {CorruptJsonError}
 * @throws {StorageFormatError} A newer build wrote the file.
 */
export function readJsonFile<T>(path: string, jsonFormat: JsonFormat<T>): T | undefined {
  const text = readTextIfExists(path);
  return text === undefined ? undefined : parseStoredJson(text, jsonFormat, path);
}

/**
 * Reads an optional JSON file, and ignores all errors.
 *
 * @returns `undefined` if the file is missing, unreadable, corrupt or written by a newer build.
 */
export function tryReadJsonFile<T>(path: string, jsonFormat: JsonFormat<T>): T | undefined {
  try {
    return readJsonFile(path, jsonFormat);
  } catch {
    return undefined;
  }
}

/**
 * Reads a JSON file, and treats a corrupt one as missing.
 *
 * @returns `undefined` if the file is missing or corrupt.
 * @throws {StorageFormatError} A newer build wrote it.
 */
export function readJsonFileUnlessCorrupt<T>(path: string, jsonFormat: JsonFormat<T>): T | undefined {
  try {
    return readJsonFile(path, jsonFormat);
  } catch (error) {
    if (error instanceof CorruptJsonError) return undefined;
    throw error;
  }
}

/**
 * Parses and validates the text of a JSON file.
 *
 * @param name Names the file in errors.
 * @throws As {@link readJsonFile}.
 */
export function parseStoredJson<T>(text: string, { format, schema }: JsonFormat<T>, name: string): T {
  let content: { readonly format?: unknown } | null;
  try {
    content = JSON.parse(text) as typeof content;
  } catch (error) {
    throw new CorruptJsonError(messageOf(error));
  }
  const storedFormat = content?.format ?? 1;
  if (typeof storedFormat !== "number") throw new CorruptJsonError("format: not a number");
  if (storedFormat > format)
    throw new StorageFormatError(`${name} has format ${storedFormat}, and this build reads ${format}`);
  const result = schema.safeParse(content);
  if (result.success) return result.data;
  const { path, message } = result.error.issues[0]!;
  throw new CorruptJsonError(path.length === 0 ? message : `${path.join(".")}: ${message}`);
}

/** Replaces the file durably, unless it has this content already. */
export function writeJsonFile(
  path: string,
  jsonFormat: JsonFormat<unknown>,
  content: object,
  mode?: number,
): void {
  const text = formatStoredJson(jsonFormat, content);
  if (text !== readTextIfExists(path)) replaceFile(path, text, mode);
}

/** Returns the text of a JSON file with this content and its format number. */
export function formatStoredJson({ format }: JsonFormat<unknown>, content: object): string {
  return `${jsonWithIds({ format, ...content }, 2)}\n`;
}

/**
 * Serializes to JSON with each bigint as a hexadecimal id, also where the bigint is the key of a map. JSON
 * numbers would lose digits.
 */
export function jsonWithIds(content: object, indent?: number): string {
  const replacer = (_key: string, value: unknown): unknown => {
    if (!(value instanceof Map)) return typeof value === "bigint" ? hexId(value) : value;
    return Object.fromEntries([...(value as Map<bigint, unknown>)].map(([id, item]) => [hexId(id), item]));
  };
  return JSON.stringify(content, replacer, indent);
}

function readTextIfExists(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}
