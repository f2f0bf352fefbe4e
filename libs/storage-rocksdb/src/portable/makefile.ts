// The Makefile that compiles the portable engine (RocksDB built without AVX2). The binding's own build script
// works only on its authors' machines: it passes flags for AMD's Zen to every compiler, and expects seven
// libraries at fixed paths. This Makefile compiles the same files, unchanged, and needs only zstd.
import { hash } from "node:crypto";

export type Architecture = "x64" | "arm64";

const PROCESSOR_FLAGS: Record<Architecture, string> = {
  x64: "-march=x86-64-v2",
  // RocksDB checks at run time that the processor has the CRC and crypto extensions. The binding was written
  // for platforms where `char` is signed.
  arm64: "-march=armv8-a+crc+crypto -fsigned-char",
};
const DEFINES = [
  "NDEBUG",
  "NIOSTATS_CONTEXT",
  "NPERF_CONTEXT",
  "ZSTD",
  "ZSTD_STATIC_LINKING_ONLY",
  "OS_LINUX",
  "HAVE_ALIGNED_NEW",
  "HAVE_UINT128_EXTENSION",
  "ROCKSDB_PLATFORM_POSIX",
  "ROCKSDB_LIB_IO_POSIX",
  "ROCKSDB_AUXV_GETAUXVAL_PRESENT",
  "ROCKSDB_FALLOCATE_PRESENT",
  "ROCKSDB_MALLOC_USABLE_SIZE",
  "ROCKSDB_PTHREAD_ADAPTIVE_MUTEX",
  "ROCKSDB_RANGESYNC_PRESENT",
  "ROCKSDB_SCHED_GETCPU_PRESENT",
  "NODE_GYP_MODULE_NAME=leveldown",
];
const INCLUDES = [
  "binding/deps/rocksdb",
  "binding/deps/rocksdb/rocksdb",
  "binding/deps/rocksdb/rocksdb/include",
  "napi-macros",
  "node-api-headers/include",
];
/**
 * Matches the directories whose source files are not compiled. The exception is `snapshot_checker`, the only
 * file in them that the binding needs.
 */
const UNUSED_SOURCES =
  /\/(?:port\/win|test_util|utilities\/(?:backup|blob_db|checkpoint|persistent_cache|transactions|ttl))\/(?!snapshot_checker)/;
/**
 * How many source files are compiled as one translation unit (a unity build), because the compiler spends
 * most of its time on headers. With ten files, the compiler needs up to 1.2 GiB.
 */
const FILES_PER_TRANSLATION_UNIT = 10;

/**
 * Returns the cache key of a build. The key changes with the build rules, and with the `system` whose
 * libraries the compiled file needs.
 */
export function recipeName(architecture: Architecture, system: string): string {
  const recipe = [makefile(architecture, ""), UNUSED_SOURCES, FILES_PER_TRANSLATION_UNIT, system].join();
  return `${architecture}-${hash("sha256", recipe).slice(0, 8)}`;
}

/**
 * Returns the Makefile that builds `engine.node`. The Makefile expects symbolic links to the npm packages in
 * its directory, because `make` can't handle a space in a path. Each output file is renamed into place only
 * when it is complete and synced, so an interrupted build can resume.
 *
 * Node exports the symbols of its own zstd version to every library. So zstd is linked statically, with
 * hidden symbols. Debian compiles its static zstd for executables, which have their own `stderr` symbol, so
 * this library defines such a symbol too.
 *
 * @param gyp The text of the package's `rocksdb.gyp`, which lists RocksDB's files.
 */
export function makefile(architecture: Architecture, gyp: string): string {
  const files = Array.from(gyp.matchAll(/^\s*"(\S+\.cc)"/gm), ([, file]) => file!).filter(
    (file) => !UNUSED_SOURCES.test(file),
  );
  const translationUnits = [["binding/binding.cc"]];
  while (files.length > 0) translationUnits.push(files.splice(0, FILES_PER_TRANSLATION_UNIT));
  return String.raw`
FLAGS = -std=c++20 -O2 -w -fPIC -pthread -fvisibility=hidden -ffunction-sections -fdata-sections -fno-builtin-memcmp
FLAGS += ${PROCESSOR_FLAGS[architecture]} -include cstdint
FLAGS += ${DEFINES.map((name) => `-D${name}`).join(" ")}
FLAGS += ${INCLUDES.map((directory) => `-I${directory}`).join(" ")} -idirafter zstd -Lzstd
LINK = -shared -s -Wl,--gc-sections,--exclude-libs,ALL,--wrap=stderr,-z,relro,-z,now,-z,nodelete
COMPILE = $(CXX) $(FLAGS) -c -x c++ -
OUTPUT = -o $@.new && sync $@.new && mv $@.new $@

engine.node: stderr.o ${translationUnits.map((_, index) => `${index + 1}.o`).join(" ")}
	$(CXX) $(FLAGS) $(LINK) $^ -l:libzstd.a -ldl $(OUTPUT)
stderr.o:
	echo 'extern void *__real_stderr; void *__wrap_stderr = __real_stderr;' | $(COMPILE) $(OUTPUT)
%.o:
	echo "  part $* of ${translationUnits.length}"
	printf '#include "%s"\n' $(PART_$*) | $(COMPILE) $(OUTPUT)
tools:
	echo 'int main() { return !ZSTD_versionNumber(); }' | $(CXX) $(FLAGS) -include zstd.h -x c++ - -l:libzstd.a -o /dev/null

${translationUnits.map((part, index) => `PART_${index + 1} = ${part.join(" ")}`).join("\n")}
`;
}
