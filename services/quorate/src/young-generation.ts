import { setFlagsFromString } from "node:v8";

const FLAG = "--max-semi-space-size";
/** The size of a semi-space. It is the same as in the script `bin/quorate`. */
const SEMI_SPACE_MIB = 8;

/**
 * Limits V8's young generation in the main thread. On a large machine V8 would take 128 MiB for it, whatever
 * `--memory-limit` says. V8 reads the size only at its start, so a process without the flag re-executes
 * itself with the flag, and keeps its process id.
 *
 * @param argv0 The first argument of the command line after that.
 */
export function limitYoungGeneration(argv0: string): void {
  const { execPath, execArgv, argv, env } = process;
  const isLimited = [...execArgv, env["NODE_OPTIONS"] ?? ""].some((arg) => arg.includes(FLAG));
  // A process with an IPC channel to its parent doesn't start again, because the channel would be lost.
  if (!isLimited && process.send === undefined)
    process.execve?.(execPath, [argv0, `${FLAG}=${SEMI_SPACE_MIB}`, ...execArgv, ...argv.slice(1)], env);
  // The flag would override the sizes of the other threads.
  setFlagsFromString(`${FLAG}=0`);
}
