import { SILENT_LOGGER } from "@quorate/telemetry";
import { ClientMemory } from "./client-memory";

const FLOOD = ["host", "flood"] as const;
const OTHER = ["host", "other"] as const;

describe("ClientMemory", () => {
  it("keeps its last part for connections that hold little", () => {
    const memory = new ClientMemory({ advisedBytes: 6400, bytesMax: 6400 });
    while (memory.findRefusal(FLOOD, 100) === undefined) memory.charge(FLOOD, 100);
    expect(memory.bytes).toBe(5600);
    expect(memory.findRefusal(OTHER, 100)).toBeUndefined();
    expect(memory.findRefusal(OTHER, 101)).toContain("too many watchers");
    memory.charge(FLOOD, -200);
    expect(memory.findRefusal(FLOOD, 200)).toBeUndefined();
  });

  it("warns once and refuses nothing beyond a limit that the system doesn't enforce", () => {
    const warn = jest.fn();
    const memory = new ClientMemory({ advisedBytes: 1000, bytesMax: 100_000 }, { ...SILENT_LOGGER, warn });
    for (let count = 0; count < 50; count += 1) memory.charge(FLOOD, 100);
    expect(memory.findRefusal(FLOOD, 100)).toBeUndefined();
    expect(warn).toHaveBeenCalledTimes(1);
  });

  it("refuses a flood early by the bytes that are expected, and leaves the reserve to the others", () => {
    const memory = new ClientMemory({ advisedBytes: 8000, bytesMax: 8000 });
    memory.charge(["flood", "1"], 4000);
    memory.reservePending(4000);
    expect(memory.findRefusal(["flood", "1"], 100)).toContain("too many watchers and streams");
    expect(memory.findRefusal(["other", "2"], 100)).toBeUndefined();
    memory.reservePending(-4000);
    expect(memory.findRefusal(["flood", "1"], 100)).toBeUndefined();
  });
});
