import type { StreamSink } from "../../call/stream-method";
import { PartFetcher } from "../../call/part-fetcher";
import { SharedMessages } from "@quorate/grpc";
import { Counter } from "@quorate/telemetry";
import { countedMethod, countedStream, MessageMeter } from "./message-meter";

const CONTEXT = { timeoutMs: Infinity, requireLeader: false };

function build() {
  const counters = {
    received: new Counter(),
    sent: new Counter(),
    receivedBytes: new Counter(),
    sentBytes: new Counter(),
  };
  const counted = (): number[] =>
    [counters.received, counters.receivedBytes, counters.sent, counters.sentBytes].map(({ value }) => value);
  return { meter: new MessageMeter(counters), counted };
}

describe("countedMethod", () => {
  it("counts a request and its response, also if the rest of that comes in parts", () => {
    const { meter, counted } = build();
    const parts = Object.create(PartFetcher.prototype, { sizeListeners: { value: [] } }) as PartFetcher;
    const method = countedMethod((_request, _context, done) => {
      done({ kind: "ok", bytes: new Uint8Array(5), parts });
      return undefined;
    }, meter);
    method(new Uint8Array(3), CONTEXT, () => undefined);
    expect(counted()).toEqual([1, 3, 1, 5]);
    parts.sizeListeners[0]!(100);
    expect(counted()).toEqual([1, 3, 1, 105]);
  });
});

describe("countedStream", () => {
  it("counts each message, also those that many watchers share", () => {
    const { meter, counted } = build();
    let sink: StreamSink | undefined;
    const stream = countedStream((_context, given) => {
      sink = given;
      const nothing = (): void => undefined;
      return { receive: nothing, endOfRequests: nothing, drained: nothing, cancel: nothing };
    }, meter);
    const nothing = (): void => undefined;
    const call = stream(CONTEXT, {
      send: () => true,
      sendShared: (responses) => responses.takeSameLength(2).length < 2, // the reader is slow
      pause: nothing,
      resume: nothing,
      end: nothing,
    });
    call.receive(new Uint8Array(4));
    sink!.send(new Uint8Array(6));
    const heads = [1, 1, 1].map((length) => new Uint8Array(length));
    expect(sink!.sendShared(new SharedMessages(heads, new Uint8Array(10)))).toBe(false);
    expect(counted()).toEqual([1, 4, 3, 6 + 22]);
  });
});
