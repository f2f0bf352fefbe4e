/** One difference between two versions of a value, and its text. */
import { printable } from "@quorate/base";
import { structuredPatch } from "diff";
import { jsonText, type Json } from "../json/json";
import { EDITS_MAX, type JsonDifference, type PathStep } from "./json-differences";

export interface Difference {
  /** Such as `spec.containers[api].image`. Empty for the whole value. */
  readonly path: string;
  readonly change: "added" | "removed" | "changed";
  readonly before?: Json;
  readonly after?: Json;
  /** The values are a Secret's, and are left out. */
  readonly isHidden?: true;
  /** Replaces the values if they are texts of several lines. A line begins with `- `, `+ ` or two spaces, or is `...`. */
  readonly lines?: readonly string[];
}

/** A line shows at most so many characters of a value. */
const VALUE_CHARACTERS_MAX = 200;
/** A shortened value begins so many characters before its first difference. */
const CONTEXT_CHARACTERS = 40;
const BARE_TEXT = /^[\w/][\w.:/@+=-]*$/;
const LOOKS_TYPED = /^(?:true|false|null|[\d.]+(?:e[+-]?\d+)?)$/;

export function toDifference({ path, before, after }: JsonDifference, isHidden: boolean): Difference {
  const change = before === undefined ? "added" : after === undefined ? "removed" : "changed";
  const place = { path: pathText(path), change } as const;
  if (isHidden) return { ...place, isHidden };
  const lines =
    typeof before === "string" && typeof after === "string" ? changedLines(before, after) : undefined;
  if (lines !== undefined) return { ...place, lines };
  return { ...place, ...(before === undefined ? {} : { before }), ...(after === undefined ? {} : { after }) };
}

/** Returns the lines that show a difference. They can't control a terminal, and long values are shortened. */
export function differenceLines({ path, change, before, after, isHidden, lines }: Difference): string[] {
  const label = path === "" ? "value" : printable(path);
  if (isHidden) return [`${label}: ${change} (hidden)`];
  if (lines !== undefined) return [`${label}:`, ...lines.map((line) => `  ${printable(line)}`)];
  const oldText = valueText(before);
  const newText = valueText(after);
  let equalCount = 0;
  while (equalCount < oldText.length && oldText[equalCount] === newText[equalCount]) equalCount += 1;
  return [`${label}: ${excerpt(oldText, equalCount)} -> ${excerpt(newText, equalCount)}`];
}

function pathText(path: readonly PathStep[]): string {
  const steps = path.map((step) => {
    if (typeof step !== "string") return `[${step.item}]`;
    return /^[\w#-]+$/.test(step) ? `.${step}` : `[${jsonText(step)}]`;
  });
  return steps.join("").replace(/^\./, "");
}

/** Returns `undefined` if both texts are single lines, or have too many differences. */
function changedLines(before: string, after: string): string[] | undefined {
  if (![before, after].some((text) => text.slice(0, -1).includes("\n"))) return undefined;
  const patch = structuredPatch("", "", before, after, "", "", { context: 1, maxEditLength: EDITS_MAX });
  return patch?.hunks.flatMap(({ lines }, at) => [
    ...(at === 0 ? [] : ["..."]),
    ...lines.map((line) => (line.startsWith("\\") ? line : `${line[0]} ${line.slice(1)}`)),
  ]);
}

function valueText(json: Json | undefined): string {
  if (json === undefined) return "(none)";
  return typeof json === "string" && BARE_TEXT.test(json) && !LOOKS_TYPED.test(json) ? json : jsonText(json);
}

/** Shortens a text to the part around a position. */
function excerpt(text: string, position: number): string {
  if (text.length <= VALUE_CHARACTERS_MAX) return text;
  const start = Math.max(0, position - CONTEXT_CHARACTERS);
  const end = start + VALUE_CHARACTERS_MAX;
  // The cut may split a surrogate pair.
  return printable(`${start > 0 ? "..." : ""}${text.slice(start, end)}${end < text.length ? "..." : ""}`);
}
