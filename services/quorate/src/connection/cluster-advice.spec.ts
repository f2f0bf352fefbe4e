import type { QuorateClient } from "@quorate/client";
import { startNatsServer } from "@quorate/testing";
import { clusterAdvice, statusRemarks } from "./cluster-advice";

function voters(count: number): { isLearner: boolean }[] {
  return [...Array.from({ length: count }, () => ({ isLearner: false })), { isLearner: true }];
}

describe("hints in the status of a cluster", () => {
  it("are about voters, and about brokers except in development", async () => {
    const broker = await startNatsServer();
    const servers = [broker.url];
    expect(await clusterAdvice(voters(3), { servers, isDevelopment: true })).toEqual([]);
    expect(await clusterAdvice(voters(3), { servers, isDevelopment: false })).toMatchObject([
      { text: expect.stringContaining("3 voters meet at a single broker") as string },
    ]);
    expect(await clusterAdvice(voters(4), { servers, isDevelopment: true })).toMatchObject([
      { remedy: "Run 3 or 5." },
    ]);
    await broker.stop();
  });

  it("are about the missing majority without a leader, when nobody can list the members", async () => {
    const members = (): Promise<never> => Promise.reject(new Error("context deadline exceeded"));
    const inspection = { overview: members } as unknown as QuorateClient["inspection"];
    const { advice } = await statusRemarks(
      { members, inspection },
      { leaderId: 0n },
      { servers: [], isDevelopment: true },
    );
    expect(advice).toMatchObject([
      {
        text: expect.stringContaining("this member has no leader, because a majority") as string,
        remedy: expect.stringContaining("run `quorate recover` on the machine of a member") as string,
      },
    ]);
  });
});
