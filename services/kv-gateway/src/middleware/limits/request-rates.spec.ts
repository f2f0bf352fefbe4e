import { VirtualTime } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import { definiteFailure } from "../../call/request-failure";
import type { ApiMethod, CallContext } from "../../call/api-method";
import type { CallOutcome } from "../../call/routed-call";
import { RequestRates } from "./request-rates";

const PUT = "etcdserverpb.KV/Put";
const contextOf = (user: string, port: number): CallContext => ({
  timeoutMs: 1000,
  requireLeader: false,
  caller: { user, revision: undefined, since: undefined },
  client: { protocol: "grpc", address: `10.0.0.1:${port}` },
});
const respond: ApiMethod = (bytes, _context, done) => void done({ kind: "ok", bytes });

describe("RequestRates", () => {
  const reached: string[] = [];

  function rates(
    userRequestRate: number,
    connectionRequestRate: number,
    time = new VirtualTime(),
  ): RequestRates {
    reached.length = 0;
    const limitReached = (limit: string): void => void reached.push(limit);
    return new RequestRates({ userRequestRate, connectionRequestRate }, time, limitReached, {
      quotas: { admitRequest: () => undefined },
      activity: { refused: () => undefined },
    });
  }

  /** @returns 0, or the milliseconds after which the client may come back. */
  function ask(method: ApiMethod, context: CallContext): number | undefined {
    let outcome: CallOutcome | undefined;
    method(new Uint8Array(0), context, (given) => (outcome = given));
    return outcome?.kind === "failed" ? outcome.failure.retryMs : 0;
  }

  it("refuse the requests of one user above the rate, over all its connections", () => {
    const time = new VirtualTime();
    const put = rates(2, 0, time).method(PUT, respond);
    expect([1, 2, 3].map((port) => ask(put, contextOf("ann", port)))).toEqual([0, 0, 500]);
    expect(ask(put, contextOf("bob", 1))).toBe(0);
    time.advance(500);
    expect([ask(put, contextOf("ann", 1)), reached]).toEqual([0, ["user-requests"]]);
  });

  it("refuse the requests over one connection above the rate, whoever sends them", () => {
    const put = rates(0, 1).method(PUT, respond);
    expect([ask(put, contextOf("ann", 1)), ask(put, contextOf("bob", 1))]).toEqual([0, 1000]);
    expect([ask(put, contextOf("ann", 2)), reached]).toEqual([0, ["connection-requests"]]);
  });

  it("refuse nothing by a quota that frees room, renews a lease or changes a quota", () => {
    const refused = jest.fn();
    const quotas = { admitRequest: () => definiteFailure("quota-exceeded") };
    const flags = { userRequestRate: 0, connectionRequestRate: 0 };
    const limits = new RequestRates(flags, new VirtualTime(), () => undefined, {
      quotas,
      activity: { refused },
    });
    type Operations = etcdserverpb.RequestOp.$Properties[];
    const passes = (name: string, success: Operations = [], failure: Operations = []): boolean => {
      const done = jest.fn<void, [CallOutcome]>();
      limits.method(name, respond)(
        etcdserverpb.TxnRequest.encode({ success, failure }).finish(),
        contextOf("ann", 1),
        done,
      );
      return done.mock.calls[0]![0].kind === "ok";
    };
    const free = ["KV/DeleteRange", "Lease/LeaseRevoke", "Lease/LeaseKeepAlive"].map(
      (name) => `etcdserverpb.${name}`,
    );
    expect([...free, "quorate.api.v1.Quotas/QuotaRemove", PUT].filter((name) => !passes(name))).toEqual([
      PUT,
    ]);
    const txns = [[{ requestDeleteRange: {} }], [{ requestDeleteRange: {} }, { requestPut: {} }], []];
    expect(txns.map((success) => passes("etcdserverpb.KV/Txn", success))).toEqual([true, false, false]);
    expect(refused).toHaveBeenCalledTimes(3);
    const key = Uint8Array.of(1);
    const passesWithRead = (requestRange: etcdserverpb.RangeRequest.$Properties): boolean =>
      passes("etcdserverpb.KV/Txn", [{ requestDeleteRange: { key } }], [{ requestRange }]);
    expect([{ key }, { key, rangeEnd: Uint8Array.of(0) }].map(passesWithRead)).toEqual([true, false]);
  });

  it("leave alone what isn't limited", () => {
    expect(rates(0, 0).method("etcdserverpb.KV/DeleteRange", respond)).toBe(respond);
    expect(rates(1, 1).method("etcdserverpb.Lease/LeaseKeepAlive", respond)).toBe(respond);
    const watch = jest.fn();
    expect(rates(1, 1).stream("etcdserverpb.Watch/Watch", watch)).toBe(watch);
  });
});
