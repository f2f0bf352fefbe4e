import { KeyValue, QuorateError, type PutResult, type QuorateClient } from "@quorate/client";
import { bringBack, endedLeases } from "./undelete-writes";

const keyValue = (lease: bigint, value = Buffer.from("v"), key = `k${lease}`): KeyValue =>
  new KeyValue({
    key: Buffer.from(key),
    value,
    createRevision: 2,
    modRevision: 2,
    version: 1,
    lease,
  });

describe("the writes of undelete", () => {
  it("ask once for each lease", async () => {
    const timeToLive = jest.fn().mockResolvedValueOnce({ ttlSeconds: 5 }).mockResolvedValueOnce(undefined);
    const keyValues = [0n, 1n, 1n, 2n].map((lease) => keyValue(lease));
    expect([...(await endedLeases(keyValues, { timeToLive }))]).toEqual([2n]);
    expect(timeToLive.mock.calls).toEqual([[1n], [2n]]);
  });

  /** A cluster in which the lease 0x2a has ended. */
  function cluster() {
    const leases: Record<string, unknown> = {};
    const create: QuorateClient["create"] = (key, _value, options) => {
      if (options?.lease === 0x2an)
        return Promise.reject(
          new QuorateError("NOT_FOUND", "etcdserver: requested lease not found", "definite"),
        );
      leases[Buffer.from(key).toString()] = options?.lease;
      return Promise.resolve({} as PutResult);
    };
    return { create, leases };
  }

  it.each([[[]], [[0x2an]]])(
    "attach a lease that exists, and none in place of an ended one: %#",
    async (known) => {
      const client = cluster();
      const keyValues = [0n, 1n, 0x2an].map((lease) => keyValue(lease));
      expect(await bringBack(keyValues, client, new Set(known))).toEqual({
        written: 3,
        withoutLease: 1,
        leftOut: 0,
      });
      expect(client.leases).toEqual({ k0: 0n, k1: 1n, k42: 0n });
    },
  );

  it.each([
    "locks/a/2a",
    "locks/a/2a-3",
    "work/taken/0000000000000007-x",
    "quorate/transactions/x",
    "quorate/users/ann/x",
  ])("leave out %s if its lease has ended", async (key) => {
    const counts = await bringBack([keyValue(0x2an, undefined, key)], cluster());
    expect(counts).toEqual({ written: 0, withoutLease: 0, leftOut: 1 });
  });

  it("send only a few large values at a time", async () => {
    let [open, most] = [0, 0];
    const create = async (): Promise<PutResult> => {
      open += 1;
      most = Math.max(most, open);
      await Promise.resolve();
      open -= 1;
      return {} as PutResult;
    };
    const keyValues = Array<KeyValue>(61).fill(keyValue(0n, Buffer.alloc(1_000_000)));
    expect(await bringBack(keyValues, { create })).toMatchObject({ written: 61 });
    expect(most).toBe(3);
  });
});
