import { setTimeout as pause } from "node:timers/promises";

/** A condition did not become true in time. */
export class NotInTimeError extends Error {
  override readonly name = "NotInTimeError";
}

export interface EventuallyOptions {
  /** Milliseconds after which the wait fails. */
  readonly withinMs: number;
  /** Milliseconds between two attempts. Default 25. */
  readonly everyMs?: number;
}

/**
 * Calls `check` repeatedly until it returns something other than `undefined` or `false`, and returns that.
 *
 * An exception of `check` counts as "not yet", because checks of a starting server fail in many ways. That of
 * the last attempt becomes the cause of the final error.
 *
 * @param what Completes the sentence "Waited in vain for …".
 * @throws {NotInTimeError} The condition was still false after `withinMs`.
 */
export async function eventually<T>(
  what: string,
  options: EventuallyOptions,
  check: () => Promise<T | undefined | false> | T | undefined | false,
): Promise<T> {
  const deadline = performance.now() + options.withinMs;
  for (;;) {
    let cause: unknown;
    try {
      const result = await check();
      if (result !== undefined && result !== false) return result;
    } catch (error) {
      cause = error;
    }
    if (performance.now() >= deadline) {
      throw new NotInTimeError(`Waited ${options.withinMs} ms in vain for ${what}`, { cause });
    }
    await pause(options.everyMs ?? 25);
  }
}
