/** Writes YAML in the layout of `kubectl get -o yaml`. A YAML library would make the web UI 50 % larger. */
import { printable } from "@quorate/base";
import { isList, isObject, jsonText, type Json } from "./json";

/** Matches text that needs no quotes, because every YAML version reads it as a string. */
const PLAIN_SCALAR = /^(?:[A-Za-z_/]|\d+[ACDF-NP-WYZac-df-np-wyz])(?:[\w./@=+,()-]|[: ](?=[\w/(]))*$/;
/** YAML 1.1 reads these as booleans, null or numbers. */
const YAML_KEYWORD = /^(?:y|n|yes|no|true|false|on|off|null|e[+-]?\d+)$/i;

export function yamlText(json: Json): string {
  const lines: string[] = [];
  appendYamlLines(json, "", "", lines);
  return `${lines.join("\n")}\n`;
}

/**
 * Appends the YAML lines of a value to `lines`.
 *
 * @param firstLinePrefix The text before the value on its first line.
 * @param indent The text before each of its other lines.
 */
function appendYamlLines(json: Json, firstLinePrefix: string, indent: string, lines: string[]): void {
  if (isList(json) && json.length > 0) {
    json.forEach((item, index) =>
      appendYamlLines(item, `${index === 0 ? firstLinePrefix : indent}- `, `${indent}  `, lines),
    );
  } else if (isObject(json) && Object.keys(json).length > 0) {
    for (const [index, name] of Object.keys(json).sort().entries()) {
      const value = json[name]!;
      const label = `${index === 0 ? firstLinePrefix : indent}${scalarText(name)}:`;
      const childIndent = isList(value) ? indent : `${indent}  `;
      const startsOnNextLine = typeof value === "object" && value !== null && Object.keys(value).length > 0;
      if (startsOnNextLine) lines.push(label);
      appendYamlLines(value, startsOnNextLine ? childIndent : `${label} `, childIndent, lines);
    }
  } else if (typeof json === "string" && indent !== "" && fitsBlockScalar(json)) {
    lines.push(`${firstLinePrefix}${json.endsWith("\n") ? "|" : "|-"}`);
    for (const line of json.replace(/\n$/, "").split("\n")) lines.push(line === "" ? "" : indent + line);
  } else {
    lines.push(firstLinePrefix + scalarText(json));
  }
}

/**
 * Returns true for a multi-line text that a YAML block scalar preserves exactly. A block scalar has no
 * escapes, and treats white space at its ends specially.
 */
function fitsBlockScalar(text: string): boolean {
  const withoutNewlinesAndTabs = text.replaceAll(/[\n\t]/g, "");
  return (
    text.includes("\n") &&
    /^\S/.test(text) &&
    /\S\n?$/.test(text) &&
    printable(withoutNewlinesAndTabs) === withoutNewlinesAndTabs
  );
}

function scalarText(json: Json): string {
  const isPlain =
    typeof json === "string" && json.length < 1000 && PLAIN_SCALAR.test(json) && !YAML_KEYWORD.test(json);
  return isPlain ? json : jsonText(json);
}
