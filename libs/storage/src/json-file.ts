/* eslint-disable quorate/no-blocking-calls -- the rule looks at the callers of these functions */
import { readFileSync } from "node:fs";
import { hexId, messageOf } from "@quorate/base";
import { replaceFile } from "@quorate/files";
import type { ZodType } from "zod";
import { StorageFormatError } from "./errors";

/** A kind of small JSON file. A file without the field `format` has format 1. */
export interface JsonFormat<T> {
  /** The format that this build writes, and the newest that it reads. */
  readonly format: number;
  readonly schema: ZodType<T>;
}

/** A file is no JSON, or doesn't fit its schema. The message says what is wrong, without the path. */
export class DamagedJsonError extends Error {
  override readonly name = "DamagedJsonError";
}

/**
 * @returns `undefined` if the file is missing.
 * @throws {DamagedJsonError}
 * @throws {StorageFormatError} A newer build wrote the file.
 */
export function readJsonFile<T>(path: string, kind: JsonFormat<T>): T | undefined {
  const text = textIn(path);
  return text === undefined ? undefined : parseStoredJson(text, kind, path);
}

/** For a file that a member can do without. @returns `undefined` if it is missing, unreadable, corrupt or of a newer build. */
export function readJsonFileIfWhole<T>(path: string, kind: JsonFormat<T>): T | undefined {
  try {
    return readJsonFile(path, kind);
  } catch {
    return undefined;
  }
}

/** @returns `undefined` if the file is missing or corrupt. @throws {StorageFormatError} A newer build wrote it. */
export function readJsonFileUnlessDamaged<T>(path: string, kind: JsonFormat<T>): T | undefined {
  try {
    return readJsonFile(path, kind);
  } catch (error) {
    if (error instanceof DamagedJsonError) return undefined;
    throw error;
  }
}

/** @param name Names the file in errors. @throws As {@link readJsonFile}. */
export function parseStoredJson<T>(text: string, { format, schema }: JsonFormat<T>, name: string): T {
  let content: { readonly format?: unknown } | null;
  try {
    content = JSON.parse(text) as typeof content;
  } catch (error) {
    throw new DamagedJsonError(messageOf(error));
  }
  const found = content?.format ?? 1;
  if (typeof found !== "number") throw new DamagedJsonError("format: not a number");
  if (found > format)
    throw new StorageFormatError(`${name} has format ${found}, and this build reads ${format}`);
  const result = schema.safeParse(content);
  if (result.success) return result.data;
  const { path, message } = result.error.issues[0]!;
  throw new DamagedJsonError(path.length === 0 ? message : `${path.join(".")}: ${message}`);
}

/** Replaces the file durably, unless it has this content already. */
export function writeJsonFile(path: string, kind: JsonFormat<unknown>, content: object, mode?: number): void {
  const text = storedJson(kind, content);
  if (text !== textIn(path)) replaceFile(path, text, mode);
}

/** Returns the text of a file. */
export function storedJson({ format }: JsonFormat<unknown>, content: object): string {
  return `${jsonWithIds({ format, ...content }, 2)}\n`;
}

/** Writes each bigint as an id in hexadecimal, also as the key of a map. JSON's numbers would lose digits. */
export function jsonWithIds(content: object, indent?: number): string {
  const replacer = (_key: string, value: unknown): unknown => {
    if (!(value instanceof Map)) return typeof value === "bigint" ? hexId(value) : value;
    return Object.fromEntries([...(value as Map<bigint, unknown>)].map(([id, one]) => [hexId(id), one]));
  };
  return JSON.stringify(content, replacer, indent);
}

function textIn(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8");
  } catch (error) {
    if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}
