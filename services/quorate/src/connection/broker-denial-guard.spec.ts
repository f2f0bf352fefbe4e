import { BrokerDenialGuard } from "./broker-denial-guard";

describe("a request that the broker refuses", () => {
  it("ends the command, and says that nothing was changed", async () => {
    const denied = new BrokerDenialGuard();
    expect(await denied.guard(Promise.resolve(1))).toBe(1);
    denied.reportDenied("quorate.prod.cluster.memberadd");
    await expect(denied.guard(new Promise(() => undefined))).rejects.toThrow(
      /does not allow this user to use quorate\.prod\.cluster\.memberadd, so nothing was changed\. .*--broker-credentials/,
    );
  });

  it.each([
    ["quorate.prd.inbox.client-billing.x.>", true],
    ["quorate.prod.cluster.memberadd", false],
  ])("doubts the cluster's name only if the user's own inbox is refused: %s", async (subject, isDoubted) => {
    const denied = new BrokerDenialGuard();
    denied.reportDenied(subject);
    const message = await denied.guard(new Promise<string>(() => undefined)).catch(String);
    expect(message.includes("--cluster")).toBe(isDoubted);
  });
});
