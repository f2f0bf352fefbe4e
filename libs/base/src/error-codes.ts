/**
 * The fields of an error, including the fields that hold nested errors. Errors are recognized by these fields
 * instead of `instanceof`, because errors from other threads are plain copies.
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
const UNKNOWN_RM_ERROR_PATTERN = /^, Unknown error: /;
const ERROR_CODES_BY_MESSAGE: Readonly<Record<string, string>> = {
  "Read-only file system": "EROFS",
  "No space left on device": "ENOSPC",
  "Disk quota exceeded": "EDQUOT",
  "Input/output error": "EIO",
};
/**
 * The names of generic errors, such as Node's "fetch failed". The message of such an error says little, so
 * its cause is appended. Quorate's own error classes already include the cause in their message.
 */
const GENERIC_ERROR_NAMES: readonly unknown[] = ["Error", "TypeError"];
/**
 * The maximum depth to which nested errors are followed. The limit is needed because a chain of causes may be
 * circular.
 */
const ERROR_NESTING_DEPTH_MAX = 8;

/** True if the error, or an error nested in it, has one of these codes. */
export function hasErrorCode(error: unknown, codes: readonly unknown[], depth = 0): boolean {
  if (!isObject(error) || depth > ERROR_NESTING_DEPTH_MAX) return false;
  const nested = [error.cause, ...nestedErrors(error)];
  return (
    codes.includes(codeOf(error)) || nested.some((nestedError) => hasErrorCode(nestedError, codes, depth + 1))
  );
}

/** Returns a one-line message for any thrown value, including the messages of nested errors. */
export function messageOf(error: unknown): string {
  return describeError(error, 0);
}

/**
 * Converts a thrown value to the error to report. If a cleanup failed after an earlier failure (a
 * `SuppressedError`), the result is the earlier failure, with its class and code. The message is extended
 * with the messages of nested errors, as `messageOf` does.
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
  if (depth > ERROR_NESTING_DEPTH_MAX) return error.message;
  const nestedMessages = nestedErrors(error).map((nestedError) => describeError(nestedError, depth + 1));
  if ("suppressed" in error) return joinMessages(nestedMessages, "; cleaning up failed, too: ");
  const ownMessage = error.message.replace(UNKNOWN_RM_ERROR_PATTERN, "Cannot remove: ");
  const shouldAppendCause = GENERIC_ERROR_NAMES.includes(error.name) && error.cause !== undefined;
  const nestedText = shouldAppendCause
    ? describeError(error.cause, depth + 1)
    : joinMessages(nestedMessages, "; ");
  return joinMessages([ownMessage, nestedText], ": ") || String(error.code ?? error.name);
}

/** Joins messages, but skips a message that an earlier message already contains. */
function joinMessages(texts: readonly string[], separator: string): string {
  return texts.reduce(
    (joined, text) => (joined.includes(text) ? joined : joined === "" ? text : joined + separator + text),
    "",
  );
}

function nestedErrors(error: ErrorFields): readonly unknown[] {
  if ("suppressed" in error) return [error.suppressed, error.error];
  return Array.isArray(error.errors) ? error.errors : [];
}

function codeOf({ code, message }: ErrorFields): unknown {
  if (code !== "") return code;
  return Object.entries(ERROR_CODES_BY_MESSAGE).find(([text]) => String(message).includes(text))?.[1] ?? code;
}

function isObject(value: unknown): value is ErrorFields {
  return typeof value === "object" && value !== null;
}
