import { QuorateContainer, type StartedQuorateContainer } from "@quorate/testcontainers";

import { eventually } from "../../harness/eventually";
import { checkSetUp, skippedBecause } from "./docker-access";
import { docker, runLabels } from "./docker-objects";
import { QUORATE_IMAGE } from "./images";

const START_MS = 120_000;
const WITHIN_MS = 30_000;
/** Long enough for a member that can answer. */
const RESPONSE_TIMEOUT_MS = 2000;

// Goal: users of @quorate/testcontainers can test against failures that are real. Method: each failure must
// silence its member, and the others must serve.
(skippedBecause() === undefined ? describe : describe.skip)("QuorateContainer", () => {
  let store: StartedQuorateContainer;

  beforeAll(async () => {
    checkSetUp();
    store = await new QuorateContainer(QUORATE_IMAGE).withLabels(runLabels()).withMembers(3).start();
  }, START_MS);

  afterAll(() => store?.stop(), START_MS);

  it.each(["killLeader", "pause", "partition"] as const)(
    "silences the leader by %s, while the others serve",
    async (failure) => {
      const former = await store[failure]();
      expect(await store.getLeader()).not.toBe(former);
      // A write right after the failure may end without a response.
      const put = () => store.getClient().put("last", failure, { timeoutMs: RESPONSE_TIMEOUT_MS });
      await eventually("a write", { withinMs: WITHIN_MS }, put);
      await expect(readAt(former)).rejects.toThrow();

      await store.heal();

      expect(await readAt(former)).toContain(Buffer.from(failure).toString("base64"));
    },
    START_MS,
  );

  it(
    "pauses a member by signals if Docker can't freeze its container",
    async () => {
      const prototype = Object.getPrototypeOf((await docker()).getContainer("any")) as {
        pause(): Promise<void>;
      };
      const pause = jest.spyOn(prototype, "pause").mockRejectedValueOnce(new Error("unable to freeze"));
      const paused = await store.pause();
      expect(pause).toHaveBeenCalled();
      await expect(readAt(paused)).rejects.toThrow();
      await store.unpause();
      expect(await readAt(paused)).toContain("kvs");
    },
    START_MS,
  );

  it("deletes all keys between tests", async () => {
    await store.getClient().put("before", "1");
    await store.reset();
    expect(await store.getClient().get("before")).toBeUndefined();
  });

  /**
   * Reads over the gateway of a member.
   *
   * @throws {Error} It doesn't answer, or can't serve.
   */
  async function readAt(member: string): Promise<string> {
    const endpoint = store.getClientEndpoints()[store.getMembers().indexOf(member)]!;
    const response = await fetch(`${endpoint}/v3/kv/range`, {
      method: "POST",
      body: JSON.stringify({ key: Buffer.from("last").toString("base64") }),
      signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
    });
    if (!response.ok) throw new Error(await response.text());
    return response.text();
  }
});
