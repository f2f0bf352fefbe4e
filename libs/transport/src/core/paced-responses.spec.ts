import { VirtualTime } from "@quorate/base";
import { PacedResponses, RECEIVER_WAIT_MS_MAX, WINDOW_BYTES } from "./paced-responses";

class Bench {
  readonly time = new VirtualTime();
  /** The subject of each message that was sent. Two messages fill a window. */
  readonly messages: string[] = [];
  readonly sent: string[] = [];
  readonly unread = new Map<string, number>();
  #flushes: (() => void)[] = [];
  readonly paced = new PacedResponses(
    {
      flush: () => new Promise((resolve) => this.#flushes.push(resolve)),
      unreadBytes: (subject) => this.unread.get(subject) ?? 0,
    },
    this.time,
  );

  add(subject: string, count: number): void {
    const { messages } = this;
    function* sending(): Generator<number, void> {
      for (let at = 0; at < count; at += 1) {
        messages.push(subject);
        yield WINDOW_BYTES / 2;
      }
    }
    this.paced.add(subject, sending(), () => this.sent.push(subject));
  }

  /** The broker has read all that was sent. */
  async flushed(): Promise<void> {
    for (const resolve of this.#flushes.splice(0)) resolve();
    await Promise.resolve();
  }
}

describe("PacedResponses", () => {
  it("sends the next window only when the broker has read the last one", async () => {
    const bench = new Bench();
    bench.add("a.r.1", 5);
    for (const messages of [2, 4]) {
      expect([bench.messages.length, bench.sent]).toEqual([messages, []]);
      await bench.flushed();
    }
    expect([bench.messages.length, bench.sent]).toEqual([5, ["a.r.1"]]);
  });

  it("sends the responses of one receiver one after another, and those of others beside them", async () => {
    const bench = new Bench();
    for (const subject of ["a.r.1", "a.r.2", "b.r.1"]) bench.add(subject, 3);
    expect(bench.messages.splice(0)).toEqual(["a.r.1", "a.r.1", "b.r.1", "b.r.1"]);
    await bench.flushed();
    expect(bench.messages).toEqual(["a.r.1", "a.r.2", "b.r.1"]);
  });

  it("waits for a receiver that lags, but not for ever", async () => {
    const bench = new Bench();
    bench.add("a.r.1", 10);
    const lag = async (ms: number): Promise<void> => {
      bench.unread.set("a.r.1", WINDOW_BYTES + 1);
      await bench.flushed();
      bench.time.advance(ms);
    };
    await lag(RECEIVER_WAIT_MS_MAX / 2);
    expect(bench.messages).toHaveLength(2);
    bench.unread.clear();
    bench.time.advance(10);
    expect(bench.messages).toHaveLength(4);
    await lag(RECEIVER_WAIT_MS_MAX / 2);
    expect(bench.messages).toHaveLength(6);
  });

  it("sends all that is left before the connection closes", async () => {
    const bench = new Bench();
    for (const subject of ["a.r.1", "a.r.2"]) bench.add(subject, 5);
    bench.paced.finish();
    await bench.flushed();
    expect([bench.messages.length, bench.sent]).toEqual([10, ["a.r.1", "a.r.2"]]);
  });
});
