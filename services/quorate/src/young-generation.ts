import { setFlagsFromString } from "node:v8";

const SEMI_SPACE_FLAG = "--max-semi-space-size";
/** The size of one semi-space of V8's young generation. The script `bin/quorate` sets the same size. */
const SEMI_SPACE_MIB = 8;

/**
 * Limits V8's young generation in the main thread. On a large machine V8 would take 128 MiB for it, whatever
 * `--memory-limit` says. V8 reads the size only at its start, so a process without the flag re-executes
 * itself with the flag, and keeps its process id.
 *
 * @param argv0 The `argv[0]` of the re-executed process.
 */
export function limitYoungGeneration(argv0: string): void {
  const { execPath, execArgv, argv, env } = process;
  const isLimited = [...execArgv, env["NODE_OPTIONS"] ?? ""].some((arg) => arg.includes(SEMI_SPACE_FLAG));
  // A process with an IPC channel to its parent doesn't re-execute itself, because the channel would be lost.
  if (!isLimited && process.send === undefined)
    process.execve?.(
      execPath,
      [argv0, `${SEMI_SPACE_FLAG}=${SEMI_SPACE_MIB}`, ...execArgv, ...argv.slice(1)],
      env,
    );
  // Reset the V8 flag, because it would override the young generation sizes of the worker threads.
  setFlagsFromString(`${SEMI_SPACE_FLAG}=0`);
}
