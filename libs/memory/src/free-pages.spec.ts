import { backgroundClock, VirtualTime } from "@quorate/base";
import { memoryBudget } from "./memory-budget";
import { ProcessMemory } from "./process-memory";

const mockAllocator = { trim: jest.fn(), trimInBackground: jest.fn() };
jest.mock("./allocator", () => ({ tuneAllocator: () => mockAllocator }));
jest.mock("./thread-heap", () => ({ startGcScheduler: () => undefined, shareBudget: () => undefined }));

describe("a process that is far from its memory limit", () => {
  it("returns free pages on another thread: every five seconds while it is quiet, and once a minute while it is busy", () => {
    const time = new VirtualTime();
    const usage = { user: 0, system: 0 };
    jest.spyOn(backgroundClock, "now").mockImplementation(() => time.now());
    jest.spyOn(backgroundClock, "setTimer").mockImplementation((ms, task) => time.setTimer(ms, task));
    jest.spyOn(process, "cpuUsage").mockImplementation(() => usage);
    const trimsIn = (seconds: number, shareOfCore: number) => {
      mockAllocator.trimInBackground.mockClear();
      for (let second = 0; second < seconds; second += 1) {
        usage.user += shareOfCore * 1_000_000;
        time.advance(1000);
      }
      return mockAllocator.trimInBackground.mock.calls.length;
    };
    new ProcessMemory(memoryBudget(undefined, { bytes: 2 ** 40, source: "option" }));
    trimsIn(10, 0.1);
    expect([trimsIn(60, 0.1), trimsIn(180, 0.5), trimsIn(10, 0.1), trimsIn(60, 0.1)]).toEqual([12, 3, 0, 12]);
    expect(mockAllocator.trim).not.toHaveBeenCalled();
  });
});
