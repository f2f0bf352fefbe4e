import type * as koffi from "koffi";

/** The features that programs may use, as the instruction CPUID names them in two of its registers. */
export interface ProcessorFeatures {
  readonly leaf1Ecx: number;
  readonly leaf7Ebx: number;
}

/** "avx2" runs the prebuilt engine, "v2" only the portable one, and "older" neither. */
export type ProcessorLevel = "avx2" | "v2" | "older";

const V2 = { sse3: 0, ssse3: 9, cmpxchg16b: 13, sse41: 19, sse42: 20, popcnt: 23 };
/**
 * Some virtual processors have AVX2 without PCLMULQDQ, with which the prebuilt engine computes its checksums.
 */
const PREBUILT_LEAF_1 = { pclmulqdq: 1, fma: 12, movbe: 22, avx: 28 };
const PREBUILT_LEAF_7 = { bmi1: 3, avx2: 5, bmi2: 8 };

/**
 * Returns which engine this processor can run.
 *
 * @returns `undefined` if this is no x86-64, or the system doesn't report its features.
 */
export function processorLevel(features = readFeatures()): ProcessorLevel | undefined {
  if (features === undefined) return undefined;
  const { leaf1Ecx, leaf7Ebx } = features;
  if (!hasAll(leaf1Ecx, V2)) return "older";
  return hasAll(leaf1Ecx, PREBUILT_LEAF_1) && hasAll(leaf7Ebx, PREBUILT_LEAF_7) ? "avx2" : "v2";
}

function hasAll(register: number, bits: Record<string, number>): boolean {
  return Object.values(bits).every((bit) => (register & (1 << bit)) !== 0);
}

/** Asks glibc, because under an emulator /proc/cpuinfo describes the host's processor. */
function readFeatures(): ProcessorFeatures | undefined {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- `import()` is asynchronous
    const { load, decode } = require("koffi") as typeof koffi;
    const leaf = load(null).func("void *__x86_get_cpuid_feature_leaf(unsigned int)");
    // glibc's record of a leaf has EAX to EDX as the processor reports them, and then again with only the
    // usable features.
    const usable = (record: number, register: number): number =>
      decode(leaf(record), 4 * (4 + register), "uint32") as number;
    return { leaf1Ecx: usable(0, 2), leaf7Ebx: usable(1, 1) };
  } catch {
    return undefined;
  }
}
