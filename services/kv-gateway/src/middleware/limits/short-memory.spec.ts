import { EventEmitter } from "node:events";
import { VirtualTime } from "@quorate/base";
import { LargeRequests } from "@quorate/memory";
import { StreamPacer } from "./stream-pacer";
import { SlowReaders } from "./slow-readers";
import { ENDED_STREAM_CALL, type StreamSink } from "../../call/stream-method";

const MIB = 1024 * 1024;
const pressure = (isShort: boolean, isFull = false) => ({
  isUnderPressure: isShort,
  isCritical: isFull,
  recordAllocation: () => undefined,
});

describe("StreamPacer", () => {
  it("lets watch streams send in turns while memory is short, until all have sent", () => {
    const time = new VirtualTime();
    const guard = new StreamPacer(pressure(true), time, () => undefined);
    let sent = 0;
    const sink = { send: () => ++sent > 0 } as unknown as StreamSink;
    const open = guard.stream("etcdserverpb.Watch/Watch", (_context, paced) => {
      let left = 10;
      const drained = (): void => {
        while (left-- > 0 && paced.send(new Uint8Array(100_000)));
      };
      drained();
      return { ...ENDED_STREAM_CALL, drained };
    });
    for (let stream = 0; stream < 20; stream += 1) open({ timeoutMs: 1000, requireLeader: false }, sink);
    expect(sent).toBeLessThan(30);
    time.advance(1000);
    expect(sent).toBe(200);
  });

  it("runs two range streams at a time while memory is short, and the others in turns by client", () => {
    const guard = new StreamPacer(pressure(true), new VirtualTime(), () => undefined);
    const running: { readonly name: string; readonly end: () => void }[] = [];
    const open = guard.stream("etcdserverpb.KV/RangeStream", ({ client }, sink) => ({
      ...ENDED_STREAM_CALL,
      receive: () => void running.push({ name: client!.address, end: () => sink.end() }),
    }));
    const calls = ["a:1", "a:1", "a:1", "a:1", "a:1", "a:1", "left:1", "b:1"].map((address) => {
      const context = {
        timeoutMs: 1000,
        requireLeader: false,
        client: { protocol: "grpc", address },
      } as const;
      const call = open(context, { end: () => undefined } as StreamSink);
      call.receive(new Uint8Array(1));
      return call;
    });
    calls[6]!.cancel();
    expect(running).toHaveLength(2);
    for (const { end } of running) end();
    expect(running.map(({ name }) => name[0]).join("")).toBe("aaabaaa");
  });
});

describe("LargeRequests", () => {
  function build() {
    const time = new VirtualTime();
    const line = new LargeRequests(2 * MIB, time);
    const enter = (bytes: number, isIncomplete = false, client = "a") => {
      const request = {
        state: "waits",
        isIncomplete,
        admit: () => void (request.state = "admitted"),
        giveUp: () => void (request.state = "refused"),
      };
      line.enqueue(request, bytes, [client, "1"]);
      return request;
    };
    return { time, line, enter };
  }

  it("admits requests in order as others are answered, and one alone whatever its size", () => {
    const { line, enter } = build();
    const all = [enter(MIB), enter(5 * MIB), enter(MIB)];
    expect(all.map(({ state }) => state)).toEqual(["admitted", "waits", "waits"]);
    line.release(all[0]!);
    expect(all.map(({ state }) => state)).toEqual(["admitted", "admitted", "waits"]);
  });

  it("admits the request of another client before those of a flood", () => {
    const { line, enter } = build();
    const all = [enter(2 * MIB), enter(2 * MIB), enter(2 * MIB), enter(MIB, false, "b")];
    line.release(all[0]!);
    expect(all.slice(1).map(({ state }) => state)).toEqual(["waits", "waits", "admitted"]);
  });

  it("takes the place of a client that doesn't send, and refuses a request that has waited too long", () => {
    const { time, enter } = build();
    const all = [enter(2 * MIB, true), enter(2 * MIB), enter(2 * MIB)];
    time.advance(3000);
    expect(all.map(({ state }) => state)).toEqual(["admitted", "admitted", "waits"]);
    time.advance(20_000);
    expect(all[2]!.state).toBe("refused");
  });
});

describe("SlowReaders", () => {
  /** @returns Whether a client is still connected after 15 s. */
  function stays(
    memory: ReturnType<typeof pressure>,
    hasWaiting: boolean,
    unsentBytes: () => number,
    sentBytes = () => 0,
  ): boolean {
    const clock = new VirtualTime();
    let isOpen = true;
    const connection = Object.assign(new EventEmitter(), { destroy: () => (isOpen = false) });
    new SlowReaders({ memory, largeResponses: { hasWaiting }, clock, limitReached: () => undefined }).add(
      connection,
      {
        get unsentBytes() {
          return unsentBytes();
        },
        get sentBytes() {
          return sentBytes();
        },
      },
    );
    clock.advance(15_000);
    return isOpen;
  }

  it("disconnects a client that doesn't read only if its memory is needed", () => {
    expect(stays(pressure(false), false, () => 50 * MIB)).toBe(true);
    expect(stays(pressure(true), false, () => 50_000)).toBe(false);
    expect(stays(pressure(false), true, () => 50 * MIB)).toBe(false);
  });

  it("checks seldom until memory is short, and then begins at once", () => {
    const clock = new VirtualTime();
    const timers = jest.spyOn(clock, "setTimer");
    const memory = { ...pressure(false) };
    const connection = Object.assign(new EventEmitter(), { destroy: jest.fn() });
    const readers = new SlowReaders({
      memory,
      largeResponses: { hasWaiting: false },
      clock,
      limitReached: () => undefined,
    });
    readers.add(connection, { unsentBytes: 50_000, sentBytes: 0 });
    clock.advance(10_000);
    expect(timers.mock.calls.length).toBeLessThan(25);
    Object.assign(memory, pressure(true, true));
    readers.checkNow();
    clock.advance(300);
    expect(connection.destroy).toHaveBeenCalledTimes(1);
  });

  it("keeps a client that reads slowly, or has nothing to read", () => {
    let unsent = 50 * MIB;
    expect(stays(pressure(true, true), true, () => (unsent -= 1000))).toBe(true);
    expect(stays(pressure(true, true), true, () => 0)).toBe(true);
  });

  it("keeps a client whose backlog is filled up as fast as it reads", () => {
    let sent = 0;
    expect(
      stays(
        pressure(true, true),
        true,
        () => 50_000,
        () => (sent += 50_000),
      ),
    ).toBe(true);
  });
});
