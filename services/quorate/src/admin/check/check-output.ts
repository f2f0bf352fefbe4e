import { printable } from "@quorate/base";
import { jsonLine, table } from "../../output/output-format";
import { usageError } from "../../terminal/command-error";
import type { Finding } from "@quorate/options";

/** Returns the command's exit code: 1 if any finding is an error. Warnings don't count. */
export function exitCodeOf(findings: readonly Finding[]): 0 | 1 {
  return findings.some(({ state }) => state === "error") ? 1 : 0;
}

export function parseFindingsFormat(text: string): "table" | "json" {
  if (text === "table" || text === "json") return text;
  throw usageError(`-o "${text}" is neither table nor json.`);
}

export function renderFindings(findings: readonly Finding[], format: "table" | "json"): Uint8Array {
  if (format === "json")
    return jsonLine({
      ok: exitCodeOf(findings) === 0,
      findings: findings.map(({ subject, state, text, remedy }) => ({ subject, state, text, remedy })),
    });
  const rows = findings.map(({ subject, state, text, remedy }) => [
    subject,
    state,
    (remedy === undefined ? [text] : [`${text}.`, remedy]).flatMap(wrapText),
  ]);
  return table(["WHAT", "STATE", "WHY, AND WHAT TO DO"], rows);
}

const WRAP_WIDTH = 80;

/** Wraps text at {@link WRAP_WIDTH} characters. Longer words aren't split. */
function wrapText(text: string): string[] {
  return printable(text)
    .replace(new RegExp(`(?!.{1,${WRAP_WIDTH}}$)(.{1,${WRAP_WIDTH}})\\s`, "g"), "$1\n")
    .split("\n");
}
