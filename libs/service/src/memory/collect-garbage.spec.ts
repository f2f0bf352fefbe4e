import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { AMPLE_BYTES } from "./memory-budget";

const built = (name: string) => `require(${JSON.stringify(join(__dirname, "../../dist/memory", name))})`;

/**
 * Runs `start` in a new process. After the next full collection, the process says whether a function is still optimized. The function
 * uses a class without a living object, like the code that decodes a message.
 */
function afterFullCollection(start: string, flags: readonly string[] = []) {
  const program = `
    class Message { constructor(id) { this.id = id; } }
    const last = {};
    function decode(id) { last.message = new Message(id); const read = last.message.id; last.message = null; return read; }
    %PrepareFunctionForOptimization(decode); decode(1); decode(2);
    %OptimizeFunctionOnNextCall(decode); decode(3);
    const alive = setInterval(() => {}, 10);
    const observer = new PerformanceObserver((list) => {
      const { NODE_PERFORMANCE_GC_MAJOR } = require("node:perf_hooks").constants;
      if (!list.getEntries().some(({ detail }) => detail.kind === NODE_PERFORMANCE_GC_MAJOR)) return;
      process.stdout.write(%ActiveTierIsTurbofan(decode) ? "optimized" : "dropped");
      observer.disconnect();
      clearInterval(alive);
    });
    observer.observe({ entryTypes: ["gc"] });
    setImmediate(() => { ${start} });`;
  const { stdout, stderr } = spawnSync(
    process.execPath,
    ["--allow-natives-syntax", ...flags, "-e", program],
    {
      encoding: "utf8",
      timeout: 50_000,
    },
  );
  return { code: stdout, stderr };
}

describe("a full collection of garbage", () => {
  it.each([
    ["background", "optimized"],
    ["all", "dropped"],
  ])('of the kind "%s" leaves the code %s, and prints nothing', (collection, code) => {
    const start = `${built("collect-garbage")}.collectGarbage("${collection}")`;
    expect(afterFullCollection(start)).toEqual({ code, stderr: "" });
  });

  it("in the background leaves the warnings of the process as they were", () => {
    const start = `${built("collect-garbage")}.collectGarbage("background"); process.emitWarning("another")`;
    expect(afterFullCollection(start).stderr).toContain("Warning: another");
  });

  it.each([
    [AMPLE_BYTES, "optimized"],
    [AMPLE_BYTES / 2, "dropped"],
  ])("that V8 starts in a quiet process with a limit of %d bytes leaves the code %s", (limit, code) => {
    // V8 plans such a collection when its old objects have grown, and symbols are old from the start. With these flags, V8 starts it at once.
    const start = `${built("tune-v8")}.tuneV8(${limit}); globalThis.old = Array.from({ length: 100_000 }, () => Symbol())`;
    const flags = ["--optimize-for-size", "--gc-memory-reducer-start-delay-ms=10"];
    expect(afterFullCollection(start, flags)).toEqual({ code, stderr: "" });
  });
});
