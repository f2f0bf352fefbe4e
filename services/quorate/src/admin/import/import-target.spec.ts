import { QuorateError, type QuorateClient } from "@quorate/client";
import { ImportTarget } from "./import-target";

it("tells a lease that the cluster had before from one that the import has granted", async () => {
  const exists = new QuorateError("FAILED_PRECONDITION", "exists", "definite", { failure: "lease-exists" });
  const grantLease = jest.fn().mockResolvedValueOnce({}).mockRejectedValueOnce(exists);
  const target = new ImportTarget({ grantLease } as unknown as QuorateClient);
  const lease = { id: 7n, ttlSeconds: 60 };
  expect([await target.grant(lease), await target.grant(lease)]).toEqual([true, false]);
});
