import { asError, hasErrorCode, messageOf } from "./error-codes";

const coded = (message: string, code: string): Error => Object.assign(new Error(message), { code });

/** What `using` throws. */
function failTwice(suppressed: Error, error: Error): unknown {
  return Object.assign(new Error("An error was suppressed during disposal"), { suppressed, error });
}

describe("an error that wraps others", () => {
  const full = (): Error => coded("no space", "ENOSPC");

  it.each<[string, unknown, string]>([
    [
      "a failure, and one in cleaning up",
      failTwice(full(), new Error("b")),
      "no space; cleaning up failed, too: b",
    ],
    ["the same failure twice", failTwice(full(), full()), "no space"],
    ["a cause in cleaning up", failTwice(new Error("a"), full()), "a; cleaning up failed, too: no space"],
    ["several attempts", new AggregateError([new Error("a"), full()]), "a; no space"],
    ["a cause", new TypeError("fetch failed", { cause: full() }), "fetch failed: no space"],
    ["a cause that it names", new Error("Cannot: no space.", { cause: full() }), "Cannot: no space."],
    [
      "a failure of rmSync",
      coded(", Unknown error: No space left on device", ""),
      "Cannot remove: No space left on device",
    ],
  ])("shows %s", (_what, error, text) => {
    expect([messageOf(error), hasErrorCode(error, ["ENOSPC"])]).toEqual([text, true]);
  });

  it("is reported as the first failure, with its class", () => {
    const first = new RangeError("a");
    expect(asError(failTwice(first, full()))).toBe(first);
    expect(asError(first).message).toBe("a; cleaning up failed, too: no space");
  });

  it("may be its own cause", () => {
    const error = new Error("a");
    error.cause = error;
    expect([messageOf(error), hasErrorCode(error, ["ENOSPC"])]).toEqual(["a", false]);
  });
});
