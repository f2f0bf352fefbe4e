import { EMPTY_BYTES } from "@quorate/base";
import { parseLegacyQuotaError } from "@quorate/protocol";
import { quotaErrorText } from "./quota-texts";

describe("parseLegacyQuotaError", () => {
  it.each(["bytes", "keys", "historyBytes", "leases"] as const)("reads a member's refusal by %s", (name) => {
    const subject =
      name === "leases"
        ? { prefix: EMPTY_BYTES, user: 'ä"' }
        : { prefix: Uint8Array.of(0, 34, 92, 255), user: "" };
    const text = quotaErrorText({ code: "quota-exceeded", ...subject, name, limit: 10, use: 9, added: 2 });
    const { prefix, ...rest } = parseLegacyQuotaError(text)!;
    expect([[...prefix], rest]).toEqual([
      [...subject.prefix],
      { user: subject.user, name, limit: 10, use: 9 },
    ]);
  });

  it("takes no other error for one", () => {
    expect(parseLegacyQuotaError("etcdserver: mvcc: database space exceeded")).toBeUndefined();
  });
});
