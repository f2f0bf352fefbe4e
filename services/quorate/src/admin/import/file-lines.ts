import { detectTextEncoding, messageOf } from "@quorate/base";
import { ZodError } from "zod";
import { CommandError } from "../../terminal/command-error";
import { EXPORT_LINE_BYTES_MAX } from "../export/export-format";
import type { InputFile } from "@quorate/etcd-data";

const READ_CHUNK_BYTES = 1024 * 1024;
/**
 * Matches a line end. A CR at the end of a chunk doesn't count, because it may be the first half of a CRLF.
 */
const LINE_END_PATTERN = /\r\n|\n|\r(?!$)/;

export interface NumberedLine {
  /** The line number, starting at 1. */
  readonly number: number;
  /** The line without its line end. */
  readonly text: string;
  /** False for a last line without a line end. */
  readonly hasLineEnd: boolean;
}

/**
 * Yields the lines of a file that aren't blank. The text encoding and the style of line ends are detected,
 * because an editor may have changed them.
 *
 * @throws {CommandError} A line is too long, or isn't text.
 */
export function* readNumberedLines({ path, size, readAt }: InputFile): Generator<NumberedLine, void> {
  const decoder = new TextDecoder(detectTextEncoding(readAt(0, 2)), { fatal: true });
  const decodeChunkAt = (offset: number): string => {
    try {
      return decoder.decode(readAt(offset, Math.min(READ_CHUNK_BYTES, size - offset)), {
        stream: offset < size,
      });
    } catch (cause) {
      const problem =
        offset < size ? "has bytes that are not text: save it as UTF-8" : "is cut short within a character";
      throw new CommandError(`${path} ${problem}. Nothing was imported`, 1, { cause });
    }
  };
  let partialLine = "";
  let lineNumber = 0;
  for (let offset = 0; offset < size; offset += READ_CHUNK_BYTES) {
    const lines = (partialLine + decodeChunkAt(offset)).split(LINE_END_PATTERN);
    partialLine = lines.pop()!;
    for (const text of lines) {
      lineNumber += 1;
      if (text.trim() !== "") yield { number: lineNumber, text, hasLineEnd: true };
    }
    if (partialLine.length > EXPORT_LINE_BYTES_MAX)
      throw new CommandError(`${path} is not an export: line ${lineNumber + 1} is too long`);
  }
  partialLine += decodeChunkAt(size);
  if (partialLine.trim() !== "")
    yield {
      number: lineNumber + 1,
      text: partialLine.replace(/\r$/, ""),
      hasLineEnd: partialLine.endsWith("\r"),
    };
}

/** Says why a line could not be decoded. */
export function describeDecodeError(error: unknown): string {
  if (!(error instanceof ZodError)) return messageOf(error);
  const [issue] = error.issues;
  return `${issue?.path.join(".") ?? ""} ${issue?.message ?? ""}`.trim();
}
