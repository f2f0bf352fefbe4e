import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";

/**
 * A command line of a transcript (a text file with test commands and their expected output). The syntax is
 * `name positional key=value`. Values are single words without quotes.
 */
export interface TranscriptCommand {
  readonly name: string;
  readonly positional: readonly string[];
  readonly options: ReadonlyMap<string, string>;
  /** The line number for error messages, from 1. */
  readonly line: number;
}

/** Performs one command and returns its output as lines. An empty output is written as "ok". */
export type TranscriptRunner = (command: TranscriptCommand) => string;

export interface TranscriptFile {
  readonly name: string;
  readonly path: string;
}

/** The transcript can't be run: a block is malformed, or the runner refuses a command. */
export class TranscriptError extends Error {
  override readonly name = "TranscriptError";

  constructor(message: string, line: number, options?: ErrorOptions) {
    super(`line ${line}: ${message}`, options);
  }
}

const OUTPUT_SEPARATOR = "----";

/**
 * Runs a transcript and returns it with the real output of its commands.
 *
 * A transcript consists of blocks that are separated by blank lines. A block has command lines, then `----`,
 * then the commands' output. Lines before the `----` that start with `#` are comments and are kept. If all
 * outputs are as expected, the result equals `text`.
 *
 * @throws {TranscriptError} The text is malformed or a command failed.
 */
export function replayTranscript(text: string, run: TranscriptRunner): string {
  const lines = text.split("\n");
  const replayedLines: string[] = [];
  let lineIndex = 0;
  while (lineIndex < lines.length) {
    const line = lines[lineIndex]!;
    lineIndex += 1;
    replayedLines.push(line);
    if (line === "" || line.startsWith("#")) continue;
    const output = [...runCommand(line, lineIndex, run)];
    while (lineIndex < lines.length && lines[lineIndex] !== OUTPUT_SEPARATOR) {
      const nextLine = lines[lineIndex]!;
      lineIndex += 1;
      if (nextLine === "")
        throw new TranscriptError(`a block of commands ends in ${OUTPUT_SEPARATOR}`, lineIndex);
      replayedLines.push(nextLine);
      if (!nextLine.startsWith("#")) output.push(...runCommand(nextLine, lineIndex, run));
    }
    if (lineIndex === lines.length)
      throw new TranscriptError(`a block of commands ends in ${OUTPUT_SEPARATOR}`, lineIndex);
    replayedLines.push(OUTPUT_SEPARATOR, ...(output.length === 0 ? ["ok"] : output));
    // Skips the expected output, which the actual output has replaced.
    while (lineIndex < lines.length && lines[lineIndex] !== "") lineIndex += 1;
  }
  return replayedLines.join("\n");
}

/**
 * Runs the transcript in a file, for `expect(actual).toBe(expected)`. With `UPDATE_TRANSCRIPTS=1` in the
 * environment, rewrites the file with the real output. Review the difference like code.
 */
export function runTranscript(
  path: string,
  run: TranscriptRunner,
): { readonly expected: string; readonly actual: string } {
  const text = readFileSync(path, "utf8");
  const actual = replayTranscript(text, run);
  if (process.env["UPDATE_TRANSCRIPTS"] !== "1") return { expected: text, actual };
  if (actual !== text) writeFileSync(path, actual);
  return { expected: actual, actual };
}

/** Lists the transcripts (`*.txt`) of a directory by name. */
export function listTranscripts(directory: string): TranscriptFile[] {
  return readdirSync(directory)
    .filter((file) => file.endsWith(".txt"))
    .sort()
    .map((file) => ({ name: basename(file, ".txt"), path: join(directory, file) }));
}

/** @throws {TranscriptError} A key is repeated. */
export function parseCommand(text: string, line: number): TranscriptCommand {
  const [name = "", ...args] = text.trim().split(/\s+/);
  const positional: string[] = [];
  const options = new Map<string, string>();
  for (const arg of args) {
    const equalsSignIndex = arg.indexOf("=");
    if (equalsSignIndex <= 0) {
      positional.push(arg);
      continue;
    }
    const key = arg.slice(0, equalsSignIndex);
    if (options.has(key)) throw new TranscriptError(`${key} is given twice`, line);
    options.set(key, arg.slice(equalsSignIndex + 1));
  }
  return { name, positional, options, line };
}

/**
 * Runs one command, and returns its output lines. Blank lines of the output are removed, because they would
 * end the block when the file is read again.
 */
function runCommand(text: string, line: number, run: TranscriptRunner): string[] {
  const command = parseCommand(text, line);
  try {
    return run(command)
      .split("\n")
      .filter((output) => output !== "");
  } catch (cause) {
    throw new TranscriptError(`${text}: ${String(cause)}`, line, { cause });
  }
}
