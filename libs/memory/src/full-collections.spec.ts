import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { AMPLE_BYTES } from "./memory-budget";
import { resolveMemoryLimit } from "./memory-limit";

const built = (name: string) => `require(${JSON.stringify(join(__dirname, "../dist", name))})`;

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
});

describe("V8's memory reducer, which drops optimized code,", () => {
  it.each([AMPLE_BYTES, AMPLE_BYTES / 2])("runs only with little memory: %d bytes", async (limit) => {
    // V8 plans the reducer when its old objects have grown, and symbols are old from the start.
    const program = `
      process.stdin.resume();
      setInterval(() => {}, 10).unref();
      setImmediate(() => {
        ${built("tune-v8")}.tuneV8(${limit});
        globalThis.old = Array.from({ length: 100_000 }, () => Symbol());
      });`;
    const startsAtOnce = ["--optimize-for-size", "--gc-memory-reducer-start-delay-ms=10"];
    const child = spawn(process.execPath, ["--trace-memory-reducer", ...startsAtOnce, "-e", program]);
    let output = "";
    // The task that prints the first line also decides, so the process may end after it.
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (text) => {
        output += text;
        child.stdin.end();
      });
    await once(child, "close");

    expect(output).toMatch(/^(?:.*Memory reducer: .*\n)+$/);
    // A container may have less than the limit.
    expect(output.includes("started GC")).toBe(resolveMemoryLimit(limit).bytes < AMPLE_BYTES);
  });

  it("doesn't abort a process that turns it off between its collections", async () => {
    const program = `
      setInterval(() => {}, 10).unref();
      process.stdin.once("data", () => {
        performance.now = () => 60_000; // as after a slow start
        ${built("tune-v8")}.tuneV8(${AMPLE_BYTES});
        gc();
        gc();
        process.stdin.destroy();
      });
      setImmediate(() => (globalThis.old = Array.from({ length: 100_000 }, () => Symbol())));`;
    const flags = [
      "--trace-memory-reducer",
      "--expose-gc",
      "--optimize-for-size",
      "--gc-memory-reducer-start-delay-ms=10",
    ];
    const child = spawn(process.execPath, [...flags, "-e", program]);
    child.stdout.once("data", () => child.stdin.write("now"));
    expect(await once(child, "close")).toEqual([0, null]);
  });
});
