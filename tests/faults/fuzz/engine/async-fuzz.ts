import { randomPick, seededPrng } from "@quorate/base";
import { corpusOf, keepFailed } from "./corpus";
import type { ErrorClass } from "./fuzz-target";
import { STALL_MS } from "./judge";
import { mutated } from "./mutator";
import { errorShape, shapeOf } from "./shape";

/** A parser that needs turns of the event loop, such as one of streams or connections. */
export interface AsyncFuzzTarget {
  /** As for a `FuzzTarget`. */
  readonly name: string;
  /**
   * Rejects only with the declared errors.
   *
   * @returns A value, or a text that is equal only for inputs that were treated alike.
   */
  decode(input: Uint8Array): Promise<unknown>;
  readonly declares: readonly ErrorClass[];
  seeds(): Promise<readonly Uint8Array[]>;
  readonly dictionary?: readonly Uint8Array[];
}

/** Seconds for each target. They are few, because the tests of all targets together may not take long. */
const SECONDS = Number(process.env["FUZZ_SECONDS"] ?? 3);
const seed = Number(process.env["FUZZ_SEED"] ?? Date.now() % 1_000_000);
const only = process.env["FUZZ_TARGET"];
const POOL_MAX = 2000;
/** What the heap may grow by during a run, with the pool of inputs. */
const GROWTH_BYTES_MAX = 256 * 1024 * 1024;
/**
 * The processor time for each byte of a large input. It is spread over many turns of the event loop, so
 * others aren't blocked.
 */
const US_PER_BYTE = 10;
/** Repeated measurements of a slow input. The smallest one counts. */
const LOOKS = 5;

/**
 * Declares a test for each target: it throws only the declared errors, blocks nobody, and keeps no memory.
 */
export function asyncFuzzGroup(group: string, targets: readonly AsyncFuzzTarget[]): void {
  const chosen = targets.filter(({ name }) => only === undefined || name === only);
  describe(`${group} parsers`, () => {
    if (chosen.length === 0) it.skip("are excluded by FUZZ_TARGET", () => {});

    it.each(chosen)(
      "$name keeps its promises for generated inputs",
      async (target) => {
        const { executions, shapes } = await fuzz(target);
        process.stderr.write(`${target.name}: ${executions} inputs, ${shapes} shapes, seed ${seed}\n`);
        expect(executions).toBeGreaterThan(20);
      },
      2 * SECONDS * 1000 + 60_000,
    );
  });
}

async function fuzz(target: AsyncFuzzTarget): Promise<{ executions: number; shapes: number }> {
  const prng = seededPrng(seed);
  const seeds = await target.seeds();
  for (const input of seeds) await target.decode(input); // a seed is valid
  const given = [...seeds, ...corpusOf(target.name).map(({ input }) => input)];
  const pool = [...given];
  const others = { dictionary: target.dictionary ?? [], pick: () => randomPick(prng, pool) };
  const shapes = new Set<string>();
  const heapBefore = process.memoryUsage().heapUsed;
  const until = performance.now() + SECONDS * 1000;
  let executions = 0;
  for (; executions < given.length || performance.now() < until; executions += 1) {
    const input = given[executions] ?? mutated(randomPick(prng, pool), prng, others);
    const shape = await judged(target, input);
    if (shapes.has(shape)) continue;
    shapes.add(shape);
    if (pool.length < POOL_MAX) pool.push(input);
  }
  expect(process.memoryUsage().heapUsed - heapBefore).toBeLessThan(GROWTH_BYTES_MAX);
  return { executions, shapes: shapes.size };
}

/**
 * @returns The shape of the result.
 * @throws The target broke a promise. The input is kept.
 */
async function judged(target: AsyncFuzzTarget, input: Uint8Array): Promise<string> {
  const fail = (why: string): never => {
    throw new Error(`${target.name} ${why}\n  kept in ${keepFailed(target.name, input)}`);
  };
  const cpuMsMax = Math.max(STALL_MS, (input.length * US_PER_BYTE) / 1000);
  let cpuMs = Infinity;
  let shape = "";
  for (let look = 0; look < LOOKS && cpuMs > cpuMsMax; look += 1) {
    const started = process.threadCpuUsage();
    try {
      const result = await target.decode(input);
      shape = typeof result === "string" ? result : shapeOf(result);
    } catch (error) {
      if (!target.declares.some((declared) => error instanceof declared))
        fail(`throws what it does not declare: ${(error as Error).stack ?? String(error)}`);
      shape = errorShape(error);
    }
    const { user, system } = process.threadCpuUsage(started);
    cpuMs = (user + system) / 1000;
  }
  if (cpuMs > cpuMsMax) fail(`takes ${Math.round(cpuMs)} ms for ${input.length} bytes`);
  return shape;
}
