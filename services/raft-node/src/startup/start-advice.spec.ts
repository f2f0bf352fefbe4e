import { roleOfLearnerFlag } from "@quorate/quorum";
import { startNatsServer, type NatsServer } from "@quorate/testing";
import type { NodeMember } from "@quorate/wire";
import { collectStartAdvice } from "./start-advice";

function members(voters: number, learners = 0): NodeMember[] {
  return Array.from(
    { length: voters + learners },
    (_, at) => ({ id: BigInt(at + 1), role: roleOfLearnerFlag(at >= voters) }) as unknown as NodeMember,
  );
}

describe("the advice for the operator of a member", () => {
  let broker: NatsServer;

  beforeAll(async () => {
    broker = await startNatsServer();
  });

  afterAll(() => broker.stop());

  async function texts(voters: number, learners: number, quotaBytes = 1): Promise<string> {
    const found = await collectStartAdvice(
      { dataDir: __dirname, natsUrl: [broker.url], quotaBytes, autoHeal: true },
      { members: members(voters, learners), dbSizeBytes: 0 },
    );
    return found.map(({ text }) => text).join("\n");
  }

  it("is empty for a single member at a single broker", async () => {
    expect(await texts(1, 1)).not.toMatch(/voters/);
  });

  it("says that three members need more than one broker", async () => {
    expect(await texts(3, 1)).toMatch(/^3 voters meet at a single broker/m);
  });

  it("says that an even number of voters is no better than one less", async () => {
    expect(await texts(2, 0)).toMatch(/^2 voters survive the loss of 0/m);
  });

  it("says that one or two voters can't heal", async () => {
    const all = await Promise.all([1, 2, 3].map((voters) => texts(voters, 1)));
    expect(all.map((text) => text.includes("--auto-heal can't"))).toEqual([true, true, false]);
  });

  it("says that the disk is smaller than the quota", async () => {
    expect(await texts(1, 0, 2 ** 60)).toMatch(/the disk may be full before the quota/);
  });
});
