import { DeniedRequest } from "./denied-request";

describe("a request that the broker refuses", () => {
  it("ends the command, and says that nothing was changed", async () => {
    const denied = new DeniedRequest();
    expect(await denied.orResultOf(Promise.resolve(1))).toBe(1);
    denied.notice("quorate.prod.cluster.memberadd");
    await expect(denied.orResultOf(new Promise(() => undefined))).rejects.toThrow(
      /does not allow this user to use quorate\.prod\.cluster\.memberadd, so nothing was changed\. .*--broker-credentials/,
    );
  });
});
