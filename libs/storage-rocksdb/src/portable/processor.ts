import type * as koffi from "koffi";

/** The usable processor features, as the bit masks of two registers that the CPUID instruction returns. */
export interface ProcessorFeatures {
  readonly leaf1Ecx: number;
  readonly leaf7Ebx: number;
}

/**
 * The feature level of an x86-64 processor. "avx2" can run the prebuilt RocksDB binding, "v2" only the
 * portable build, and "older" neither.
 */
export type ProcessorLevel = "avx2" | "v2" | "older";

const X86_64_V2_FEATURE_BITS = { sse3: 0, ssse3: 9, cmpxchg16b: 13, sse41: 19, sse42: 20, popcnt: 23 };
/**
 * The bits of CPUID leaf 1 that the prebuilt engine needs. PCLMULQDQ, which computes the checksums, is
 * checked because some virtual processors have AVX2 without it.
 */
const PREBUILT_ENGINE_LEAF_1_BITS = { pclmulqdq: 1, fma: 12, movbe: 22, avx: 28 };
const PREBUILT_ENGINE_LEAF_7_BITS = { bmi1: 3, avx2: 5, bmi2: 8 };

/**
 * Returns which engine this processor can run.
 *
 * @returns `undefined` if this is no x86-64, or the system doesn't report its features.
 */
export function processorLevel(features = readFeatures()): ProcessorLevel | undefined {
  if (features === undefined) return undefined;
  const { leaf1Ecx, leaf7Ebx } = features;
  if (!hasAllBits(leaf1Ecx, X86_64_V2_FEATURE_BITS)) return "older";
  return hasAllBits(leaf1Ecx, PREBUILT_ENGINE_LEAF_1_BITS) &&
    hasAllBits(leaf7Ebx, PREBUILT_ENGINE_LEAF_7_BITS)
    ? "avx2"
    : "v2";
}

function hasAllBits(register: number, bits: Record<string, number>): boolean {
  return Object.values(bits).every((bit) => (register & (1 << bit)) !== 0);
}

/**
 * Reads the processor's features from glibc, because under an emulator /proc/cpuinfo describes the host's
 * processor.
 */
function readFeatures(): ProcessorFeatures | undefined {
  try {
    // eslint-disable-next-line @typescript-eslint/no-require-imports -- `import()` is asynchronous
    const { load, decode } = require("koffi") as typeof koffi;
    const getCpuidLeaf = load(null).func("void *__x86_get_cpuid_feature_leaf(unsigned int)");
    // glibc stores eight 32-bit words for each CPUID leaf: EAX to EDX as the processor reports them, and then
    // EAX to EDX with only the usable features.
    const readUsableFeatures = (leafIndex: number, register: number): number =>
      decode(getCpuidLeaf(leafIndex), 4 * (4 + register), "uint32") as number;
    return { leaf1Ecx: readUsableFeatures(0, 2), leaf7Ebx: readUsableFeatures(1, 1) };
  } catch {
    return undefined;
  }
}
