/** One difference between two versions of a value, prepared for display. */
import { printable } from "@quorate/base";
import { structuredPatch } from "diff";
import { jsonText, type Json } from "../json/json";
import { EDIT_DISTANCE_MAX, type JsonDifference, type PathStep } from "./json-differences";

export interface Difference {
  /**
   * The path of the changed field, such as `spec.containers[api].image`. Empty if the whole value changed.
   */
  readonly path: string;
  readonly change: "added" | "removed" | "changed";
  readonly before?: Json;
  readonly after?: Json;
  /** True if the values belong to a Kubernetes Secret. `before` and `after` are then left out. */
  readonly isHidden?: true;
  /**
   * A line-by-line diff. For multi-line texts, it is given instead of `before` and `after`. Each line begins
   * with `- `, `+ ` or two spaces. A line `...` stands for omitted lines.
   */
  readonly lines?: readonly string[];
}

/** The maximum number of characters of a value that one line shows. */
const VALUE_CHARACTERS_MAX = 200;
/**
 * When a long value is shortened for display, this many characters are kept before the first character that
 * differs.
 */
const CONTEXT_CHARACTERS = 40;
/** Matches a string that is simple enough to be shown without quotes. */
const UNQUOTED_TEXT = /^[\w/][\w.:/@+=-]*$/;
/** Matches a string that needs quotes, because it would be mistaken for a boolean, `null` or a number. */
const LOOKS_LIKE_LITERAL = /^(?:true|false|null|[\d.]+(?:e[+-]?\d+)?)$/;

export function toDifference({ path, before, after }: JsonDifference, isHidden: boolean): Difference {
  const change = before === undefined ? "added" : after === undefined ? "removed" : "changed";
  const pathAndChange = { path: pathText(path), change } as const;
  if (isHidden) return { ...pathAndChange, isHidden };
  const lines =
    typeof before === "string" && typeof after === "string" ? changedLines(before, after) : undefined;
  if (lines !== undefined) return { ...pathAndChange, lines };
  return {
    ...pathAndChange,
    ...(before === undefined ? {} : { before }),
    ...(after === undefined ? {} : { after }),
  };
}

/** Formats a difference as lines of text. Control characters are escaped, and long values are shortened. */
export function differenceLines({ path, change, before, after, isHidden, lines }: Difference): string[] {
  const label = path === "" ? "value" : printable(path);
  if (isHidden) return [`${label}: ${change} (hidden)`];
  if (lines !== undefined) return [`${label}:`, ...lines.map((line) => `  ${printable(line)}`)];
  const oldText = valueText(before);
  const newText = valueText(after);
  let commonPrefixLength = 0;
  while (commonPrefixLength < oldText.length && oldText[commonPrefixLength] === newText[commonPrefixLength])
    commonPrefixLength += 1;
  return [`${label}: ${excerpt(oldText, commonPrefixLength)} -> ${excerpt(newText, commonPrefixLength)}`];
}

function pathText(path: readonly PathStep[]): string {
  const steps = path.map((step) => {
    if (typeof step !== "string") return `[${step.item}]`;
    return /^[\w#-]+$/.test(step) ? `.${step}` : `[${jsonText(step)}]`;
  });
  return steps.join("").replace(/^\./, "");
}

/**
 * Returns a line diff of two texts. Returns `undefined` if both texts are single lines, or if the texts have
 * too many differences.
 */
function changedLines(before: string, after: string): string[] | undefined {
  if (![before, after].some((text) => text.slice(0, -1).includes("\n"))) return undefined;
  const patch = structuredPatch("", "", before, after, "", "", {
    context: 1,
    maxEditLength: EDIT_DISTANCE_MAX,
  });
  return patch?.hunks.flatMap(({ lines }, index) => [
    ...(index === 0 ? [] : ["..."]),
    ...lines.map((line) => (line.startsWith("\\") ? line : `${line[0]} ${line.slice(1)}`)),
  ]);
}

function valueText(json: Json | undefined): string {
  if (json === undefined) return "(none)";
  return typeof json === "string" && UNQUOTED_TEXT.test(json) && !LOOKS_LIKE_LITERAL.test(json)
    ? json
    : jsonText(json);
}

/** Shortens a text to the part around a position. */
function excerpt(text: string, position: number): string {
  if (text.length <= VALUE_CHARACTERS_MAX) return text;
  const start = Math.max(0, position - CONTEXT_CHARACTERS);
  const end = start + VALUE_CHARACTERS_MAX;
  // `printable` escapes the result, because the cut may split a UTF-16 surrogate pair.
  return printable(`${start > 0 ? "..." : ""}${text.slice(start, end)}${end < text.length ? "..." : ""}`);
}
