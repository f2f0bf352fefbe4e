import { ClientMemory } from "@quorate/memory";
import { FakeStreams } from "../../../testing/fake-stream";
import { withinMemory } from "./open-streams";

describe("open streams", () => {
  it("are refused without memory, and free theirs once, whichever side ends them", async () => {
    const memory = new ClientMemory({ advisedBytes: 15_000, bytesMax: 15_000 });
    const streams = new FakeStreams();
    const sink = {
      send: jest.fn(),
      sendShared: jest.fn(),
      pause: jest.fn(),
      resume: jest.fn(),
      end: jest.fn(),
    };
    const open = () =>
      withinMemory("Watch", streams.method, memory)({ timeoutMs: Infinity, requireLeader: false }, sink);
    const calls = [open(), open(), open()];
    expect(sink.end.mock.calls).toMatchObject([[{ code: "too-many-streams" }]]);
    (await streams.next()).sink.end();
    for (const call of calls) call.cancel();
    expect(memory.bytes).toBe(0);
  });
});
