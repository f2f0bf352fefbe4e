import { EMPTY_BYTES, utf8 } from "@quorate/base";
import { FAILURES, quotaDetails } from "@quorate/protocol";
import { failureOf } from "../failure";
import { callError } from "./access-error";
import { QuotaError } from "./quota-error";
import { isBusy, isTemporarilyExhausted } from "./refusals";

const refused = (message: string, name?: string, details?: string) =>
  callError("RESOURCE_EXHAUSTED", { message, name, details }, "definite");

const prefixOf = (error: Error) => error instanceof QuotaError && [...(error.prefix ?? [])];

describe("a refusal", () => {
  it("is known by its name, whatever its text says", () => {
    expect(refused("reworded", "compacted").failure).toBe("compacted");
    expect(isBusy(refused("reworded", "too-much-history"))).toBe(true);
    expect(refused("reworded", "invalid-auth-token")).toMatchObject({ reason: "invalid-token" });
    expect(isTemporarilyExhausted(refused("reworded", "no-space"))).toBe(true);
    expect(isTemporarilyExhausted(refused("etcdserver: too many requests", "answer-too-large"))).toBe(false);
  });

  it("has the same name from a gateway, from etcd's text and from failureOf", () => {
    for (const [name, [, text]] of Object.entries(FAILURES)) {
      if (text === undefined) continue;
      const { failure } = refused(text, name);
      expect([name, refused(text).failure, failureOf(text)]).toEqual([name, failure, failure]);
    }
  });

  it("without a name is known only by a whole text of etcd", () => {
    expect(isBusy(refused("etcdserver: too many requests"))).toBe(true);
    expect(refused('no such key "etcdserver: too many requests"').failure).toBeUndefined();
  });

  it("by a quota takes its fields from the details", () => {
    const ofPrefix = { prefix: Uint8Array.of(0, 34, 255), user: "", name: "keys", limit: 5, use: 4 } as const;
    const error = refused("reworded", "quota-exceeded", quotaDetails(ofPrefix));
    expect(error).toBeInstanceOf(QuotaError);
    expect(error).toMatchObject({
      failure: "quota-exceeded",
      user: undefined,
      resource: "keys",
      limit: 5,
      used: 4,
    });
    expect(prefixOf(error)).toEqual([0, 34, 255]);
    expect(isBusy(error)).toBe(false);

    const ofUser = {
      prefix: EMPTY_BYTES,
      user: 'ä"😀',
      name: "requestRate",
      limit: 5,
      use: 9,
      retryMs: 20,
    } as const;
    expect(quotaDetails(ofUser)).toMatch(/^[ -~]+$/);
    const rate = refused("reworded", "quota-exceeded", quotaDetails(ofUser));
    expect(rate).toMatchObject({ prefix: undefined, user: 'ä"😀', retryMs: 20 });
    expect(isBusy(rate)).toBe(true);
  });

  it.each(["quota-exceeded", undefined])(
    "by a quota of 0.4.0, with the name %s, has its fields too",
    (name) => {
      const text =
        'quorate: quota exceeded: prefix "no leader" has a limit of 5 written bytes a second and uses 9. Try again in 20 ms';
      const error = refused(text, name);
      expect(error).toMatchObject({ failure: "quota-exceeded", resource: "writeRate", used: 9, retryMs: 20 });
      expect(prefixOf(error)).toEqual([...utf8("no leader")]);
    },
  );
});

describe("failureOf", () => {
  it.each([
    ["etcdserver: authentication failed, invalid user ID or password", "invalid-password"],
    ["etcdserver: request timed out, possibly due to connection lost", "timeout"],
    ["context deadline exceeded: etcdserver: no leader", "no-leader"],
    ["etcdserver: too many operations in txn request: it has 200", "too-many-operations"],
    ["context deadline exceeded", undefined],
    ['quorate: quota exceeded: prefix "a: etcdserver: no leader: b" has a limit', undefined],
    ['The guard on "lease not found" doesn\'t hold', undefined],
  ])("of %s is %s", (message, failure) => {
    expect(failureOf(message)).toBe(failure);
  });
});
