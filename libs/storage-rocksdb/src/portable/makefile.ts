// How the portable engine is compiled. The package's own recipe works only on its makers' machines: it passes
// flags for AMD's Zen to every compiler, and wants seven libraries at fixed paths. This one compiles the same
// files, unchanged, and needs only zstd.
import { hash } from "node:crypto";

export type Architecture = "x64" | "arm64";

const PROCESSOR_FLAGS: Record<Architecture, string> = {
  x64: "-march=x86-64-v2",
  // RocksDB asks the processor before it uses these two extensions. The binding was written where `char` has
  // a sign.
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
/** Matches the source files that are not compiled. The binding reaches only one file in these directories. */
const UNUSED_SOURCES =
  /\/(?:port\/win|test_util|utilities\/(?:backup|blob_db|checkpoint|persistent_cache|transactions|ttl))\/(?!snapshot_checker)/;
/**
 * The compiler spends most of its time on headers, so it gets several files as one. With ten, it needs up to
 * 1.2 GiB.
 */
const FILES_PER_PART = 10;

/**
 * Returns a name that changes with the recipe, and with the `system` whose libraries the compiled file needs.
 */
export function recipeName(architecture: Architecture, system: string): string {
  const recipe = [makefile(architecture, ""), UNUSED_SOURCES, FILES_PER_PART, system].join();
  return `${architecture}-${hash("sha256", recipe).slice(0, 8)}`;
}

/**
 * Returns the rules that make `engine.node`. They expect links to the packages beside them, because `make`
 * can't cope with a space in a path. Each file gets its name only when it is complete and on disk, so the
 * next attempt goes on where one was cut off.
 *
 * Node has a zstd of its own version and offers its functions to every library. So zstd is linked in and
 * hidden. Debian compiles that zstd for programs, which have their own `stderr`, so this library gets one
 * too.
 *
 * @param gyp The text of the package's `rocksdb.gyp`, which lists RocksDB's files.
 */
export function makefile(architecture: Architecture, gyp: string): string {
  const files = Array.from(gyp.matchAll(/^\s*"(\S+\.cc)"/gm), ([, file]) => file!).filter(
    (file) => !UNUSED_SOURCES.test(file),
  );
  const parts = [["binding/binding.cc"]];
  while (files.length > 0) parts.push(files.splice(0, FILES_PER_PART));
  return String.raw`
FLAGS = -std=c++20 -O2 -w -fPIC -pthread -fvisibility=hidden -ffunction-sections -fdata-sections -fno-builtin-memcmp
FLAGS += ${PROCESSOR_FLAGS[architecture]} -include cstdint
FLAGS += ${DEFINES.map((name) => `-D${name}`).join(" ")}
FLAGS += ${INCLUDES.map((directory) => `-I${directory}`).join(" ")} -idirafter zstd -Lzstd
LINK = -shared -s -Wl,--gc-sections,--exclude-libs,ALL,--wrap=stderr,-z,relro,-z,now,-z,nodelete
COMPILE = $(CXX) $(FLAGS) -c -x c++ -
OUTPUT = -o $@.new && sync $@.new && mv $@.new $@

engine.node: stderr.o ${parts.map((_, index) => `${index + 1}.o`).join(" ")}
	$(CXX) $(FLAGS) $(LINK) $^ -l:libzstd.a -ldl $(OUTPUT)
stderr.o:
	echo 'extern void *__real_stderr; void *__wrap_stderr = __real_stderr;' | $(COMPILE) $(OUTPUT)
%.o:
	echo "  part $* of ${parts.length}"
	printf '#include "%s"\n' $(PART_$*) | $(COMPILE) $(OUTPUT)
tools:
	echo 'int main() { return !ZSTD_versionNumber(); }' | $(CXX) $(FLAGS) -include zstd.h -x c++ - -l:libzstd.a -o /dev/null

${parts.map((part, index) => `PART_${index + 1} = ${part.join(" ")}`).join("\n")}
`;
}
