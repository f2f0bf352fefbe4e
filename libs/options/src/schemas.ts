import { isServerAddress } from "@quorate/base";
import * as z from "zod";
import { parseDurationMs } from "./duration";

// Schemas for option values, which arrive as text in a flag or an environment variable. Each schema's
// description appears in the help text, and after the word "needs" in error messages.

/** A whole number from `min` to `max`, both included. */
export function integer(min: number, max: number): z.ZodType<number> {
  return textParsingSchema(
    (text) => (/^-?\d{1,16}$/.test(text) ? Number(text) : undefined),
    (value) => Number.isSafeInteger(value) && value >= min && value <= max,
    `a whole number${describeRange(min, max)}`,
  );
}

/** Describes a range for the help text. It leaves out a bound that no safe integer can exceed. */
function describeRange(min: number, max: number): string {
  if (max < Number.MAX_SAFE_INTEGER) return ` from ${min} to ${max}`;
  return min > Number.MIN_SAFE_INTEGER ? ` of at least ${min}` : "";
}

const BYTE_SIZE_PATTERN = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(i)?)?b?$/i;

/**
 * Parses a number of bytes, or a size with a unit: `384MiB`, `384Mi` and `0.5GiB` count by 1024, `400MB` and
 * `400M` by 1000. Returns NaN for other text.
 */
export function parseByteSize(sizeText: string): number {
  const [, amountText, unit = " ", binarySuffix] = BYTE_SIZE_PATTERN.exec(sizeText) ?? [];
  const exponent = " kmgt".indexOf(unit.toLowerCase());
  return Math.floor(Number(amountText) * (binarySuffix ? 1024 : 1000) ** exponent);
}

/** The schema of a size in bytes, with an optional unit. See {@link parseByteSize}. */
export function size(min: number): z.ZodType<number> {
  return textParsingSchema(
    parseByteSize,
    (value) => Number.isSafeInteger(value) && value >= min,
    `a size such as 512MiB or 2GiB, at least ${min / 2 ** 20}MiB`,
  );
}

/**
 * The schema of a duration in etcd's notation, such as `1h30m`. It yields milliseconds. See
 * {@link parseDurationMs}.
 */
export function duration(example: string): z.ZodType<number> {
  return textParsingSchema(parseDurationMs, (milliseconds) => milliseconds >= 0, `a time such as ${example}`);
}

/** A TCP port; 0 lets the system choose. */
export function port(): z.ZodType<number> {
  return integer(0, 65_535);
}

/** Text of at least one character. */
export function text(): z.ZodType<string> {
  return z.string().min(1).describe("some text");
}

/**
 * The schema of a text that `pattern` matches in full.
 *
 * @param allowedValuesText Describes the allowed values, as a phrase that completes "needs …".
 */
export function matching(pattern: RegExp, allowedValuesText: string): z.ZodType<string> {
  return z
    .string()
    .regex(new RegExp(`^(?:${pattern.source})$`, pattern.flags))
    .describe(allowedValuesText);
}

export const brokerAddress: z.ZodType<string> = z
  .string()
  .refine((address) => /^(?:nats:\/\/|tls:\/\/|(?!\w+:\/\/))/.test(address) && isServerAddress(address))
  .describe("a broker address such as nats://127.0.0.1:4222");

export function oneOf<const T extends string>(...values: readonly T[]): z.ZodType<T> {
  return z.enum(values as readonly [T, ...T[]]).describe(`one of ${values.join(", ")}`);
}

/** The schema of a comma-separated list. Spaces around the items are ignored. */
export function listOf<T>(itemSchema: z.ZodType<T>): z.ZodType<readonly T[]> {
  return z
    .preprocess(
      (input) => (typeof input === "string" ? input.split(",").map((part) => part.trim()) : input),
      z.array(itemSchema).min(1).readonly(),
    )
    .describe(`a list with commas, each ${itemSchema.description ?? "item of the right kind"}`);
}

/**
 * The schema of a boolean option. On the command line it is `--name`, `--no-name` or `--name=false`, and its
 * environment variable is true or false.
 */
export function onOrOff(): z.ZodBoolean {
  return z.boolean().describe("true or false");
}

/**
 * Returns a schema that parses text and validates the result. A default value already has its type, and is
 * only validated.
 */
function textParsingSchema<T>(
  parse: (text: string) => T | undefined,
  isValid: (value: T) => boolean,
  allowedValuesText: string,
): z.ZodType<T> {
  return z
    .unknown()
    .transform((input, context): T => {
      const value = typeof input === "string" ? parse(input) : (input as T | undefined);
      if (value !== undefined && isValid(value)) return value;
      context.addIssue({ code: "custom", message: `needs ${allowedValuesText}` });
      return z.NEVER;
    })
    .describe(allowedValuesText);
}
