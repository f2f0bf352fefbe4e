import type { WatchRequest } from "@quorate/wire";
import { WatchRequestQueue } from "./watch-request-queue";
import type { CancelableWait } from "./ordered-steps";

function start() {
  const waits = { users: [] as (() => void)[], turns: [] as (() => void)[] };
  const handled: number[] = [];
  const waitIn =
    (list: (() => void)[]): CancelableWait =>
    (done) => {
      list.push(done);
      return () => undefined;
    };
  const line = new WatchRequestQueue({
    waitForAuthState: waitIn(waits.users),
    costOf: () => 4096,
    waitForScheduler: () => waitIn(waits.turns),
    waitForQuota: () => undefined,
    handle: (request) => handled.push("watchId" in request ? Number(request.watchId) : -1),
  });
  const add = (kind: string, ...ids: number[]): void =>
    ids.forEach((id) => line.add({ kind, watchId: BigInt(id) } as WatchRequest));
  const end = (list: (() => void)[]): number => list.splice(0).map((done) => done()).length;
  return { line, waits, handled, add, end };
}

describe("WatchRequestQueue", () => {
  it("lets a new watcher pass only after a wait for the users that began after it came", () => {
    const { waits, handled, add, end } = start();
    add("create", 1, 2);
    add("cancel", 3);
    expect([end(waits.users), end(waits.turns), handled]).toEqual([1, 1, [1]]);
    expect([end(waits.users), end(waits.turns), handled]).toEqual([1, 1, [1, 2, 3]]);
    add("cancel", 4);
    expect([end(waits.users), end(waits.turns), handled]).toEqual([0, 1, [1, 2, 3, 4]]);
  });

  it("gives a burst turns of a limited cost, and drops what waits when it is cleared", () => {
    const { line, waits, handled, add, end } = start();
    add("create", 0, 1, 2, 3, 4, 5, 6, 7, 8, 9);
    end(waits.users);
    end(waits.users);
    expect(waits.turns).toHaveLength(4);
    end(waits.turns.splice(0, 2));
    line.clear();
    end(waits.turns);
    expect(handled).toEqual([0, 1, 2, 3, 4]);
  });
});
