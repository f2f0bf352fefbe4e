import type { AccessControl } from "@quorate/auth";
import { EMPTY_BYTES, utf8, VirtualTime } from "@quorate/base";
import type { PutRequest, RequestOp } from "@quorate/mvcc";
import type { QuotaLimits } from "@quorate/state-machine";
import { QuotaView } from "./quota-view";
import { RateQuotas } from "./rate-quotas";

const callerOf = (user: string) => ({ user, revision: undefined, since: undefined });
/** A put whose key and value have `bytes` together. */
const put = (key: string, bytes: number): RequestOp => ({
  kind: "put",
  request: { key: utf8(key), value: new Uint8Array(bytes - utf8(key).length) } as unknown as PutRequest,
});
const txn = (success: RequestOp[], failure: RequestOp[] = []): RequestOp => ({
  kind: "txn",
  request: { compare: [], success, failure },
});

/** Three gateways. The user "stranger" may write nothing. */
function build(quotas: Readonly<Record<string, QuotaLimits>>) {
  const clock = new VirtualTime();
  const view = new QuotaView(1000, clock, { tell: () => undefined });
  const set = (name: string, limits: QuotaLimits): void =>
    view.applyChange(
      name.endsWith("/")
        ? { prefix: utf8(name), user: "", limits }
        : { prefix: EMPTY_BYTES, user: name, limits },
    );
  for (const [name, limits] of Object.entries(quotas)) set(name, limits);
  const access = {
    checkWrite: (caller) => (caller?.user === "stranger" ? { code: "permission-denied" } : undefined),
  } as Pick<AccessControl, "checkWrite">;
  const gateways: RateQuotas[] = [0, 1, 2].map(
    (at) =>
      new RateQuotas({
        clock,
        view,
        access: () => access,
        publishUsage: (uses) => {
          for (const other of gateways.toSpliced(at, 1)) for (const use of uses) other.chargeRemoteUsage(use);
        },
      }),
  );
  const refusalOf = (write: RequestOp, user = "ann", at = 0) =>
    gateways[at]!.admitWrite(write, callerOf(user));
  return { clock, gateways, set, refusalOf };
}

describe("RateQuotas", () => {
  it("gives a client that floods all gateways the rate once", () => {
    const { clock, gateways, refusalOf } = build({ "a/": { writeRate: 10_000 }, ann: { requestRate: 100 } });
    let [bytes, requests] = [0, 0];
    for (let ms = 0; ms < 10_000; ms += 5, clock.advance(5))
      for (const [at, gateway] of gateways.entries()) {
        while (refusalOf(put("a/1", 100), "ann", at) === undefined) bytes += 100;
        while (gateway.admitRequest("ann") === undefined) requests += 1;
      }
    // Ten seconds, and the burst of one.
    expect([Math.round(bytes / 10_000), Math.round(requests / 100)]).toEqual([11, 11]);
    expect(gateways[1]!.lastSecondUsage({ prefix: utf8("a/"), user: "" }, "writeRate") / 10_000).toBeCloseTo(
      1,
      0,
    );
  });

  it("makes all gateways wait for the values that a small request has written again", () => {
    const { clock, gateways, refusalOf } = build({ "a/": { writeRate: 1000 }, "b/": { writeRate: 1000 } });
    gateways[0]!.charge([{ key: utf8("a/1"), bytes: 5000 }], callerOf("ann"));
    clock.advance(1000);
    expect(refusalOf(put("a/2", 10), "ann", 1)?.retryMs).toBeCloseTo(3000, -2);
    expect(refusalOf(put("b/1", 10))).toBeUndefined();
  });

  it("admits a value of five seconds beside small ones, and tells when to come back", () => {
    const { clock, refusalOf } = build({ "ä/": { writeRate: 1000 } });
    expect([refusalOf(put("ä/1", 900)), refusalOf(put("ä/1", 5000))]).toEqual([undefined, undefined]);
    const refusal = refusalOf(put("ä/1", 10))!;
    expect(refusal).toMatchObject({ code: "quota-exceeded", unknownOutcome: false, retryMs: 4901 });
    expect(refusal.quota).toMatchObject({
      user: "",
      name: "writeRate",
      limit: 1000,
      use: 5900,
    });
    expect([...refusal.quota!.prefix]).toEqual([...utf8("ä/")]);
    clock.advance(4900);
    expect(refusalOf(put("ä/1", 10))?.retryMs).toBe(1);
    clock.advance(1);
    expect(refusalOf(put("ä/1", 10))).toBeUndefined();
  });

  it("checks the user and all prefixes of a key, and charges none for a refused write", () => {
    const rate = { writeRate: 1000 };
    const { refusalOf } = build({ "a/": { writeRate: 3000 }, "a/b/": rate, bob: rate });
    expect([refusalOf(put("a/b/1", 1000)), refusalOf(put("x", 1000), "bob")]).toEqual([undefined, undefined]);
    expect(refusalOf(put("a/b/1", 9000))?.detail).toContain('prefix "a/b/"');
    expect(refusalOf(put("a/1", 9000), "bob")?.detail).toContain('user "bob"');
    expect(refusalOf(put("a/1", 2000))).toBeUndefined();
    expect(refusalOf(put("a/1", 10))?.detail).toContain('prefix "a/" has a limit of 3000');
  });

  it("counts the larger branch of a transaction, and never refuses one without puts", () => {
    const { refusalOf } = build({ "a/": { writeRate: 1000 } });
    expect(refusalOf(txn([put("a/1", 600)], [txn([put("a/1", 600), put("a/2", 900)])]))).toBeUndefined();
    expect(refusalOf(put("a/1", 10))?.detail).toContain("and uses 1500.");
    expect(
      refusalOf(txn([{ kind: "delete-range", request: put("a/1", 3) } as unknown as RequestOp])),
    ).toBeUndefined();
  });

  it("does not let a user without permission use up the rate of a prefix", () => {
    const { refusalOf } = build({ "a/": { writeRate: 1000 } });
    refusalOf(put("a/1", 9000), "stranger");
    expect(refusalOf(put("a/1", 10))).toBeUndefined();
  });

  it("keeps a debt while other rates are forgotten, and drops it with the limit", () => {
    const { clock, set, refusalOf } = build({ "a/": { writeRate: 100 }, "b/": { writeRate: 100 } });
    refusalOf(put("a/1", 9000));
    clock.advance(20_000);
    expect([refusalOf(put("b/1", 10)), refusalOf(put("a/1", 10))?.code]).toEqual([
      undefined,
      "quota-exceeded",
    ]);
    set("a/", {});
    expect(refusalOf(put("a/1", 10))).toBeUndefined();
  });
});
