import { QuorateError } from "@quorate/client";
import { retryUntilDeadline, withRetries } from "./retries";

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

describe("retryUntilDeadline", () => {
  it.each([
    ["outlasts an outage", "UNAVAILABLE", 18_000, "renewed"],
    ["gives up at the deadline", "UNAVAILABLE", 40_000, "UNAVAILABLE"],
    ["doesn't repeat a refusal", "PERMISSION_DENIED", 1000, "PERMISSION_DENIED"],
  ] as const)("%s", async (_, code, outageMs, expected) => {
    const start = performance.now();
    const renew = () =>
      performance.now() < start + outageMs
        ? Promise.reject(new QuorateError(code, "no", "definite"))
        : Promise.resolve("renewed");
    const result = retryUntilDeadline(start + 30_000, renew).catch((error: QuorateError) => error.code);
    await jest.advanceTimersByTimeAsync(60_000);
    expect(await result).toBe(expected);
  });
});

describe("withRetries", () => {
  it("doubles the time for a call that times out, up to two minutes", async () => {
    const limits: unknown[] = [];
    const late = new QuorateError("DEADLINE_EXCEEDED", "late", "definite");
    const result = withRetries(({ timeoutMs }) => {
      limits.push(timeoutMs);
      return Promise.reject(late);
    }).catch((error: unknown) => error);
    await jest.advanceTimersByTimeAsync(60_000);
    expect([await result, limits]).toEqual([late, [15_000, 30_000, 60_000, 120_000]]);
  });
});
