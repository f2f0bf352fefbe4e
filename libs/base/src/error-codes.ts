/**
 * The fields of an error, including those that nest other errors. Classes aren't checked, because errors from
 * other threads are copies.
 */
interface ErrorFields {
  readonly name?: unknown;
  readonly message?: unknown;
  readonly code?: unknown;
  readonly cause?: unknown;
  /**
   * In a `SuppressedError`, `suppressed` is the original failure, and `error` is the failure of the `using`
   * cleanup after it.
   */
  readonly suppressed?: unknown;
  readonly error?: unknown;
  /** The nested errors of an `AggregateError`. */
  readonly errors?: unknown;
}

/** Node's `rmSync` gives most failures no code, and a message that matches this pattern. */
const UNKNOWN_TO_NODE = /^, Unknown error: /;
const CODES_BY_TEXT: Readonly<Record<string, string>> = {
  "Read-only file system": "EROFS",
  "No space left on device": "ENOSPC",
  "Disk quota exceeded": "EDQUOT",
  "Input/output error": "EIO",
};
/**
 * The names of generic errors, such as Node's "fetch failed", whose message needs their cause appended. Our
 * own classes already include the cause in their message.
 */
const GENERIC_ERROR_NAMES: readonly unknown[] = ["Error", "TypeError"];
/** How deep nested errors are followed. A chain of causes may be circular. */
const DEPTH_MAX = 8;

/** True if the error, or an error nested in it, has one of these codes. */
export function hasErrorCode(error: unknown, codes: readonly unknown[], depth = 0): boolean {
  if (!isObject(error) || depth > DEPTH_MAX) return false;
  const nested = [error.cause, ...nestedErrors(error)];
  return codes.includes(codeOf(error)) || nested.some((inner) => hasErrorCode(inner, codes, depth + 1));
}

/** Returns a one-line message for any thrown value, including the messages of nested errors. */
export function messageOf(error: unknown): string {
  return describeError(error, 0);
}

/**
 * Converts a thrown value to the error to report. If the cleanup after a failure has failed too, the result
 * is the original failure, with its class and code. Its message is extended as by `messageOf`.
 */
export function asError(thrown: unknown): Error {
  let original = thrown;
  while (isObject(original) && "suppressed" in original) original = original.suppressed;
  const message = messageOf(thrown);
  if (!isObject(original) || typeof original.message !== "string") return new Error(message);
  // `Reflect.set` doesn't throw if the error is frozen.
  if (original.message !== message) Reflect.set(original, "message", message);
  if (original.code === "") Reflect.set(original, "code", codeOf(original));
  return original as Error;
}

function describeError(error: unknown, depth: number): string {
  if (!isObject(error) || typeof error.message !== "string") return String(error);
  if (depth > DEPTH_MAX) return error.message;
  const parts = nestedErrors(error).map((part) => describeError(part, depth + 1));
  if ("suppressed" in error) return joinMessages(parts, "; cleaning up failed, too: ");
  const ownMessage = error.message.replace(UNKNOWN_TO_NODE, "Cannot remove: ");
  const hasCause = GENERIC_ERROR_NAMES.includes(error.name) && error.cause !== undefined;
  const inner = hasCause ? describeError(error.cause, depth + 1) : joinMessages(parts, "; ");
  return joinMessages([ownMessage, inner], ": ") || String(error.code ?? error.name);
}

/** Joins messages, and leaves out each one that an earlier message already contains. */
function joinMessages(texts: readonly string[], separator: string): string {
  return texts.reduce(
    (all, text) => (all.includes(text) ? all : all === "" ? text : all + separator + text),
    "",
  );
}

function nestedErrors(error: ErrorFields): readonly unknown[] {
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
