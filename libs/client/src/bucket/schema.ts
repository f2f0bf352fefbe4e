import { types } from "node:util";
import { invalidArgument } from "../errors";

/**
 * The part of the Standard Schema interface (standardschema.dev) that a bucket uses. Zod, Valibot and ArkType
 * have it.
 */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => StandardResult<Output> | Promise<StandardResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type StandardResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly StandardIssue[] };

interface StandardIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** A schema with a `parse` method, which checks a value and returns it, or throws. */
export interface ParseSchema<Output = unknown> {
  parse(value: unknown): Output;
}

/** Describes the values of a bucket, or the payloads of a queue. */
export type Schema = StandardSchema | ParseSchema;

/** A schema's input type: the type of the values that are written. */
export type InputOf<S extends Schema> = S extends StandardSchema
  ? NonNullable<S["~standard"]["types"]>["input"]
  : ParsedBy<S>;

/** A schema's output type: the type of the values that are read. */
export type OutputOf<S extends Schema> = S extends StandardSchema
  ? NonNullable<S["~standard"]["types"]>["output"]
  : ParsedBy<S>;

type ParsedBy<S extends Schema> = S extends ParseSchema<infer Output> ? Output : never;

export function isSchema(value: unknown): value is Schema {
  const { parse, "~standard": standard } = (value ?? {}) as Partial<ParseSchema & StandardSchema>;
  return typeof parse === "function" || typeof standard?.validate === "function";
}

/**
 * Checks that the argument is a schema. Otherwise every value would be refused later.
 *
 * @throws {QuorateError} INVALID_ARGUMENT
 */
export function checkSchema(schema: Schema): void {
  if (!isSchema(schema))
    throw invalidArgument("A bucket needs a schema: an object with a parse function, or a Standard Schema");
}

/**
 * Checks a value. The result is a promise only if the schema is asynchronous.
 *
 * @throws An error that says what is wrong.
 */
export function parseWith(schema: Schema, value: unknown): unknown {
  if (!("~standard" in schema)) return schema.parse(value);
  const result = schema["~standard"].validate(value);
  return types.isPromise(result) ? result.then(unwrapResult) : unwrapResult(result);
}

function unwrapResult(result: StandardResult<unknown>): unknown {
  if (result.issues === undefined) return result.value;
  throw new TypeError(result.issues.map(formatIssue).join("; "));
}

function formatIssue({ message, path = [] }: StandardIssue): string {
  const names = path.map((part) => String(typeof part === "object" ? part.key : part));
  return names.length === 0 ? message : `${names.join(".")}: ${message}`;
}
