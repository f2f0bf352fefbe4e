import { setFlagsFromString } from "node:v8";

const FLAG = "--max-semi-space-size";
/** The same as in the script `bin/quorate`. */
const SEMI_SPACE_MIB = 8;

/**
 * Limits the memory for new objects of the main thread. On a large machine V8 would take 128 MiB for them, whatever `--memory-limit`
 * says. V8 reads the size only at its start, so a process without the flag starts again with the flag, and keeps its process id.
 *
 * @param argv0 The first word of its command line after that start.
 */
export function limitYoungGeneration(argv0: string): void {
  const { execPath, execArgv, argv, env } = process;
  const isLimited = [...execArgv, env["NODE_OPTIONS"] ?? ""].some((words) => words.includes(FLAG));
  // A process with an IPC channel to its parent doesn't start again, because the channel would be lost.
  if (!isLimited && process.send === undefined)
    process.execve?.(execPath, [argv0, `${FLAG}=${SEMI_SPACE_MIB}`, ...execArgv, ...argv.slice(1)], env);
  // The flag would override the sizes of the other threads.
  setFlagsFromString(`${FLAG}=0`);
}
