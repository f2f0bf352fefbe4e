import { backgroundClock, VirtualTime } from "@quorate/base";
import { memoryBudget } from "./memory-budget";
import { ProcessMemory } from "./process-memory";

const mockAllocator = { trim: jest.fn(), trimInBackground: jest.fn() };
jest.mock("./allocator", () => ({ tuneAllocator: () => mockAllocator }));
jest.mock("./thread-heap", () => ({ keepHeap: () => undefined, shareBudget: () => undefined }));

describe("a process that is far from its memory limit", () => {
  it("returns free pages every five seconds, on another thread", () => {
    const time = new VirtualTime();
    jest.spyOn(backgroundClock, "now").mockImplementation(() => time.now());
    jest.spyOn(backgroundClock, "setTimer").mockImplementation((ms, task) => time.setTimer(ms, task));
    new ProcessMemory(memoryBudget(undefined, { bytes: 2 ** 40, source: "option" }));
    time.advance(60_000);
    expect(mockAllocator.trimInBackground).toHaveBeenCalledTimes(12);
    expect(mockAllocator.trim).not.toHaveBeenCalled();
  });
});
