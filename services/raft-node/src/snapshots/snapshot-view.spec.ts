import { utf8, VirtualTime } from "@quorate/base";
import { loadPosition, STATE_COLUMNS, type StateColumn } from "@quorate/state-machine";
import { MemoryKeyValueStore } from "@quorate/storage";
import { decodeSnapshotChunk, decodeSnapshotRows } from "@quorate/wire";
import { BackgroundPace } from "../disk/background-pace";
import { SnapshotView } from "./snapshot-view";

/** A view of ten rows in chunks of three. With `isSlow`, each row must be loaded first. */
function build(isSlow: boolean, background?: BackgroundPace) {
  const store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
  const batch = store.batch();
  for (let at = 0; at < 10; at += 1) batch.put(at < 4 ? "latest" : "event", utf8(`${at}`), new Uint8Array(9));
  batch.write({ sync: false });
  const disk = { loads: [] as (() => void)[], error: undefined as Error | undefined };
  const scan = store.scan.bind(store);
  const position = loadPosition(store);
  store.scan = (...given) => {
    const rows = scan(...given);
    let isLoaded = false;
    return {
      load: (loaded) => {
        if (isLoaded || !isSlow) return false;
        isLoaded = true;
        disk.loads.push(loaded);
        return true;
      },
      next: () => {
        if (disk.error) throw disk.error;
        isLoaded = false;
        return rows.next();
      },
      seek: (key) => rows.seek(key),
      [Symbol.dispose]: () => rows[Symbol.dispose](),
    };
  };
  const failed = jest.fn(() => view[Symbol.dispose]());
  const view: SnapshotView = new SnapshotView(
    { transfer: 1, columns: ["latest", "history", "event"], chunkBytesMax: 30, windowChunks: 4 },
    { store, position, failed, background },
  );
  const responses: ReturnType<typeof decodeSnapshotChunk>[] = [];
  const request = (...sequences: number[]): void => {
    for (const sequence of sequences)
      view.request(sequence, (chunk) => responses.push(decodeSnapshotChunk(chunk!)));
  };
  return { view, disk, failed, responses, request };
}

describe("SnapshotView", () => {
  it("makes the same chunks if rows must be loaded, with one load at a time", () => {
    const [fast, slow] = [build(false), build(true)];
    for (const { request } of [fast, slow]) request(1, 0, 2, 1, 3);
    expect(slow.responses).toEqual([]);

    while (slow.disk.loads.length > 0) {
      expect(slow.disk.loads).toHaveLength(1);
      slow.disk.loads.pop()!();
    }

    expect(slow.responses).toEqual(fast.responses);
    const chunks = slow.responses.filter((chunk) => chunk !== "gone");
    const sizes = chunks.map(({ rows }) => decodeSnapshotRows(rows).flatMap(({ keys }) => keys).length);
    expect(sizes).toEqual([3, 3, 3, 3, 1]);
    expect(chunks.at(-1)!.summary).toMatchObject({ rows: 10, bytes: 100 });
  });

  it("rests after each chunk while the member has clients, also with rows that must be loaded", () => {
    const time = new VirtualTime();
    const pace = new BackgroundPace({ stepPauseMs: 4 }, { clock: time, scheduler: time });
    const { view, disk, responses, request } = build(true, pace);
    const respondsAfter = (ms: number): number => {
      time.advance(ms);
      while (disk.loads.length > 0) disk.loads.pop()!();
      return responses.length;
    };
    pace.recordRequests();
    request(0, 1, 2, 3);

    expect([0, 3, 1, 3, 1].map(respondsAfter)).toEqual([1, 1, 2, 2, 3]);
    view[Symbol.dispose]();
    expect([respondsAfter(100), responses.at(-1)]).toEqual([4, "gone"]);
  });

  it("tells waiting requests that it is gone when it is closed", () => {
    const { view, responses, request } = build(true);
    request(0, 1);

    view[Symbol.dispose]();

    expect(responses).toEqual(["gone", "gone"]);
  });

  it("reports a failed load, and doesn't take it for the end of the rows", () => {
    const { disk, failed, responses, request } = build(true);
    request(0, 1);

    disk.error = new Error("damaged");
    disk.loads.pop()!();

    expect(failed.mock.calls).toEqual([[disk.error]]);
    expect(responses).toEqual(["gone", "gone"]);
  });
});
