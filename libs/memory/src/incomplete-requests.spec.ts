import { VirtualTime } from "@quorate/base";
import { IncompleteRequests, PROGRESS_BYTES, type IncompleteRequest } from "./incomplete-requests";

describe("IncompleteRequests", () => {
  it("takes room from the host that holds the most, however new its requests are", () => {
    const requests = new IncompleteRequests({ bytesMax: 100, timeoutMs: 1000 }, new VirtualTime());
    const refused: string[] = [];
    for (const name of ["slow", "flood 1", "flood 2", "flood 3", "flood 4"])
      requests.track({ host: name.split(" ")[0], giveUp: () => refused.push(name) }, 30);
    expect(refused).toEqual(["flood 1", "flood 2"]);
  });

  let time: VirtualTime;
  let given: string[];
  let reached: string[];
  let requests: IncompleteRequests;

  beforeEach(() => {
    time = new VirtualTime();
    given = [];
    reached = [];
    requests = new IncompleteRequests(
      { bytesMax: 100, timeoutMs: 1000 },
      time,
      (limit) => void reached.push(limit),
    );
  });

  const request = (name: string): IncompleteRequest => ({
    giveUp: (why) => void given.push(`${name} ${why}`),
  });

  it("gives up the oldest when they are too large together", () => {
    const [a, b, c] = [request("a"), request("b"), request("c")];
    requests.track(a, 40);
    requests.track(b, 40);
    requests.track(a, 60);
    expect(given).toEqual([]);
    requests.track(c, 40);
    expect(given).toEqual(["a too-many"]);
    requests.release(b);
    requests.track(request("d"), 60);
    expect([given, reached]).toEqual([["a too-many"], ["incomplete-requests"]]);
  });

  it("gives up each one after its own time, counted from its first part", () => {
    const [a, b, c] = [request("a"), request("b"), request("c")];
    requests.track(a, 1);
    time.advance(500);
    requests.track(b, 1);
    requests.track(c, 1);
    time.advance(400);
    requests.track(a, 2);
    requests.release(c);
    time.advance(99);
    expect(given).toEqual([]);
    time.advance(1);
    expect(given).toEqual(["a too-late"]);
    time.advance(500);
    expect(given).toEqual(["a too-late", "b too-late"]);
    requests.track(c, 1);
    time.advance(1000);
    expect([given.at(-1), reached]).toEqual(["c too-late", Array(3).fill("body-time")]);
  });

  it("waits for a large request as long as it makes progress", () => {
    const slow = request("slow");
    const large = new IncompleteRequests({ bytesMax: 1 << 30, timeoutMs: 1000 }, time);
    for (let bytes = 0; bytes <= 10 * PROGRESS_BYTES; bytes += PROGRESS_BYTES) {
      large.track(slow, bytes);
      time.advance(999);
    }
    expect(given).toEqual([]);
    large.track(slow, 11 * PROGRESS_BYTES - 1);
    time.advance(1);
    expect(given).toEqual(["slow too-late"]);
  });
});
