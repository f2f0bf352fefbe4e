import { pause } from "@quorate/base";
import { QuorateError, QuotaError, type CallOptions, type QuorateClient } from "@quorate/client";
import { homeStatus } from "./silent-home";

/** Time limit for the first attempt at each call of an export or import, in milliseconds. */
export const CALL_TIMEOUT_MS = 15_000;
/** The limit doubles up to this one, because a large page needs long on a slow link. */
const CALL_TIMEOUT_MS_MAX = 120_000;

/** Number of concurrent calls. */
const CONCURRENCY = 8;
const ATTEMPTS = 10;
const PAUSE_MS = 500;
/** Codes of errors that may be temporary. */
const TEMPORARY: readonly string[] = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED", "UNKNOWN"];

/** Runs `work` for all items, several at once. */
export async function forEachConcurrently<T>(
  items: Iterable<T>,
  work: (item: T) => Promise<void>,
  concurrency = CONCURRENCY,
): Promise<void> {
  const iterator = items[Symbol.iterator]();
  const worker = async (): Promise<void> => {
    for (let next = iterator.next(); next.done !== true; next = iterator.next()) await work(next.value);
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
}

/** Fails by the command's deadline if the cluster doesn't serve. Only work that has begun is worth the long retries. */
export async function requireQuorum(client: Pick<QuorateClient, "members">): Promise<void> {
  await client.members();
}

/** Fails by the command's deadline if no member answers. A watch needs no majority, but would try to open for ever. It reports other failures itself. */
export async function requireReachable(client: Pick<QuorateClient, "status" | "inspection">): Promise<void> {
  await homeStatus(client).catch((error: unknown) => {
    if (error instanceof QuorateError && ["DEADLINE_EXCEEDED", "UNAVAILABLE"].includes(error.code))
      throw error;
  });
}

/** Repeats a call after a temporary error. Only for calls that may be repeated. The options have the time limit. */
export async function withRetries<T>(call: (options: CallOptions) => Promise<T>): Promise<T> {
  let timeoutMs = CALL_TIMEOUT_MS;
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await call({ timeoutMs });
    } catch (error) {
      if (error instanceof QuotaError) {
        // A rate only slows the work down. No wait helps against other limits.
        if (error.retryMs === undefined) throw error;
        attempt -= 1;
        await pause(error.retryMs);
        continue;
      }
      if (error instanceof QuorateError && error.code === "DEADLINE_EXCEEDED") timeoutMs *= 2;
      if (!isTemporary(error) || attempt === ATTEMPTS || timeoutMs > CALL_TIMEOUT_MS_MAX) throw error;
      await pause(PAUSE_MS);
    }
  }
}

/** Repeats a call after temporary errors, until `performance.now()` reaches `deadline`. Only for calls that may be repeated. */
export async function repeatUntil<T>(deadline: number, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isTemporary(error) || performance.now() >= deadline) throw error;
      await pause(PAUSE_MS);
    }
  }
}

function isTemporary(error: unknown): boolean {
  return error instanceof QuorateError && TEMPORARY.includes(error.code);
}
