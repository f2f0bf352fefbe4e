import { KeyValue, QuorateError, type PutResult, type QuorateClient } from "@quorate/client";
import { bringBack, endedLeases } from "./undelete-writes";

const keyValue = (lease: bigint, value = Buffer.from("v")): KeyValue =>
  new KeyValue({
    key: Buffer.from(`k${lease}`),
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

  it("attach the lease, and leave out a key whose lease has just ended", async () => {
    const create: QuorateClient["create"] = (_key, _value, options) =>
      options?.lease === 2n
        ? Promise.reject(new QuorateError("NOT_FOUND", "etcdserver: requested lease not found", "definite"))
        : Promise.resolve({} as PutResult);
    const keyValues = [0n, 1n, 2n].map((lease) => keyValue(lease));
    expect(await bringBack(keyValues, { create })).toEqual({ written: 2, leaseEnded: 1 });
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
