import { utf8 } from "@quorate/base";
import { everyKey, type KeyRange, type QuorateClient } from "@quorate/client";
import { findQueues } from "./find-queues";

const jobKeys = (start: string, count: number): string[] =>
  Array.from({ length: count }, (_, at) => `${start}/${`${at}`.padStart(16, "0")}-x`);

function storeOf(keyTexts: readonly string[]): Pick<QuorateClient, "range"> & { reads: number } {
  const keys = keyTexts.toSorted().map((keyText) => ({ keyText, key: utf8(keyText) }));
  const store = {
    reads: 0,
    range: ({ start }: KeyRange, { limit }: { limit: number }) => {
      store.reads += 1;
      const rest = keys.filter(({ key }) => Buffer.compare(key, start) >= 0);
      return Promise.resolve({ keyValues: rest.slice(0, limit), more: rest.length > limit });
    },
  };
  return store as never;
}

describe("findQueues", () => {
  it("finds queues that have only waiting or only dead jobs, and no other keys", async () => {
    const others = [...jobKeys("logs", 2500), "k8s/jobs/nightly", ...jobKeys("left/ready", 1)];
    const store = storeOf([...jobKeys("shop/mails/jobs", 1), ...jobKeys("m/dead", 1), ...others]);
    expect(await findQueues(everyKey(), store)).toEqual(["m", "shop/mails"]);
  });

  it("finds a paused queue that is empty", async () => {
    expect(await findQueues(everyKey(), storeOf(["app/paused", "mails/names/queue/paused"]))).toEqual([
      "mails",
    ]);
  });

  it("skips the jobs of a long queue", async () => {
    const store = storeOf([...jobKeys("a/jobs", 9000), ...jobKeys("a/ready", 9000), ...jobKeys("b/jobs", 1)]);
    expect(await findQueues(everyKey(), store)).toEqual(["a", "b"]);
    expect(store.reads).toBe(3);
  });
});
