/** Writes YAML in the layout of `kubectl get -o yaml`. A YAML library would make the web UI 50 % larger. */
import { printable } from "@quorate/base";
import { isList, isObject, jsonText, type Json } from "./json";

/** Matches text that needs no quotes, because every YAML version reads it as a string. */
const PLAIN = /^(?:[A-Za-z_/]|\d+[ACDF-NP-WYZac-df-np-wyz])(?:[\w./@=+,()-]|[: ](?=[\w/(]))*$/;
/** YAML 1.1 reads these as booleans, null or numbers. */
const KEYWORD = /^(?:y|n|yes|no|true|false|on|off|null|e[+-]?\d+)$/i;

export function yamlText(json: Json): string {
  const lines: string[] = [];
  write(json, "", "", lines);
  return `${lines.join("\n")}\n`;
}

/**
 * Appends the YAML lines of a value to `lines`.
 *
 * @param start The text before the value on its first line.
 * @param indent The text before each of its other lines.
 */
function write(json: Json, start: string, indent: string, lines: string[]): void {
  if (isList(json) && json.length > 0) {
    json.forEach((item, index) => write(item, `${index === 0 ? start : indent}- `, `${indent}  `, lines));
  } else if (isObject(json) && Object.keys(json).length > 0) {
    for (const [index, name] of Object.keys(json).sort().entries()) {
      const value = json[name]!;
      const label = `${index === 0 ? start : indent}${scalarText(name)}:`;
      const inner = isList(value) ? indent : `${indent}  `;
      const hasOwnLines = typeof value === "object" && value !== null && Object.keys(value).length > 0;
      if (hasOwnLines) lines.push(label);
      write(value, hasOwnLines ? inner : `${label} `, inner, lines);
    }
  } else if (typeof json === "string" && indent !== "" && fitsBlock(json)) {
    lines.push(`${start}${json.endsWith("\n") ? "|" : "|-"}`);
    for (const line of json.replace(/\n$/, "").split("\n")) lines.push(line === "" ? "" : indent + line);
  } else {
    lines.push(start + scalarText(json));
  }
}

/**
 * Returns true for a multi-line text that a YAML block scalar preserves exactly. A block scalar has no
 * escapes, and treats white space at its ends specially.
 */
function fitsBlock(text: string): boolean {
  const visible = text.replaceAll(/[\n\t]/g, "");
  return text.includes("\n") && /^\S/.test(text) && /\S\n?$/.test(text) && printable(visible) === visible;
}

function scalarText(json: Json): string {
  const isPlain = typeof json === "string" && json.length < 1000 && PLAIN.test(json) && !KEYWORD.test(json);
  return isPlain ? json : jsonText(json);
}
