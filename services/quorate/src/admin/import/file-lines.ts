import { textEncodingOf, messageOf } from "@quorate/base";
import { ZodError } from "zod";
import { CommandError } from "../../terminal/command-error";
import { EXPORT_LINE_BYTES_MAX } from "../export/export-format";
import type { InputFile } from "@quorate/etcd-data";

const READ_BYTES = 1024 * 1024;
/** A CR at the end of what was read may be half of a CRLF. */
const LINE_END = /\r\n|\n|\r(?!$)/;

export interface NumberedLine {
  /** Starts at 1. */
  readonly number: number;
  /** Without the line end. */
  readonly text: string;
  /** False for a last line without a line end. */
  readonly isEnded: boolean;
}

/** Returns the lines that aren't blank, however an editor saved them. @throws {CommandError} A line is too long, or isn't text. */
export function* linesOf({ path, size, readAt }: InputFile): Generator<NumberedLine, void> {
  const decoder = new TextDecoder(textEncodingOf(readAt(0, 2)), { fatal: true });
  const decode = (at: number): string => {
    try {
      return decoder.decode(readAt(at, Math.min(READ_BYTES, size - at)), { stream: at < size });
    } catch (cause) {
      const what =
        at < size ? "has bytes that are not text: save it as UTF-8" : "is cut short within a character";
      throw new CommandError(`${path} ${what}. Nothing was imported`, 1, { cause });
    }
  };
  let rest = "";
  let number = 0;
  for (let at = 0; at < size; at += READ_BYTES) {
    const lines = (rest + decode(at)).split(LINE_END);
    rest = lines.pop()!;
    for (const text of lines) {
      number += 1;
      if (text.trim() !== "") yield { number, text, isEnded: true };
    }
    if (rest.length > EXPORT_LINE_BYTES_MAX)
      throw new CommandError(`${path} is not an export: line ${number + 1} is too long`);
  }
  rest += decode(size);
  if (rest.trim() !== "")
    yield { number: number + 1, text: rest.replace(/\r$/, ""), isEnded: rest.endsWith("\r") };
}

/** Says why a line could not be decoded. */
export function reasonOf(error: unknown): string {
  if (!(error instanceof ZodError)) return messageOf(error);
  const [issue] = error.issues;
  return `${issue?.path.join(".") ?? ""} ${issue?.message ?? ""}`.trim();
}
