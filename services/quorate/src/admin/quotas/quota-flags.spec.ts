import { utf8 } from "@quorate/base";
import { parseLimits, ownerAndLogin } from "./quota-flags";

const [PREFIX, USER] = [{ prefix: utf8("a/") }, { user: "ann" }];

describe("the flags of quorate quota", () => {
  it("read sizes, counts and rates", () => {
    expect(
      parseLimits(PREFIX, { bytes: "10MiB", keys: "1000", historyBytes: "1.5GB", writeRate: "1Ki/s" }),
    ).toEqual({
      bytes: 10_485_760,
      keys: 1000,
      historyBytes: 1_500_000_000,
      writeRate: 1024,
    });
    expect(parseLimits(USER, { requestRate: "50/s", watchers: "3" })).toEqual({
      requestRate: 50,
      watchers: 3,
    });
  });

  it.each([
    [PREFIX, {}, "A quota needs a limit. A prefix has --bytes, --keys, --history-bytes, --write-rate."],
    [PREFIX, { bytes: "0" }, "--bytes must be at least 1, not 0."],
    [PREFIX, { bytes: "-5MiB" }, "--bytes must be at least 1, not -5MiB."],
    [PREFIX, { bytes: "99999TiB" }, "--bytes must be at most 2^50"],
    [PREFIX, { keys: "9".repeat(400) }, "--keys must be at most 2^50"],
    [PREFIX, { bytes: "1.5" }, '--bytes "1.5" is no size'],
    [PREFIX, { bytes: "10XB" }, '--bytes "10XB" is no size'],
    [PREFIX, { bytes: "1MiB/s" }, '--bytes "1MiB/s" is no size'],
    [PREFIX, { writeRate: "1MiB/h" }, '--write-rate "1MiB/h" is no size, such as 1MiB/s'],
    [PREFIX, { keys: "1.5" }, '--keys "1.5" is no whole number'],
    [PREFIX, { leases: "1" }, "--leases is no limit of a prefix."],
    [USER, { bytes: "1" }, "--bytes is no limit of a user. A user has --write-rate, --request-rate"],
  ])("refuse bad limits (%#)", (owner, flags, text) => {
    expect(() => parseLimits(owner, flags)).toThrow(text);
  });

  it("tell the owner of a quota from the user who logs in", () => {
    expect(ownerAndLogin(undefined, ["ann"])).toEqual({ owner: USER, login: undefined });
    expect(ownerAndLogin(undefined, ["ann", "root:x"])).toEqual({ owner: USER, login: "root:x" });
    expect(ownerAndLogin(undefined, ["root", "ann"])).toEqual({ owner: USER, login: "root" });
    expect(ownerAndLogin(undefined, ["root:x"])).toEqual({ owner: undefined, login: "root:x" });
    expect(ownerAndLogin(PREFIX.prefix, ["root"])).toEqual({ owner: PREFIX, login: "root" });
    expect(() => ownerAndLogin(PREFIX.prefix, ["ann", "root:x"])).toThrow("only one of them");
    expect(() => ownerAndLogin(utf8(""), [])).toThrow("The prefix is empty");
  });
});
