import type * as Zlib from "node:zlib";

/**
 * zlib compresses in threads, in real time. This stand-in does so at once, so that only virtual time passes.
 */
export function instantZlib(zlib: typeof Zlib): object {
  const atOnce =
    (work: typeof zlib.zstdCompressSync) =>
    (bytes: Uint8Array, options: object, done: (error: null, result: Buffer) => void) =>
      done(null, work(bytes, options));
  return {
    ...zlib,
    zstdCompress: atOnce(zlib.zstdCompressSync),
    zstdDecompress: atOnce(zlib.zstdDecompressSync),
  };
}
