import { jsonQueueStore } from "./json-store";
import { QueueJobs } from "./queue-jobs";
import { QueueLayout } from "./queue-layout";

// tests/e2e/queue/queue-incident.spec.ts runs this store against a gateway. These are the responses that are
// hard to get there.
describe("a queue on etcd's JSON", () => {
  const PAUSE_KEY = btoa("q/names/queue/paused");

  /** @param commit Answers each write. */
  function queueWith(commit: () => Promise<object>): { queue: QueueJobs; writes: object[] } {
    const writes: object[] = [];
    const store = jsonQueueStore((request) => {
      if (!("compare" in request))
        return Promise.resolve({ header: { revision: "7" }, responses: [{ response_range: {} }] });
      writes.push(request);
      return commit();
    });
    return { queue: new QueueJobs(new QueueLayout("q"), store), writes };
  }

  it("compares what it has read, and tries again after a conflict", async () => {
    const outcomes = [{}, { succeeded: true }];
    const { queue, writes } = queueWith(() => Promise.resolve(outcomes.shift()!));
    expect(await queue.pause()).toBe(true);
    const write = {
      compare: [{ key: PAUSE_KEY, target: "MOD", result: "EQUAL", mod_revision: 0 }],
      success: [{ request_put: { key: PAUSE_KEY, value: "" } }],
    };
    expect(writes).toEqual([write, write]);
  });

  it("gives up after ten conflicts", async () => {
    const { queue, writes } = queueWith(() => Promise.resolve({}));
    await expect(queue.pause()).rejects.toThrow("nothing was written");
    expect(writes).toHaveLength(10);
  });

  it("doesn't repeat a write whose response is lost", async () => {
    const { queue, writes } = queueWith(() => Promise.reject(new Error("request timed out")));
    await expect(queue.pause()).rejects.toThrow("request timed out");
    expect(writes).toHaveLength(1);
  });
});
