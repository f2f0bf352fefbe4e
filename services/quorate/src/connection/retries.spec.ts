import { QuorateError } from "@quorate/client";
import { repeatUntil } from "./retries";

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

describe("repeatUntil", () => {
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
    const result = repeatUntil(start + 30_000, renew).catch((error: QuorateError) => error.code);
    await jest.advanceTimersByTimeAsync(60_000);
    expect(await result).toBe(expected);
  });
});
