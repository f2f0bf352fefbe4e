import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { AMPLE_BYTES } from "./memory-budget";
import { memoryLimitOf } from "./memory-limit";

const built = (name: string) => `require(${JSON.stringify(join(__dirname, "../../dist/memory", name))})`;

/** Returns what the program prints in a new process. */
function run(program: string, ...flags: readonly string[]): string {
  const options = { encoding: "utf8", timeout: 50_000 } as const;
  const { stdout, stderr } = spawnSync(process.execPath, [...flags, "-e", program], options);
  return `${stdout}${stderr}`.trim();
}

describe("a full collection of garbage", () => {
  it("is reported once by the probe, and a young collection is not", () => {
    const program = `
      const probe = ${built("thread-heap")}.fullCollectionProbe();
      const after = async (collect) => {
        await new Promise(setImmediate);
        collect();
        return probe();
      };
      const young = () => { for (let count = 0; count < 3; count += 1) gc({ type: "minor" }); };
      (async () => console.log(await after(young), await after(gc), await after(young)))();`;
    expect(run(program, "--expose-gc")).toBe("false true false");
  });

  it.each([AMPLE_BYTES, AMPLE_BYTES / 2])(
    "of a quiet process keeps optimized code only with ample memory: %d bytes",
    (limit) => {
      // A container may have less than the limit.
      const code = memoryLimitOf(limit).bytes >= AMPLE_BYTES ? "optimized" : "dropped";
      // The function uses a class without a living object, like the code that decodes a message.
      // V8 plans such a collection when its old objects have grown, and symbols are old from the start.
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
        console.log(%ActiveTierIsTurbofan(decode) ? "optimized" : "dropped");
        observer.disconnect();
        clearInterval(alive);
      });
      observer.observe({ entryTypes: ["gc"] });
      setImmediate(() => {
        ${built("tune-v8")}.tuneV8(${limit});
        globalThis.old = Array.from({ length: 100_000 }, () => Symbol());
      });`;
      const startsAtOnce = ["--optimize-for-size", "--gc-memory-reducer-start-delay-ms=10"];
      expect(run(program, "--allow-natives-syntax", ...startsAtOnce)).toBe(code);
    },
  );
});
