/** The fields by which one error holds others. Classes aren't checked, because errors from other threads are copies. */
interface ErrorFields {
  readonly name?: unknown;
  readonly message?: unknown;
  readonly code?: unknown;
  readonly cause?: unknown;
  /** Of a SuppressedError: what failed first, and what failed when `using` cleaned up after it. */
  readonly suppressed?: unknown;
  readonly error?: unknown;
  /** Of an AggregateError. */
  readonly errors?: unknown;
}

/** Node's `rmSync` has no code for most failures, and begins their text like this. */
const UNKNOWN_TO_NODE = /^, Unknown error: /;
const CODES_BY_TEXT: Readonly<Record<string, string>> = {
  "Read-only file system": "EROFS",
  "No space left on device": "ENOSPC",
  "Disk quota exceeded": "EDQUOT",
  "Input/output error": "EIO",
};
/** Errors of Node and of libraries, such as "fetch failed". Our own classes put what matters of a cause into their text. */
const PLAIN_ERRORS: readonly unknown[] = ["Error", "TypeError"];
/** A chain of causes may be a circle. */
const DEPTH_MAX = 8;

/** True if the error, or one that it holds, has one of these codes. */
export function hasErrorCode(error: unknown, codes: readonly unknown[], depth = 0): boolean {
  if (!isObject(error) || depth > DEPTH_MAX) return false;
  const held = [error.cause, ...partsOf(error)];
  return codes.includes(codeOf(error)) || held.some((inner) => hasErrorCode(inner, codes, depth + 1));
}

/** Says in one line what went wrong, also if the error only wraps others. */
export function messageOf(error: unknown): string {
  return textOf(error, 0);
}

/**
 * Returns the error to report for something that was thrown. If cleaning up after a failure has failed, too, that is the first failure,
 * with its class and code. Its message is completed as by `messageOf`.
 */
export function asError(thrown: unknown): Error {
  let first = thrown;
  while (isObject(first) && "suppressed" in first) first = first.suppressed;
  const message = messageOf(thrown);
  if (!isObject(first) || typeof first.message !== "string") return new Error(message);
  // A frozen error keeps its fields.
  if (first.message !== message) Reflect.set(first, "message", message);
  if (first.code === "") Reflect.set(first, "code", codeOf(first));
  return first as Error;
}

function textOf(error: unknown, depth: number): string {
  if (!isObject(error) || typeof error.message !== "string") return String(error);
  if (depth > DEPTH_MAX) return error.message;
  const parts = partsOf(error).map((part) => textOf(part, depth + 1));
  if ("suppressed" in error) return joined(parts, "; cleaning up failed, too: ");
  const own = error.message.replace(UNKNOWN_TO_NODE, "Cannot remove: ");
  const hasCause = PLAIN_ERRORS.includes(error.name) && error.cause !== undefined;
  const inner = hasCause ? textOf(error.cause, depth + 1) : joined(parts, "; ");
  return joined([own, inner], ": ") || String(error.code ?? error.name);
}

/** Leaves out what an earlier text says already. */
function joined(texts: readonly string[], separator: string): string {
  return texts.reduce(
    (all, text) => (all.includes(text) ? all : all === "" ? text : all + separator + text),
    "",
  );
}

function partsOf(error: ErrorFields): readonly unknown[] {
  if ("suppressed" in error) return [error.suppressed, error.error];
  return Array.isArray(error.errors) ? error.errors : [];
}

function codeOf({ code, message }: ErrorFields): unknown {
  if (code !== "") return code;
  return Object.entries(CODES_BY_TEXT).find(([text]) => String(message).includes(text))?.[1] ?? code;
}

function isObject(value: unknown): value is ErrorFields {
  return typeof value === "object" && value !== null;
}
