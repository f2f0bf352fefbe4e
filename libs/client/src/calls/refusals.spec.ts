import { callError } from "./access-error";
import { isBusy, isExhaustedForNow } from "./refusals";

const refused = (text: string, name?: string) => callError("RESOURCE_EXHAUSTED", text, "definite", {}, name);

describe("a refusal", () => {
  it("is known by its name, whatever its text says", () => {
    expect(isBusy(refused("reworded", "too-much-history"))).toBe(true);
    expect(refused("reworded", "invalid-auth-token")).toMatchObject({ reason: "invalid-token" });
    expect(isExhaustedForNow(refused("reworded", "no-space"))).toBe(true);
    expect(isExhaustedForNow(refused("too many requests", "answer-too-large"))).toBe(false);
  });

  it("of a gateway without names is known by its text", () => {
    expect(isBusy(refused("etcdserver: too many requests"))).toBe(true);
    expect(isBusy(refused("etcdserver: mvcc: database space exceeded"))).toBe(false);
    expect(isExhaustedForNow(refused("etcdserver: mvcc: database space exceeded"))).toBe(true);
  });

  it("by a quota passes only if it is a rate, also if the prefix quotes another error", () => {
    const start = 'quorate: quota exceeded: prefix "too many requests" has a limit of 5';
    expect(isBusy(refused(`${start} keys and uses 5; the request would add 1`))).toBe(false);
    expect(isBusy(refused(`${start} written bytes a second and uses 9. Try again in 20 ms`))).toBe(true);
  });
});
