import { pause } from "@quorate/base";
import {
  QuorateError,
  QuotaError,
  type CallOptions,
  type KeyRange,
  type QuorateClient,
} from "@quorate/client";
import { fetchHomeMemberStatus, isUnresponsive } from "./unresponsive-members";

/**
 * The timeout for the first attempt at each call of a long-running command, such as an export or an import.
 */
export const CALL_TIMEOUT_MS = 15_000;
/**
 * The call timeout doubles each time it expires, up to this limit, because a large page of keys takes long on
 * a slow link.
 */
const CALL_TIMEOUT_MS_MAX = 120_000;

/** The default number of calls that `forEachConcurrently` runs at the same time. */
const DEFAULT_CONCURRENCY = 8;
const ATTEMPTS_MAX = 10;
const RETRY_DELAY_MS = 500;
/** The gRPC status codes of errors that may be temporary, so that the call is retried. */
const TEMPORARY_ERROR_CODES: readonly string[] = [
  "UNAVAILABLE",
  "DEADLINE_EXCEEDED",
  "RESOURCE_EXHAUSTED",
  "UNKNOWN",
];

/** Runs `action` for all items, several at once. */
export async function forEachConcurrently<T>(
  items: Iterable<T>,
  action: (item: T) => Promise<void>,
  concurrency = DEFAULT_CONCURRENCY,
): Promise<void> {
  const iterator = items[Symbol.iterator]();
  const processRemainingItems = async (): Promise<void> => {
    for (let next = iterator.next(); next.done !== true; next = iterator.next()) await action(next.value);
  };
  await Promise.all(Array.from({ length: concurrency }, processRemainingItems));
}

/**
 * Throws within the command's timeout if the cluster has no quorum. Call this before a job that reads the
 * range with `withRetries`, which would retry for minutes before it fails. Other errors are left to the job.
 *
 * The probe is a linearizable read of the range's first key. So it needs no permission that the job doesn't
 * need, and the size of the range doesn't matter.
 */
export async function requireQuorum(
  client: Pick<QuorateClient, "range">,
  { start }: KeyRange,
): Promise<void> {
  await client.range({ start }, { keysOnly: true }).catch(throwIfUnresponsive);
}

/**
 * Throws within the command's timeout if no member responds. Call this before a watch, which needs no quorum
 * but would try to connect forever. Other errors are ignored here, because the watch reports them itself.
 */
export async function requireReachable(client: Pick<QuorateClient, "status" | "inspection">): Promise<void> {
  await fetchHomeMemberStatus(client).catch(throwIfUnresponsive);
}

function throwIfUnresponsive(error: unknown): void {
  if (isUnresponsive(error)) throw error;
}

/** Retries a call after temporary errors, and passes it the timeout to use. The call must be idempotent. */
export async function withRetries<T>(call: (options: CallOptions) => Promise<T>): Promise<T> {
  let timeoutMs = CALL_TIMEOUT_MS;
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await call({ timeoutMs });
    } catch (error) {
      if (error instanceof QuotaError) {
        // A rate limit only slows the work down, so hitting it doesn't count as an attempt. Other quota
        // errors have no `retryMs`, because waiting wouldn't help.
        if (error.retryMs === undefined) throw error;
        attempt -= 1;
        await pause(error.retryMs);
        continue;
      }
      if (error instanceof QuorateError && error.code === "DEADLINE_EXCEEDED") timeoutMs *= 2;
      if (!isTemporary(error) || attempt === ATTEMPTS_MAX || timeoutMs > CALL_TIMEOUT_MS_MAX) throw error;
      await pause(RETRY_DELAY_MS);
    }
  }
}

/**
 * Retries a call after temporary errors, until `performance.now()` reaches `deadline`. The call must be
 * idempotent.
 */
export async function retryUntilDeadline<T>(deadline: number, call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isTemporary(error) || performance.now() >= deadline) throw error;
      await pause(RETRY_DELAY_MS);
    }
  }
}

function isTemporary(error: unknown): boolean {
  return error instanceof QuorateError && TEMPORARY_ERROR_CODES.includes(error.code);
}
