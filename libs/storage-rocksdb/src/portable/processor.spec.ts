import { processorLevel } from "./processor";

describe("processorLevel", () => {
  it.each([
    ["QEMU's kvm64", 0x80002001, 0, "older"],
    ["Core 2", 0x0408e3fd, 0, "older"],
    ["Nehalem", 0x009ce3bd, 0, "v2"],
    ["Ivy Bridge, which has only AVX", 0x7fbae3ff, 0x281, "v2"],
    ["Haswell", 0x7ffafbff, 0x27ab, "avx2"],
    ["a virtual Haswell without PCLMULQDQ", 0x7ffafbfd, 0x27ab, "v2"],
  ])("knows %s", (_name, leaf1Ecx, leaf7Ebx, level) => {
    expect(processorLevel({ leaf1Ecx, leaf7Ebx })).toBe(level);
  });
});
